/* See summary.h. */
#include "client/tool/backup/summary.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/output.h"
#include "client/shared/tool.h"

static void
print_log(struct output *output, const struct catalog_dir *dir, enum options_output form)
{
	const char *dash = strrchr(dir->name, '-');

	output_print(output, form == OPTIONS_OUTPUT_TEXT ? "%.*s/%s: start %" PRId64 ", end %" PRId64 ", %" PRId64 " bytes copied" :
	    "{\"topic\":\"%.*s\",\"partition\":%s,\"log_start\":%" PRId64 ",\"log_end\":%" PRId64 ",\"copied_bytes\":%" PRId64 "}",
	    (int)(dash - dir->name), dir->name, dash + 1, dir->start, dir->end, dir->copied_bytes);
	if (form != OPTIONS_OUTPUT_JSON)
		output_print(output, "\n");
}

int
summary_print(const struct catalog *catalog, enum options_output form)
{
	bool array = form == OPTIONS_OUTPUT_JSON;
	struct output output;
	int result;

	tool_clear_progress();
	if (output_open(&output, STDOUT_FILENO) != 0)
		return TOOL_INTERNAL;
	if (array)
		output_print(&output, "[");
	for (size_t i = 0, printed = 0; i < catalog->count; i++) {
		if (!catalog_is_log(&catalog->dirs[i]) || catalog->dirs[i].end == -1)
			continue;
		if (array && printed++ > 0)
			output_print(&output, ",");
		print_log(&output, &catalog->dirs[i], form);
	}
	if (array)
		output_print(&output, "]\n");
	output_flush(&output);
	result = output.failed ? TOOL_INTERNAL : TOOL_DONE;
	output_free(&output);
	return result;
}

struct end {
	char topic[NAME_MAX + 1];
	long partition;
	int64_t offset;
};

static int
compare_ends(const void *left, const void *right)
{
	const struct end *a = left, *b = right;
	int order = strcmp(a->topic, b->topic);

	return order != 0 ? order : (int)(a->partition - b->partition);
}

/* A line can be too long for tool_say. */
static void
print_ends(const struct end *ends, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		bool is_last = i + 1 == count || strcmp(ends[i].topic, ends[i + 1].topic) != 0;

		if (i == 0 || strcmp(ends[i].topic, ends[i - 1].topic) != 0)
			fprintf(stderr, "%s: position of %s: ", tool_name, ends[i].topic);
		fprintf(stderr, "%ld:%" PRId64 "%s", ends[i].partition, ends[i].offset, is_last ? "\n" : ",");
	}
	if (count > 0)
		tool_say("if these logs replace the broker's, keep the positions: "
		    "a reader that has read further needs logbroker seek --at-most POSITION");
}

int
summary_print_positions(const struct catalog *catalog)
{
	struct end *ends = calloc(catalog->count + 1, sizeof(*ends));
	size_t count = 0;

	if (ends == NULL) {
		tool_say("out of memory");
		return TOOL_INTERNAL;
	}
	for (size_t i = 0; i < catalog->count; i++) {
		const struct catalog_dir *dir = &catalog->dirs[i];
		const char *dash = strrchr(dir->name, '-');

		if (dash == NULL)
			continue;
		memcpy(ends[count].topic, dir->name, (size_t)(dash - dir->name));
		ends[count].partition = strtol(dash + 1, NULL, 10);
		ends[count++].offset = dir->end >= 0 ? dir->end : 0;	/* A log without a copy begins again. */
	}
	qsort(ends, count, sizeof(*ends), compare_ends);
	print_ends(ends, count);
	free(ends);
	return TOOL_DONE;
}
