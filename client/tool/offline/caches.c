/* Compares a segment with its index. */
#include "client/tool/offline/caches.h"

#include <errno.h>

int
caches_read_index(struct caches_index *index, int dir_fd, int64_t base, enum record_format format)
{
	*index = (struct caches_index){ 0 };
	index_init(&index->marks, 1);
	if (index_file_read(dir_fd, base, format, &index->marks, &index->file, NULL) == 0 || errno == ENOENT)
		return 0;
	if (errno == ENOMEM)
		return -1;
	index->unread = errno != EBADMSG;
	index->wrong = index->unread ? "its index cannot be read" : "its index is incomplete, or of another log";
	return 0;
}

void
caches_free_index(struct caches_index *index)
{
	index_free(&index->marks);
}

static void
note(struct look *look, enum finding_kind kind, const char *why)
{
	look->note = finding_new(kind);
	look->note.why = why;
}

/* The prefix ends in what had been forced, with something behind it: that is no torn write. */
static void
make_damage(struct look *look)
{
	struct finding *finding = look_add(look, FINDING_BAD_RECORD);

	finding->position = look->prefix_bytes;
	finding->offset = look->prefix_end;
	finding->bytes = look->torn_bytes;
	finding->verdict = look->torn_verdict;
	finding->before = look->records;
	finding->behind = 0;
	finding->last = false;
	look->torn_bytes = 0;
}

/* The last segment, which ends before its index does. */
static void
judge_short(struct look *look, const struct index_point *point, int fd)
{
	/* A read error does not disprove the index, so it must not allow a cut. */
	if (look->torn_bytes > 0 && index_point_fits(point, fd, look->file_bytes) != 0)
		make_damage(look);
	else
		note(look, FINDING_WRONG_INDEX, "its index does not fit it");
}

void
caches_judge(struct look *look, const struct caches_index *index, int fd)
{
	const struct index_point *point = &index->file.point;

	if (index->wrong != NULL) {
		note(look, index->unread ? FINDING_UNREADABLE_INDEX : FINDING_WRONG_INDEX, index->wrong);
		return;
	}
	/* The broker's next start goes on from this point: it does not see what is ahead of it, so it does not cut. */
	for (int i = 0; i < look->count; i++)
		look->found[i].last &= look->found[i].position >= point->position;
	if (look->marks_wrong > 0 || (look->count == 0 && look->next != -1 && point->end > look->next))
		note(look, FINDING_WRONG_INDEX, "its index does not fit it");
	else if (look->next == -1 && look->count == 0 && point->position > look->prefix_bytes)
		judge_short(look, point, fd);
}
