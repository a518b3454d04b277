#include "worker/requests/client.h"

#include <stdlib.h>

enum { FREE_REPLIES_MAX = 16384 };	/* at most this many unused replies are kept for reuse */

void
client_schedule(struct client *client)
{
	if (client->is_ready)
		return;
	client->is_ready = true;
	TAILQ_INSERT_TAIL(&client->worker->ready, client, ready);
}

void
client_resume_all(struct worker *worker)
{
	struct client *client;

	while ((client = TAILQ_FIRST(&worker->later)) != NULL)
		client_resume(client);
}

void
client_abort(struct client *client)
{
	client->dead = true;
	client_schedule(client);
}

static struct reply *
take_free_reply(struct worker *worker)
{
	struct reply *reply = worker->free_replies;

	if (reply == NULL)
		return malloc(sizeof(*reply));
	worker->free_replies = reply->next;
	worker->free_reply_count--;
	return reply;
}

static void
free_reply(struct worker *worker, struct reply *reply)
{
	if (worker->free_reply_count >= FREE_REPLIES_MAX) {
		free(reply);
		return;
	}
	reply->next = worker->free_replies;
	worker->free_replies = reply;
	worker->free_reply_count++;
}

struct reply *
client_add_reply(struct client *client, const struct codec_request *request, enum board_api api)
{
	struct reply *reply = take_free_reply(client->worker);

	if (reply == NULL)
		return NULL;
	*reply = (struct reply){
		.previous_of_client = client->last_reply,
		.client = client,
		.correlation_id = request->correlation_id,
		.ack = request->ack,
		.api = api,
		.silent = request->silent,
		.unordered = request->unordered,
		.record_count = request->record_count,
		.started_ns = client->worker->now_ns,
	};
	if (client->last_reply == NULL)
		client->first_reply = reply;
	else
		client->last_reply->next_of_client = reply;
	client->last_reply = reply;
	client->reply_count++;
	return reply;
}

void
client_count(struct worker *worker, enum board_api api, enum codec_error error)
{
	board_add(&worker->counters->requests[api][error], 1);
	if (api != BOARD_PRODUCE)
		board_observe(&worker->counters->request_duration[api], clock_now_ns() - worker->now_ns);
}

enum codec_error
client_deny(const struct client *client, const struct topic *topic, const char *key)
{
	char peer[ACCESS_TEXT_BYTES], more[LOG_MORE_BYTES];

	board_add(&client->worker->counters->access_denied, 1);
	if (log_limit_pass(&client->worker->denied_limit, 10LL * CLOCK_NS_PER_S, more))
		log_info("access denied: %s is not in %s of topic '%s'%s", access_describe(&client->peer.self, peer), key,
		    topic->name, more);
	return CODEC_ACCESS_DENIED;
}

void
client_put_error(struct client *client, int32_t correlation_id, enum codec_error error)
{
	uint8_t *to = output_reserve(&client->output, CODEC_ERROR_ANSWER_BYTES);

	if (to == NULL) {
		client_abort(client);
		return;
	}
	codec_put_error(to, correlation_id, error);
	output_put(&client->output, CODEC_ERROR_ANSWER_BYTES);
}

static void
put_reply(struct client *client, const struct reply *reply)
{
	uint8_t *to;

	if (reply->silent || client->gone)
		return;
	if (reply->error != CODEC_NONE) {
		client_put_error(client, reply->correlation_id, reply->error);
		return;
	}
	to = output_reserve(&client->output, CODEC_PRODUCE_ANSWER_BYTES);
	if (to == NULL) {
		client_abort(client);
		return;
	}
	codec_put_produce_answer(to, reply->correlation_id, reply->end_offset - reply->record_count,
	    reply->high_watermark);
	output_put(&client->output, CODEC_PRODUCE_ANSWER_BYTES);
}

static void
remove_reply(struct client *client, const struct reply *reply)
{
	if (reply == client->first_reply)
		client->first_reply = reply->next_of_client;
	else
		reply->previous_of_client->next_of_client = reply->next_of_client;
	if (reply->next_of_client == NULL)
		client->last_reply = reply->previous_of_client;
	else
		reply->next_of_client->previous_of_client = reply->previous_of_client;
	client->reply_count--;
}

static void
deliver_reply(struct client *client, struct reply *reply)
{
	put_reply(client, reply);
	remove_reply(client, reply);
	free_reply(client->worker, reply);
}

void
client_answer(struct worker *worker, struct reply *reply, enum codec_error error)
{
	struct client *client = reply->client;

	if (error != CODEC_DECLINED) {
		client_count(worker, reply->api, error);
		if (reply->api == BOARD_PRODUCE)
			board_observe(&worker->counters->request_duration[BOARD_PRODUCE], worker->now_ns - reply->started_ns);
	}
	reply->error = error;
	reply->answered = true;
	if (client == NULL) {
		free_reply(worker, reply);
	} else if (reply->unordered) {
		deliver_reply(client, reply);
		client_schedule(client);
	} else if (client->first_reply == reply) {
		client_schedule(client);
	}
}

void
client_put_answers(struct client *client)
{
	while (client->first_reply != NULL && client->first_reply->answered)
		deliver_reply(client, client->first_reply);
}

void
client_clear(struct client *client)
{
	struct worker *worker = client->worker;

	if (client->hold.lane != NULL) {
		hold_remove(&client->hold);
		board_add(&worker->counters->fetch_held, -1);
	}
	while (client->first_reply != NULL) {
		struct reply *reply = client->first_reply;

		remove_reply(client, reply);
		reply->client = NULL;
		if (!reply->queued)
			free_reply(worker, reply);
	}
	output_clear(&client->output);
	access_free_peer(&client->peer);
	roster_remove(client->ticket.root);
	if (client->is_ready)
		TAILQ_REMOVE(&worker->ready, client, ready);
	client_leave_queue(client);
}
