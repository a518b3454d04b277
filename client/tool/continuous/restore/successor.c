/* See successor.h. A broker has no identity of its own, but a restore keeps that of each log. */
#include "client/tool/continuous/restore/successor.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/shared/tool.h"
#include "client/tool/continuous/download.h"
#include "client/tool/continuous/rclone.h"
#include "common/array.h"

#define SCRATCH_NAME "neighbour"

struct identities {
	uint8_t (*items)[MANIFEST_IDENTITY_BYTES];
	size_t count, capacity;
};

struct successor_candidate {
	char name[sizeof(REMOTE_RCLONE_PREFIX) + PATH_MAX];	/* as the user would write it */
	int64_t time_ms;	/* of its newest point */
	bool began_later;	/* its oldest folder is newer than the point to restore */
	struct identities logs;	/* empty if its pieces are unreadable */
};

struct search {
	struct successors *successors;
	const struct points_plan *plan;
	const struct folder *parent;
	struct remote above;	/* the directory that has the backup */
	int64_t point_ms;
};

/* ---- the logs of a backup ---- */

static int
note_identity(void *context, const struct pack_entry *entry)
{
	static const uint8_t none[MANIFEST_IDENTITY_BYTES];
	struct identities *logs = context;

	if (entry->kind != PACK_BEGIN || entry->size != sizeof(none) || memcmp(entry->payload, none, sizeof(none)) == 0)
		return 0;
	if (array_reserve(&logs->items, &logs->capacity, logs->count + 1, sizeof(none)) == -1)
		return -1;
	memcpy(logs->items[logs->count++], entry->payload, sizeof(none));
	return 0;
}

/* Adds the logs that begin in the piece, as far as it is readable. */
static void
read_identities(struct identities *logs, const struct remote *remote, const struct label *folder, const struct label *piece,
    const struct folder *parent)
{
	struct folder scratch, found = { .fd = -1 };
	struct pack_reader reader = { 0 };

	if (folder_open(&scratch, parent, SCRATCH_NAME, O_CREAT) == TOOL_DONE &&
	    download_pieces(&(struct download){ 0 }, remote, folder, piece, 1, &scratch, &found) == TOOL_DONE)
		pack_read(&reader, found.fd, label_format(piece).text, note_identity, logs);
	pack_free_reader(&reader);
	folder_close(&found);
	folder_close(&scratch);
	folder_remove_tree(parent->fd, SCRATCH_NAME);
}

/* A whole copy can take hours, and may be another broker's. So this reads only its first and its last piece. */
static void
sample_folder(struct identities *logs, const struct remote *remote, const struct label *folder, const struct folder *parent)
{
	struct labels pieces = { 0 };

	remote_list_known(remote, folder, &pieces);
	for (size_t i = 0; i < pieces.count; i++) {
		if (i == 0 || label_is_point(&pieces.items[i]))
			read_identities(logs, remote, folder, &pieces.items[i], parent);
		if (label_is_point(&pieces.items[i]))
			break;
	}
	free(pieces.items);
}

/* ---- the neighbours ---- */

/* `to` has PATH_MAX bytes. Returns false if the backup is the top of its remote. */
static bool
find_directory_above(const struct remote *remote, char *to, struct remote *above)
{
	size_t prefix = remote->rclone == NULL ? 0 : (size_t)(remote->rclone - remote->name);
	size_t top = remote->rclone == NULL ? 0 : prefix + 1 + strcspn(remote->rclone + 1, ":") + 1;
	size_t end = strlen(remote->name), start;

	while (end > top && remote->name[end - 1] == '/')
		end--;
	for (start = end; start > top && remote->name[start - 1] != '/';)
		start--;
	if (start == end)
		return false;
	if (remote->rclone == NULL && strspn(remote->name + start, ".") == end - start)
		snprintf(to, PATH_MAX, "%.*s/..", (int)end, remote->name);
	else
		snprintf(to, PATH_MAX, "%.*s", (int)start, remote->name);
	*above = (struct remote){ .name = to, .rclone = remote->rclone == NULL ? NULL : to + prefix, .retries = true,
		.reason = remote->reason };
	return true;
}

static int
add_candidate(struct search *s, const struct remote *remote, const struct labels *folders, int64_t time_ms)
{
	struct successors *all = s->successors;
	struct successor_candidate *c;

	if (array_reserve(&all->candidates, &all->capacity, all->count + 1, sizeof(*c)) == -1)
		return TOOL_INTERNAL;
	for (c = &all->candidates[all->count++]; c > all->candidates && c[-1].time_ms < time_ms; c--)
		c[0] = c[-1];
	*c = (struct successor_candidate){ .time_ms = time_ms, .began_later = folders->items[0].time_ms > s->point_ms };
	snprintf(c->name, sizeof(c->name), "%s", remote->name);
	tool_mask_controls(c->name);
	sample_folder(&c->logs, remote, &folders->items[0], s->parent);
	return TOOL_DONE;
}

/* A directory that this user may not list is not the user's backup. */
static int
inspect_neighbour(const char *name, void *context)
{
	struct search *s = context;
	const struct remote_path path = remote_join_path(&s->above, name, "");
	char text[sizeof(REMOTE_RCLONE_PREFIX) + sizeof(path.text)];
	const struct remote remote = { .name = text, .rclone = s->above.rclone == NULL ? NULL : path.text, .retries = true,
		.reason = s->above.reason };
	struct labels folders = { 0 };
	int64_t time_ms = -1;
	int result;

	snprintf(text, sizeof(text), "%s%s", remote.rclone == NULL ? "" : REMOTE_RCLONE_PREFIX, path.text);
	result = remote_list(&remote, NULL, &folders);
	if (result == TOOL_DONE && label_find(&folders, &s->plan->folder) == NULL)
		result = points_find_newest(&remote, &folders, &time_ms);
	if (result == TOOL_DONE && time_ms > s->point_ms)
		result = add_candidate(s, &remote, &folders, time_ms);
	free(folders.items);
	return result == TOOL_REFUSED || (result == TOOL_UNREACHABLE && remote.rclone == NULL) ? TOOL_DONE : result;
}

static int
inspect_entry(int fd, const char *name, void *context)
{
	(void)fd;
	return inspect_neighbour(name, context) == TOOL_DONE ? 0 : -1;
}

/* A key may be limited to the backup's own path. The directory above is then forbidden, or seems not to exist. */
static int
collect_candidates(struct search *s)
{
	const char *path = *s->above.name == '\0' ? "." : s->above.name;
	int result = TOOL_DONE;

	if (s->above.rclone != NULL)
		result = remote_visit_directories(&s->above, inspect_neighbour, s);
	else if (folder_visit_path(AT_FDCWD, path, inspect_entry, s) == -1 && errno == ENOMEM)
		result = TOOL_INTERNAL;
	return result == TOOL_REFUSED || result == TOOL_USAGE ? TOOL_DONE : result;
}

/* ---- comparing ---- */

static bool
have_common_log(const struct identities *a, const struct identities *b)
{
	for (size_t i = 0; i < a->count; i++)
		for (size_t k = 0; k < b->count; k++)
			if (memcmp(a->items[i], b->items[k], sizeof(a->items[i])) == 0)
				return true;
	return false;
}

/* After a change of the password, only the time of its beginning shows a successor. */
static int
refuse_successor(const struct successors *all, const struct remote *remote, const struct identities *logs)
{
	for (size_t i = 0; i < all->count; i++) {
		const struct successor_candidate *c = &all->candidates[i];

		if (have_common_log(&c->logs, logs))
			tool_say("%s has the same logs as %s, and a newer point, of %s", c->name, remote->name,
			    label_format_time(c->time_ms).text);
		else if (c->logs.count == 0 && c->began_later)
			tool_say("%s began after the last point of %s, and has a point of %s; it is unreadable, and may need "
			    "another password", c->name, remote->name, label_format_time(c->time_ms).text);
		else
			continue;
		tool_say("nothing was restored; restore %s instead, or add --at now to restore the older backup", c->name);
		return TOOL_RANGE;
	}
	return TOOL_DONE;
}

int
successor_search(struct successors *all, const struct remote *remote, const struct points_plan *plan, const struct folder *parent)
{
	struct tool_reason ignored = {};	/* a neighbour may be unreadable, or no backup */
	const struct remote own = remote_borrow(remote, &ignored);
	const struct folder scratch = folder_borrow(parent, &ignored);
	struct search s = { .successors = all, .plan = plan, .parent = &scratch,
		.point_ms = plan->pieces.items[plan->pieces.count - 1].time_ms };
	struct identities logs = { 0 };
	char above[PATH_MAX];
	int result;

	if (!find_directory_above(&own, above, &s.above))
		return TOOL_DONE;
	result = collect_candidates(&s);
	if (result == TOOL_DONE && all->count > 0)
		read_identities(&logs, &own, &plan->folder, plan->pieces.items, &scratch);
	if (result == TOOL_DONE)
		result = refuse_successor(all, remote, &logs);
	else
		tool_say("cannot look for a newer backup beside %s: %s; try again, or add --at now to restore this one",
		    remote->name, result == TOOL_INTERNAL ? "out of memory" : rclone_explain());
	free(logs.items);
	return result;
}

int
successor_check_logs(const struct successors *all, const struct remote *remote, const struct rebuild *rebuild)
{
	int result = TOOL_DONE;

	for (size_t i = 0; result == TOOL_DONE && i < rebuild->count; i++)
		result = refuse_successor(all, remote, &(struct identities){ &rebuild->logs[i].manifest.identity, 1, 1 });
	return result;
}

void
successor_free(struct successors *all)
{
	for (size_t i = 0; i < all->count; i++)
		free(all->candidates[i].logs.items);
	free(all->candidates);
}
