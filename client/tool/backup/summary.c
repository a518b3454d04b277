/* See summary.h. */
#include "client/tool/backup/summary.h"

#include <inttypes.h>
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
