/* See paths.h. logsupervisor(8) describes the lines. */
#include "supervisor/control/paths.h"

#include <event2/buffer.h>
#include <inttypes.h>
#include <limits.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "supervisor/control/answer.h"
#include "supervisor/status/counters.h"

/* Leaves out a path that is unknown or does not fit on one line. */
static void
put_path(struct page *page, const char *key, const char *path)
{
	if (path == NULL || strchr(path, '\n') != NULL)
		return;
	page_print(page, "%s ", key);
	page_put_text(page, path);
	page_put_text(page, "\n");
}

/* A socket from the service manager may take IPv4 connections on [::] too. */
static void
put_endpoint(struct page *page, const struct endpoint *endpoint)
{
	int v6_only = 1;

	put_path(page, "listen", endpoint->text);
	getsockopt(endpoint->descriptor, IPPROTO_IPV6, IPV6_V6ONLY, &v6_only, &(socklen_t){ sizeof(v6_only) });
	if (!v6_only && strncmp(endpoint->text, "[::]", strlen("[::]")) == 0)
		page_print(page, "listen 0.0.0.0%s\n", strrchr(endpoint->text, ':'));
}

static void
put_topic(struct page *page, const struct pages_view *view, const struct topic *topic)
{
	for (int32_t i = 0; i < topic->partition_count; i++) {
		struct counters_slot slot;

		counters_read_slot(view, topic, i, &slot);
		if (!slot.opened || (slot.state != BOARD_OPEN && slot.state != BOARD_FAILED))
			slot.log_start = slot.durable_end = slot.high_watermark = -1;
		page_print(page, "log %s-%d %" PRId64 " %" PRId64 "\n", topic->name, (int)i, slot.log_start, slot.durable_end);
		if (slot.high_watermark > slot.durable_end)
			page_print(page, "%s %s-%d %" PRId64 "\n", slot.failed ? "failed" : "unflushed", topic->name, (int)i,
			    slot.high_watermark);
	}
}

void
paths_answer(struct status *status, const char *config, uint32_t config_sum, struct http_request *request)
{
	struct page page = { .to = evbuffer_new() };
	struct pages_view view;
	char absolute[PATH_MAX];
	struct stat lock;

	status_collect(status, &view);
	put_path(&page, "config", realpath(config, absolute));
	page_print(&page, "sum_of_config %" PRIu32 "\n", config_sum);
	put_path(&page, "working_dir", getcwd(absolute, sizeof(absolute)));
	put_path(&page, "data_dir", status->data_dir);
	if (fstat(status->data_descriptor, &lock) == 0)
		page_print(&page, "lock_inode %ju\nlock_modified %jd.%09ld\n", (uintmax_t)lock.st_ino,
		    (intmax_t)lock.st_mtim.tv_sec, lock.st_mtim.tv_nsec);
	for (int i = 0; i < status->endpoints->count; i++)
		put_endpoint(&page, &status->endpoints->list[i]);
	for (int32_t i = 0; i < view.topics->count; i++)
		put_topic(&page, &view, &view.topics->list[i]);
	answer_listing(request, &page);
}
