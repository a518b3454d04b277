/*
 * broker.ini as a struct. The text is read in this module (and the line reader below it) only; everything after it
 * sees what stands here, checked: no combination in it is invalid.
 *
 * After -1, errno is EINVAL for a mistake in the configuration, and EAGAIN if the name service fails; otherwise it is the error
 * that prevented reading.
 */
#ifndef COMMON_SETTINGS_H
#define COMMON_SETTINGS_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "common/config/cgroup.h"
#include "common/gateway.h"
#include "common/topics.h"

struct settings_address {
	char *text;		/* as written: "127.0.0.1:9092", "[::1]:0", "unix:/run/x" */
	char *host;		/* NULL for a Unix socket; an IPv6 address without its brackets */
	char *port;		/* decimal; NULL for a Unix socket */
	char *path;		/* NULL for TCP */
};

/* Where a value came from when the file was read. A reload does not update it. */
struct settings_source {
	int line;		/* 0 = not in the file */
	char *text;		/* as -T prints it; NULL if the value is invalid or there is none */
	const char *warning;	/* why the value, as written, may not do what was intended; or NULL */
};

struct settings_topic {
	char name[CODEC_TOPIC_NAME_MAX + 1];
	int32_t partition_count;
	int32_t group;			/* as written; -1 = none */
	int32_t worker;			/* of all its partitions; -1 = spread over the workers */
	int line;			/* of [topics], where it is named */
	struct log_settings log;	/* effective: [topic NAME], else [log], else the default */
	char content_type[GATEWAY_TEXT_BYTES];	/* effective; not in `log`, because workers do not need it */
	int section_line;		/* of [topic NAME] */
	struct settings_source *sources;	/* one per key; NULL without [topic NAME] */
};

enum { SETTINGS_BACKUP_AGE_AUTO = -1 };

struct settings {
	struct settings_address *listen;
	int listen_count;
	struct settings_address http;	/* text NULL = off */
	char *control;			/* path; NULL = off */
	char *data_dir;			/* as written */
	int32_t workers;		/* that start; see placement.h */
	int32_t workers_allowed;	/* that spread topics use: no more than partitions, or than the highest group needs */
	int32_t workers_asked;		/* as written, or what the host allows for auto */
	const char *workers_reason;	/* what decided auto, for -T; NULL for a number */
	bool lacks_descriptors;		/* so auto spreads topics that would otherwise live in one worker */
	struct cgroup_limits host;
	int64_t memory_limit;		/* the cgroup's, or the memory of a machine too small for the defaults, in bytes; 0 = none */
	int64_t max_connections;
	int64_t max_frame_bytes;
	int64_t buffer_bytes;
	int64_t max_fetch_wait_ms;
	int64_t request_timeout_ms;
	int64_t idle_timeout_ms;	/* 0 = off */
	int64_t drain_timeout_ms;
	int32_t log_level;		/* enum log_level */
	int32_t show_readers;		/* 1: the HTTP pages show the names of readers */
	int64_t max_backup_age_ms;	/* 0 = off, or SETTINGS_BACKUP_AGE_AUTO */
	struct log_settings log;	/* [log], else the defaults: what topics get that say nothing else */
	char content_type[GATEWAY_TEXT_BYTES];	/* of [log] */
	struct settings_address *gateway_listen;
	int gateway_listen_count;	/* 0 = off */
	int64_t gateway_buffer_bytes;
	char allow_origin[GATEWAY_TEXT_BYTES], allow_host[GATEWAY_TEXT_BYTES];	/* as written; "" = none */
	char ignore_parameters[GATEWAY_TEXT_BYTES];				/* likewise */
	int32_t always_check_host;	/* 1: check_host = always */
	struct settings_topic *topics;	/* sorted by name in byte order */
	int32_t topic_count;
	char *warnings;			/* warnings of the sources and of capacity.h, as of the last reload; may be NULL */
	bool has_ignored_values;	/* the start left out an unknown user or group, or an ambiguous retention limit */
	uint32_t file_sum;		/* CRC-32C of the file, at the start or the last reload */
	struct settings_source *sources;	/* one per key in defaults.c; owns the texts of control and data_dir */
};

/*
 * Reads `path`. Returns 0 and fills *settings; or -1 after writing every error found, one a line as
 * "file:line: what is wrong (remedy)", to `errors` (then *settings needs no freeing). Also looks up the users and groups
 * of access rules, and checks whether /run/logbroker can be written, which decides the default of `control`. The
 * host's limits decide `workers = auto` and the defaults of both `buffer_bytes`.
 */
int settings_read(const char *path, struct settings *settings, FILE *errors);

/*
 * The same, but unless `warnings` is NULL, two errors only get a line there: an unknown user or group, which matches no one, and
 * an ambiguous retention limit, which is off.
 */
int settings_read_at_start(const char *path, struct settings *settings, FILE *errors, FILE *warnings);

/* Sets memory_limit, and each buffer_bytes that the file leaves out, so that this many workers and the gateway share it. */
void settings_fit_buffers(struct settings *settings, int32_t workers);

/* Returns how many threads for the disk the host's limits leave to each worker. The worker keeps it within its own bounds. */
uint32_t settings_count_threads(const struct settings *settings);

/* True if memory_limit is the machine's memory, not a cgroup's limit. */
bool settings_is_machine_small(const struct settings *settings);

/* Names the source of memory_limit for a message. */
const char *settings_name_memory(const struct settings *settings);

/* True if this errno of settings_read needs a change by a person, false if a retry may succeed. */
bool settings_is_mistake(int error);

/*
 * What depends on the disk: refuses fewer partitions of a topic than data_dir holds ("<topic>-<partition>"
 * directories with a segment in them), one line an error as above. Reads the directory, changes nothing. A data_dir
 * that is not there is no error. Directories that look like a partition of a topic nobody names are written to
 * `warnings`, one line a topic. So is a topic that may be on another disk than the others of its worker.
 */
int settings_check_data(const struct settings *settings, const char *path, FILE *errors, FILE *warnings);

/* The same for a reload, with the settings in force. It enters no link or mount, because its disk may hang. */
int settings_recheck_data(const struct settings *settings, const struct settings *running, const char *path, FILE *errors,
    FILE *warnings);

/*
 * Refuses a record_format that would close a partition, with one line for each topic. A reload passes the settings in force as
 * `running`, others NULL. It then reads only the topics that change, and enters no link or mount.
 */
int settings_check_formats(const struct settings *settings, const struct settings *running, const char *path, FILE *errors);

/* Returns -1 and adds to settings->warnings if a start would lack descriptors, or the parent of data_dir or of a Unix socket. */
int settings_check_start(struct settings *settings, const char *path);

/* Adds a line to settings->warnings for each topic that holds much more than a retention limit keeps. Waits for the disks. */
void settings_check_retention(struct settings *settings, const char *path);

/* True if the entry `name` of data_dir is a symbolic link or on another file system. Does not wait for that file system. */
bool settings_is_link_or_mount(const struct settings *settings, const char *name);

/* Writes one line for each valid combination of values that is unlikely to be intended. Does not touch the disk. */
void settings_warn(const struct settings *settings, const char *path, FILE *warnings);

/* Returns the first topic for which the file does not set allow_write, or NULL. */
const char *settings_find_open_topic(const struct settings *settings);

/* The effective configuration as a broker.ini that reads back to the same, with where each value came from
 * ("; default", "; broker.ini:17") behind it. */
int settings_print(const char *path, FILE *to, FILE *errors);

void settings_free(struct settings *settings);

#endif
