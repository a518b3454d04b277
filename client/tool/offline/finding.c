/* Findings in words. */
#include "client/tool/offline/finding.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

__attribute__((format(printf, 2, 3))) static void
say(char *to, const char *format, ...)
{
	size_t used = strlen(to);
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(to + used, FINDING_TEXT_BYTES - used, format, arguments);
	va_end(arguments);
}

/* "1 record", "3 records", "an unknown number of records" */
static void
say_records(const struct finding *f, char *to)
{
	if (f->records == -1)
		say(to, "an unknown number of records");
	else
		say(to, "%s%" PRId64 " record%s", f->at_least ? "at least " : "", f->records, f->records == 1 ? "" : "s");
}

static void
say_place(const struct finding *f, char *to)
{
	say(to, "position %" PRId64, f->position);
	if (f->offset != -1)
		say(to, ", offset %" PRId64, f->offset);
	say(to, ": %" PRId64 " bytes ", f->bytes);
}

static void
say_bad_record(const struct finding *f, char *to)
{
	say_place(f, to);
	say(to, "(%s), ", record_verdict_text(f->verdict));
	say_records(f, to);
	if (f->length_only)
		say(to, " with a wrong length and a whole payload");
	say(to, "; good records in this file: %" PRId64 " before, %" PRId64 " behind", f->before, f->behind);
}

static void
say_unreadable(const struct finding *f, char *to)
{
	say_place(f, to);
	say(to, "cannot be read: %s", strerror(f->error));
}

static void
say_missing(const struct finding *f, char *to)
{
	say(to, "its records end at offset %" PRId64 ", but the next segment begins at %" PRId64 ": ", f->offset,
	    f->other);
	say_records(f, to);
	say(to, " missing");
}

static void
say_gone(const struct finding *f, char *to)
{
	say(to, "the segment is missing: ");
	say_records(f, to);
	say(to, " from offset %" PRId64, f->offset);
}

static void
say_overlap(const struct finding *f, char *to)
{
	say_records(f, to);
	say(to, " too many: the next segment begins at offset %" PRId64, f->other);
}

static void
say_misnamed(const struct finding *f, char *to)
{
	say(to, "not in the manifest, but it has the size of the missing %020" PRId64 ".log", f->offset);
}

static void
say_doubled(const struct finding *f, char *to)
{
	say(to, "the same bytes as %020" PRId64 ".log", f->other);
}

static void
say_surplus(const struct finding *f, char *to)
{
	say_place(f, to);
	say(to, "behind its last record");
}

static void
say_more(const struct finding *f, char *to)
{
	say(to, "%" PRId64 " more damaged places", f->records);
}

static void
say_cannot_open(const struct finding *f, char *to)
{
	say(to, "cannot be opened: %s", strerror(f->error));
}

static void
say_torn(const struct finding *f, char *to)
{
	say_place(f, to);
	say(to, "of a write that was interrupted (%s)", record_verdict_text(f->verdict));
}

static void
say_hole(const struct finding *f, char *to)
{
	say_place(f, to);
	say(to, "with unwritten sectors after the last recorded flush, as a power cut leaves them");
}

static void
say_being_written(const struct finding *f, char *to)
{
	say_place(f, to);
	say(to, "that are just being written");
}

static void
say_accepted(const struct finding *f, char *to)
{
	say(to, "offsets %" PRId64 " to %" PRId64 " are lost; repair has accepted the loss", f->offset, f->other - 1);
}

static void
say_time(char *to, const char *before, int64_t ms)
{
	time_t seconds = (time_t)(ms / 1000);
	char text[32];
	struct tm tm;

	if (gmtime_r(&seconds, &tm) != NULL && strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%SZ", &tm) > 0)
		say(to, "%s%s", before, text);
}

static void
say_drop(const struct finding *f, char *to)
{
	bool done = f->kind == FINDING_DROPPED;

	say(to, "%s ", done ? "dropped" : "--apply would drop");
	if (f->records == 1)
		say(to, "offset %" PRId64 ": ", f->offset);
	else if (f->records > 1)
		say(to, "offsets %" PRId64 " to %" PRId64 ": ", f->offset, f->other - 1);
	say(to, "%" PRId64 " bytes at position %" PRId64, f->bytes, f->position);
	if (f->earliest_ms > 0) {
		say_time(to, ", appended between ", f->earliest_ms);
		say_time(to, " and ", f->latest_ms + 999);
	}
	if (f->why != NULL && f->why[0] != '\0')
		say(to, ", now in %s", f->why);
	if (f->unnumbered > 0)
		say(to, "; they include %" PRId64 " good record%s that cannot be numbered", f->unnumbered,
		    f->unnumbered == 1 ? "" : "s");
	if (f->last)
		say(to, "; no file records a later end, so offsets from %" PRId64 " are reused",
		    f->records > 0 ? f->other : f->offset);
	if (f->loses_times)
		say(to, "; the index is unusable, so the segment's other records lose their times");
}

static void
say_continued(const struct finding *f, char *to)
{
	say(to, "created; the log continues at offset %" PRId64 ", the highest end that its files record", f->offset);
}

static void
say_foreign(const struct finding *f, char *to)
{
	say(to, "does not belong to this log: %s", f->why);
}

static void
say_cut_copy(const struct finding *f, char *to)
{
	say(to, "%" PRId64 " bytes that were once cut from the log", f->bytes);
}

static void
say_lost(const struct finding *f, char *to)
{
	say(to, "position %" PRId64 ", offset %" PRId64 ": the records end here, but were flushed up to offset %" PRId64
	    ": ", f->position, f->offset, f->other);
	say_records(f, to);
	say(to, " lost");
}

static void
say_wrong_cache(const struct finding *f, char *to)
{
	say(to, "%s", f->why);
}

static void
say_bad_journal(const struct finding *f, char *to)
{
	say(to, "%s in the data directory is damaged, so this log may lack its last records", f->why);
}

static void
say_journal_failed(const struct finding *f, char *to)
{
	say(to, "cannot read or replay %s in the data directory: %s", f->why, strerror(f->error));
}

static void
say_journaled(const struct finding *f, char *to)
{
	const char *action = f->kind == FINDING_REPLAYED ? "were restored" : "must be restored";

	say(to, "offsets %" PRId64 " to %" PRId64 " %s from %s", f->offset, f->other - 1,
	    f->kind == FINDING_SAVED ? "were copied to a .cut file" : action, f->why);
	if (f->kind == FINDING_STRANDED)
		say(to, ", but the records before them are missing");
}

static const char restore[] =
    "restore the file from a copy, or stop the broker and run logbroker repair --drop-damaged; until then the broker serves "
    "what it can reach around this place";
static const char restore_only[] =
    "restore the file from a copy, or see logbroker-repair(1); until then the broker serves what it can reach around this place";
static const char store_anew[] = "the broker rebuilds it";
static const char restore_or_accept[] =
    "stop the broker, then restore the file from a backup or accept the loss with logbroker repair --apply";
static const char accept_or_drop_journal[] =
    "if this is a copy of a running broker, run logbroker repair --drop-journal --apply on its data directory. Otherwise restore "
    "the segment from a backup, or accept the loss with logbroker repair --apply, which saves the journal's records in "
    "a .cut file";
static const char move_away[] = "the broker ignores it; move it elsewhere";
static const char keep_aside[] = "the broker ignores it; move it elsewhere, where logbroker dump can salvage its records";

#define STAYS_CLOSED "the next start keeps the partition closed; restore the file from a copy"
#define SEE_UNDO "see \"Undo an accepted loss\" in logbroker-operations(7)"

static const struct {
	const char *name;
	enum finding_weight weight;
	void (*say)(const struct finding *f, char *to);
	const char *remedy;
	const char *text;	/* used if `say` is NULL */
} kinds[FINDING_KINDS] = {
	[FINDING_BAD_RECORD] = { "bad_record", FINDING_CORRUPTION, say_bad_record, restore, NULL },
	[FINDING_UNREADABLE] = { "unreadable", FINDING_CORRUPTION, say_unreadable, restore, NULL },
	[FINDING_MISSING] = { "missing_records", FINDING_CORRUPTION, say_missing, restore_or_accept, NULL },
	[FINDING_GONE] = { "missing_records", FINDING_CORRUPTION, say_gone, restore_or_accept, NULL },
	[FINDING_NO_LOG] = { "missing_log", FINDING_CORRUPTION, NULL, "",
	    "the log is missing, so the broker keeps the partition closed" },
	[FINDING_BEYOND] = { "missing_records", FINDING_CORRUPTION, NULL,
	    "restore the segments before it; or move it elsewhere, where logbroker dump can salvage its records",
	    "not in the manifest and beyond the log end, so the partition stays closed" },
	[FINDING_INSIDE] = { "overlap", FINDING_CORRUPTION, NULL, keep_aside,
	    "not in the manifest, and its offset belongs to another segment" },
	[FINDING_OVERLAP] = { "overlap", FINDING_CORRUPTION, say_overlap,
	    "compare it and the next segment with a copy; if you restored it after a repair, " SEE_UNDO, NULL },
	[FINDING_MISNAMED] = { "misnamed", FINDING_CORRUPTION, say_misnamed,
	    "stop the broker, rename it, verify again", NULL },
	[FINDING_DOUBLED] = { "doubled", FINDING_CORRUPTION, say_doubled,
	    "stop the broker, move it elsewhere, verify again", NULL },
	[FINDING_SURPLUS] = { "surplus_bytes", FINDING_CORRUPTION, say_surplus,
	    "restore the file from a copy; or stop the broker and cut it there (truncate -s POSITION FILE)", NULL },
	[FINDING_LOST] = { "lost_records", FINDING_CORRUPTION, say_lost, restore_or_accept, NULL },
	[FINDING_BAD_JOURNAL] = { "bad_journal", FINDING_CORRUPTION, say_bad_journal,
	    "check the disk; the next start restores the valid records", NULL },
	[FINDING_WOULD_DROP] = { "would_drop", FINDING_CORRUPTION, say_drop, "", NULL },
	[FINDING_DROPPED] = { "dropped", FINDING_CORRUPTION, say_drop, "", NULL },
	[FINDING_MORE] = { "more", FINDING_CORRUPTION, say_more, restore, NULL },
	[FINDING_CANNOT_OPEN] = { "cannot_open", FINDING_FAILURE, say_cannot_open,
	    "run this as the broker's user or as root", NULL },
	[FINDING_JOURNAL_FAILED] = { "cannot_open", FINDING_FAILURE, say_journal_failed,
	    "check free space, the disk and the permissions", NULL },
	[FINDING_TORN] = { "torn_tail", FINDING_NOTE, say_torn, "the broker removes them at its start", NULL },
	[FINDING_HOLE] = { "unflushed_hole", FINDING_NOTE, say_hole,
	    "start the broker, which repairs this: it cuts the log here and saves the rest in a .cut file", NULL },
	[FINDING_BEING_WRITTEN] = { "being_written", FINDING_NOTE, say_being_written, "", NULL },
	[FINDING_FORMAT_ASSUMED] = { "format_assumed", FINDING_NOTE, NULL, "set it with --format",
	    "the record format is unknown: crc32c is assumed" },
	[FINDING_EMPTY] = { "empty_segment", FINDING_NOTE, NULL, move_away, "empty, and not in the manifest" },
	[FINDING_FOREIGN] = { "foreign", FINDING_NOTE, say_foreign, move_away, NULL },
	[FINDING_EARLY] = { "foreign", FINDING_NOTE, NULL, "the broker ignores it; to get its records back, " SEE_UNDO,
	    "not in the manifest, and it begins before the log start" },
	[FINDING_LEFTOVER] = { "leftover", FINDING_NOTE, NULL, "leave it to the broker",
	    "left over from interrupted work or from a missing segment" },
	[FINDING_CUT_COPY] = { "cut_copy", FINDING_NOTE, say_cut_copy,
	    "logbroker dump shows them; they are yours to delete", NULL },
	[FINDING_WRONG_INDEX] = { "wrong_index", FINDING_NOTE, say_wrong_cache, store_anew, NULL },
	[FINDING_UNREADABLE_INDEX] = { "unreadable_index", FINDING_NOTE, say_wrong_cache, "make it readable: a broker that cannot "
	    "read it either reads the segment instead, but keeps a log closed from whose end something is to be cut", NULL },
	[FINDING_WRONG_LIST] = { "wrong_list", FINDING_NOTE, NULL, store_anew, "the manifest is damaged" },
	[FINDING_RESIZED] = { "wrong_list", FINDING_NOTE, NULL, "compare it with a backup",
	    "its records are valid, but the manifest lists another size" },
	[FINDING_ACCEPTED] = { "accepted_loss", FINDING_NOTE, say_accepted, "", NULL },
	[FINDING_CONTINUED] = { "continued", FINDING_NOTE, say_continued, "rewind any consumer that has read further", NULL },
	[FINDING_JOURNALED] = { "journaled", FINDING_NOTE, say_journaled, "start the broker, or run logbroker repair --apply", NULL },
	[FINDING_REPLAYED] = { "replayed", FINDING_NOTE, say_journaled, "", NULL },
	[FINDING_STRANDED] = { "journaled", FINDING_NOTE, say_journaled, accept_or_drop_journal, NULL },
	[FINDING_SAVED] = { "journaled", FINDING_NOTE, say_journaled,
	    "the log lacks these acknowledged records; read them with logbroker dump before you delete that file", NULL },
};

struct finding
finding_new(enum finding_kind kind)
{
	return (struct finding){ .kind = kind, .name = "", .position = -1, .offset = -1, .bytes = -1, .records = -1, .other = -1 };
}

struct finding
finding_of_range(enum finding_kind kind, int64_t from, int64_t to)
{
	struct finding finding = finding_new(kind);

	finding.offset = from;
	if (to > from) {
		finding.records = to - from;
		finding.other = to;
	}
	return finding;
}

const char *
finding_name(enum finding_kind kind)
{
	return kinds[kind].name;
}

enum finding_weight
finding_weight(enum finding_kind kind)
{
	return kinds[kind].weight;
}

const char *
finding_weight_name(enum finding_weight weight)
{
	static const char *const names[] = { "note", "failure", "corruption" };

	return names[weight];
}

void
finding_text(const struct finding *finding, char *to)
{
	to[0] = '\0';
	if (kinds[finding->kind].say == NULL)
		say(to, "%s", kinds[finding->kind].text);
	else
		kinds[finding->kind].say(finding, to);
}

const char *
finding_remedy(const struct finding *finding)
{
	bool can_drop = !finding->plain && finding->kind != FINDING_UNREADABLE;

	if (finding->kind == FINDING_NO_LOG)
		return finding->why;
	if (finding->kind == FINDING_CANNOT_OPEN && finding->error != EACCES && finding->error != EPERM)
		return "";
	if (finding->in_backup && finding->kind != FINDING_CANNOT_OPEN)
		return "this is a backup; to test it, run logbroker restore and verify the result";
	if (finding->kind == FINDING_FOREIGN && strstr(finding->name, ".log") != NULL)	/* may be a renamed segment */
		return keep_aside;
	if (finding->dropping && (finding->kind == FINDING_HOLE || finding->kind == FINDING_SURPLUS))
		return "";
	if (finding->dropping && can_drop && kinds[finding->kind].remedy == restore)
		return "only a backup can bring these records back";
	if (finding->has_stranded && !finding->repairing && kinds[finding->kind].remedy == restore_or_accept)
		return accept_or_drop_journal;
	if (finding->shortened || kinds[finding->kind].remedy == restore_or_accept)
		return finding->repairing ? "only a backup can bring these records back" : restore_or_accept;
	if (finding->last && kinds[finding->kind].remedy == restore)
		return can_drop ? STAYS_CLOSED ", or stop the broker and run logbroker repair --drop-damaged" : STAYS_CLOSED;
	if (kinds[finding->kind].remedy == restore && !can_drop)
		return restore_only;
	if (finding->kind == FINDING_SURPLUS && can_drop)
		return "restore the file from a copy, or stop the broker and run logbroker repair --drop-damaged";
	return kinds[finding->kind].remedy;
}
