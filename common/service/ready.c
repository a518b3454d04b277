/* See ready.h. */
#include "common/service/ready.h"

#include <stdlib.h>
#include <unistd.h>

static void
put_line(FILE *to, const struct ready_line *line)
{
	fputs("ready:", to);
	endpoints_print(to, "listen", line->listen);
	line->put_fields(to, line->context);
	fprintf(to, " pid=%ld\n", (long)getpid());
	if (line->gateway != NULL) {
		fputs("gateway:", to);
		endpoints_print(to, "address", line->gateway);
		fputs("\n", to);
	}
}

void
ready_print(const struct ready_line *line)
{
	char *text = NULL;
	size_t length;
	FILE *memory = open_memstream(&text, &length);

	if (memory != NULL)
		put_line(memory, line);
	if (memory == NULL || fclose(memory) != 0 || text == NULL)
		put_line(stderr, line);
	else
		fputs(text, stderr);
	free(text);
}
