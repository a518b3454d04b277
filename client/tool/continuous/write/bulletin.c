/* See bulletin.h. */
#include "client/tool/continuous/write/bulletin.h"

#include <inttypes.h>
#include <stdio.h>

#include "client/shared/tool.h"
#include "client/tool/cli/control.h"

enum { PATH_BYTES = 512 };

static void
print_path(const struct bulletin *bulletin, int64_t every_ms, FILE *path)
{
	const char *separator = "";

	fputs("/backup?problems=", path);
	for (int i = 0; i < BACKUP_PROBLEM_COUNT; i++) {
		if (bulletin->problems[i]) {
			fprintf(path, "%s%s", separator, backup_problems[i].name);
			separator = ",";
		}
	}
	if (bulletin->age_ms != -1)
		fprintf(path, "&every_ms=%" PRId64 "&age_ms=%" PRId64, every_ms, bulletin->age_ms);
	if (bulletin->total_bytes > 0)
		fprintf(path, "&copied_bytes=%" PRId64 "&total_bytes=%" PRId64, bulletin->copied_bytes, bulletin->total_bytes);
}

void
bulletin_send(const struct bulletin *bulletin, const struct options *options)
{
	struct control_answer answer = { 0 };
	struct tool_reason ignored = {};
	char text[PATH_BYTES] = "";
	FILE *path = fmemopen(text, sizeof(text) - 1, "w");

	if (path == NULL)
		return;
	print_path(bulletin, options->every_ms, path);
	fclose(path);
	control_request(options, "POST", text, false, &answer, &ignored);
	control_free(&answer);
}
