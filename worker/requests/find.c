/* See find.h. */
#include "worker/requests/find.h"

#include <errno.h>
#include <sys/param.h>

#include "worker/requests/lane.h"

static void
run_search(struct job *job)
{
	search_run(LANE_OF(job, find.job)->find.search);
}

static int start_search(struct client *client, struct lane *lane, int64_t time_ms);

/* Resumes the client that has its result, and starts the search of the next one. */
static void
finish_search(struct job *job)
{
	struct lane *lane = LANE_OF(job, find.job);
	struct find *find = &lane->find;
	bool may_search = lane->log != NULL && lane->worker->state == WORKER_SERVING;
	struct client *client;

	find->error = search_finish(find->search, &find->bounds);
	find->search = NULL;
	find->finished++;
	while ((client = TAILQ_FIRST(&find->queue)) != NULL) {
		if (may_search && client->search_number != find->finished && start_search(client, lane, client->awaited) == 0)
			return;
		client_resume(client);
	}
}

/* Starts the client's search unless one is running. Returns 0 or an errno. */
static int
start_search(struct client *client, struct lane *lane, int64_t time_ms)
{
	struct find *find = &lane->find;

	if (find->search != NULL)
		return 0;
	find->search = search_begin(lane->log, time_ms);
	if (find->search == NULL)
		return errno;
	client->search_number = find->finished + 1;
	find->job = (struct job){ run_search, finish_search, NULL };
	jobs_submit_read(lane->worker->jobs, &find->job);
	return 0;
}

static int64_t
clamp_offset(const struct partition *log, int64_t offset)
{
	return MIN(MAX(offset, partition_log_start(log)), partition_visible_end(log));
}

static void
put_bounds(struct client *client, const struct lane *lane, int32_t correlation_id)
{
	uint8_t *to = output_reserve(&client->output, CODEC_FIND_ANSWER_BYTES);

	if (to == NULL) {
		client_abort(client);
		return;
	}
	codec_put_find_answer(to, correlation_id, clamp_offset(lane->log, lane->find.bounds.lower),
	    clamp_offset(lane->log, lane->find.bounds.upper));
	output_put(&client->output, CODEC_FIND_ANSWER_BYTES);
}

bool
find_execute(struct client *client, struct lane *lane, const struct codec_request *request)
{
	bool searched = client->search_number != 0 && client->search_number == lane->find.finished;
	enum codec_error code = CODEC_STORAGE_FAILURE;

	if (client->search_since_ns == 0)
		client->search_since_ns = lane->worker->now_ns;
	if (lane->log != NULL) {
		int error = searched ? lane->find.error : start_search(client, lane, request->time_ms);

		if (error == 0 && !searched) {
			client->awaited = request->time_ms;
			client_put_off(client, &lane->find.queue);
			return false;
		}
		if (error != 0)
			lane_report(lane, BOARD_READ, error, "cannot search by time", "check memory and the limit on open files");
		else
			code = CODEC_NONE;
	}
	if (code == CODEC_NONE)
		put_bounds(client, lane, request->correlation_id);
	else
		client_put_error(client, request->correlation_id, code);
	board_add(&lane->worker->counters->requests[BOARD_FIND][code], 1);
	board_observe(&lane->worker->counters->request_duration[BOARD_FIND], clock_now_ns() - client->search_since_ns);
	client->search_number = 0;
	client->search_since_ns = 0;
	return true;
}
