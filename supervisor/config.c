/* Loads broker.ini and reports its errors and warnings; see config.h. */
#include "supervisor/config.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

#include "common/config/capacity.h"
#include "common/config/values.h"
#include "common/log.h"
#include "common/service/sandbox.h"
#include "common/service/systemd.h"
#include "supervisor/medium.h"

/* Lines for the log, or for plain stderr. */
struct messages {
	FILE *stream;
	char *text;
	size_t length;
};

static void
open_messages(struct messages *messages, bool for_log)
{
	*messages = (struct messages){ 0 };
	if (for_log)
		messages->stream = open_memstream(&messages->text, &messages->length);
	if (messages->stream == NULL)
		messages->stream = stderr;
}

static void
close_messages(struct messages *messages, enum log_level level)
{
	char *rest = NULL;

	if (messages->stream == stderr)
		return;
	/* Without memory, glibc's fclose can succeed and leave no text. */
	if (fclose(messages->stream) != 0 || messages->text == NULL)
		log_at(level, "no memory for the messages about the configuration: see logsupervisor -t");
	else
		for (char *line = strtok_r(messages->text, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest))
			log_at(level, "%s", line);
	free(messages->text);
}

/* systemd never retries EX_CONFIG, so it is only for a mistake in the file or a path that cannot be right. */
static int
status_for(int error)
{
	return error == EINVAL || error == ENOTDIR || error == ELOOP || error == ENAMETOOLONG ? EX_CONFIG : EXIT_FAILURE;
}

static int
status_for_file(int error)
{
	return settings_is_mistake(error) ? EX_CONFIG : EXIT_FAILURE;
}

static int
check_data(const struct settings *settings, const char *path, FILE *errors, FILE *warnings)
{
	const char *advice, *owner;
	int status;

	if (settings_check_data(settings, path, errors, warnings) == 0)
		return 0;
	status = status_for(errno);
	advice = sandbox_advice(settings->data_dir, errno);
	owner = sandbox_explain_owner(settings->data_dir, errno);
	if (*owner != '\0' || *advice != '\0')
		fprintf(errors, "%s: data_dir is not accessible%s%s\n", path, owner, advice);
	return status;
}

/* Tests and first steps may run in memory, so only a service is refused for that. --dev keeps nothing anyway. */
static int
check_medium(const struct options *options, const struct settings *settings, FILE *errors, FILE *warnings)
{
	bool is_service = !options->check && systemd_notify_socket() != nullptr;

	if (options->dev)
		return 0;
	if (medium_check_mount(settings, options->config, errors) == -1)
		return -1;
	if (is_service)
		return medium_check_memory(settings, options->config, errors);
	medium_check_memory(settings, options->config, warnings);
	return 0;
}

/* "logsupervisor -T" in a shell sees other limits than the service does. */
static void
log_limits(const struct settings *settings)
{
	char memory[32] = "none", processors[32] = "none", workers[32], gateway[32] = "off";
	bool is_small = settings_is_machine_small(settings);

	if (settings->memory_limit == 0 && settings->host.processors == 0)
		return;
	if (settings->memory_limit > 0)
		snprintf(memory, sizeof(memory), "%lldMiB", (long long)(settings->memory_limit >> 20));
	if (settings->host.processors > 0)
		snprintf(processors, sizeof(processors), "%lld", (long long)settings->host.processors);
	value_print_size(settings->buffer_bytes, workers, sizeof(workers));
	if (settings->gateway_listen_count > 0)
		value_print_size(settings->gateway_buffer_bytes, gateway, sizeof(gateway));
	log_info("%s %s, %s %s; using %d worker%s, buffer_bytes %s each, gateway %s",
	    is_small ? "limits: machine memory" : "cgroup limits: memory", memory, is_small ? "CPU quota" : "CPUs", processors,
	    (int)settings->workers, settings->workers == 1 ? "" : "s", workers, gateway);
}

static int
read_and_check(const struct options *options, struct settings *settings, FILE *errors, FILE *warnings)
{
	int status;

	if (settings_read_at_start(options->config, settings, errors, options->check ? NULL : warnings) != 0) {
		memset(settings, 0, sizeof(*settings));
		return status_for_file(errno);
	}
	if (options->verbose)
		settings->log_level = LOG_DEBUG;
	log_open("supervisor", (enum log_level)settings->log_level);
	/* First, because the other checks would judge the wrong directory. A retry can succeed, so this is no EX_CONFIG. */
	if (check_medium(options, settings, errors, warnings) == -1)
		return EXIT_FAILURE;
	if (options->check) {
		settings_check_start(settings, options->config);
		settings_check_retention(settings, options->config);
	} else {
		log_limits(settings);
	}
	capacity_check(settings, options->config, true);
	settings_warn(settings, options->config, warnings);
	status = check_data(settings, options->config, errors, warnings);
	/* A start closes only the partitions with another format, and serves the rest. */
	if (status == 0 && options->check && settings_check_formats(settings, NULL, options->config, errors) != 0)
		return EX_CONFIG;
	return status;
}

/* Errors keep the form "file:line: text", except in the journal, where they need a priority. */
int
config_load(const struct options *options, struct settings *settings)
{
	struct messages errors, warnings;
	int status;

	open_messages(&errors, log_is_journal());
	open_messages(&warnings, log_is_journal() || !options->check);
	status = read_and_check(options, settings, errors.stream, warnings.stream);
	close_messages(&errors, LOG_ERROR);
	close_messages(&warnings, LOG_WARNING);
	return status;
}

int
config_print(const struct options *options)
{
	return settings_print(options->config, stdout, stderr) == 0 ? EXIT_SUCCESS : status_for_file(errno);
}
