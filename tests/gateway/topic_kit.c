/* See topic_kit.h. */
#include "tests/gateway/topic_kit.h"

#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/admin.h"

const struct broker_config three = { .gateway = "", .topics = "t = 3\n", .in_memory = true };

struct web web;
char position[WEB_HEAD_BYTES];
static char filler[2 * MIB];

const char *
format_text(const char *format, ...)
{
	static char texts[4][2 * WEB_HEAD_BYTES];
	static int next;
	char *text = texts[next++ % 4];
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(text, sizeof(texts[0]), format, arguments);
	va_end(arguments);
	return text;
}

void
append_text(int partition, const char *text)
{
	web_expect_answer(format_text("POST /topics/t/%d", partition), NULL, text, 204, NULL);
}

const char *
make_record(char letter, size_t bytes)
{
	filler[bytes] = '\0';
	return memset(filler, letter, bytes);
}

void
keep_position(const struct web *from)
{
	const char *header = strstr(from->head, "Stream-Next-Offset: ");

	if (header != NULL)
		ck_assert_int_eq(sscanf(header, "%*s %4000s", position), 1);
}

const char *
expect_request(const char *line, int status)
{
	web_close(&web);
	web = web_open();
	web_ask(&web, line, NULL, NULL);
	if (web.chunked && strstr(web.head, "text/event-stream") == NULL)
		ck_assert_msg(web_receive_chunks(&web) == 0, "%.300s: the answer is cut", line);
	ck_assert_msg(web.status == status, "%.300s: %s%.300s", line, web.head, web.body.data);
	keep_position(&web);
	return web.body.data != NULL ? (char *)web.body.data : "";
}

const char *
read_topic(const char *parameters, int status)
{
	return expect_request(format_text("GET /topics/t/records?%s", parameters), status);
}

const char *
read_further(const char *parameters, int status)
{
	return read_topic(format_text("offset=%s&%s", position, parameters), status);
}

void
expect_body(const char *target, int status, const char *text)
{
	const char *body = expect_request(format_text("GET /topics/t/%s", target), status);

	ck_assert_msg(status == 200 ? strcmp(body, text) == 0 : strstr(body, text) != NULL, "%s: %s", target, body);
}

void
expect_text(const char *text, const char *part)
{
	ck_assert_msg(strstr(text, part) != NULL, "'%s' is not in: %.600s", part, text);
}

void
await_event(struct web *stream, const char *name, const char *part)
{
	struct web_event event = { 0 };
	bool found = false;

	while (!found) {
		ck_assert_int_eq(web_next_event(stream, &event), 1);
		found = strcmp(event.name, name) == 0 && strstr((char *)event.data.data, part) != NULL;
		ck_assert_msg(found || strcmp(event.name, "data") != 0, "unexpected records: %.300s", event.data.data);
		if (event.id >= 0)
			memcpy(position, event.id_text, sizeof(position));
	}
	wire_bytes_free(&event.data);
}

void
start_empty(const struct broker_config *config)
{
	broker_start(&broker, config);
	web = web_open();
}

void
start_filled(const struct broker_config *config)
{
	start_empty(config);
	append_text(0, "a0\na1\na2\n");
	append_text(2, "c0\nc1\n");
}

void
end_test(void)
{
	web_close(&web);
	clockhold_resume();
	session_end();
}

void
restart_after(const char *command)
{
	broker_stop(&broker);
	admin_run(&broker, command);
	broker_restart(&broker, NULL);
}

static bool
has_port(void *context)
{
	char log[WEB_HEAD_BYTES] = "";
	const char *ready;

	if (pread(((struct run *)context)->errors, log, sizeof(log) - 1, 0) <= 0 || strstr(log, " pid=") == NULL ||
	    (ready = strstr(log, "listen=127.0.0.1:")) == NULL)
		return false;
	broker.gateway_port = (int)strtol(strchr(ready, ':') + 1, NULL, 10);
	return true;
}

void
start_alone(struct run *alone, const char *keys)
{
	const char *settings = format_text("[broker]\nlisten = unix:%s\ndata_dir = %s\n%s[gateway]\n"
	    "listen = 127.0.0.1:0\n[topics]\nt = 3\n", broker.unix_path, broker.data_dir, keys);
	char program[BROKER_PATH_BYTES];

	procs_write_file(format_text("%s/alone.ini", broker.directory), settings, strlen(settings));
	broker_build_path("loggateway", program, sizeof(program));
	run_start_program(alone, program, format_text("-f %s/alone.ini", broker.directory), -1, -1);
	ck_assert(broker_wait(has_port, alone, WIRE_DEADLINE_MS));
}

void
stop_alone(struct run *alone)
{
	kill(alone->pid, SIGTERM);
	run_end(alone);
	ck_assert_msg(alone->code == 0, "%.1500s", alone->err);
	run_free(alone);
}
