/* See shares.h. */
#include "client/tool/positions/shares.h"

#include <sys/param.h>
#include <sys/stat.h>

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "common/durable.h"
#include "common/number.h"
#include "common/signature.h"

enum {
	TEXT_BYTES = 4096,
	READINGS_MAX = 10,
	SAVE_BYTES = 64,	/* A save lies within one sector, so a power cut leaves it whole. */
};

struct file {
	char path[PATH_MAX + 16];
	char text[TEXT_BYTES + 1];
	char *next;	/* the text after the last word that was taken */
};

bool
shares_is_directory(const char *path)
{
	struct stat status;

	return stat(path, &status) == 0 && S_ISDIR(status.st_mode);
}

/* A save overwrites the file in place and can overlap a read, so this reads until two readings agree. Returns 0, or an errno. */
static int
read_file(struct file *file)
{
	int fd = open(file->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK), error = 0;

	if (fd < 0)
		return errno;
	for (int i = 0; i < READINGS_MAX && error == 0; i++) {
		char text[sizeof(file->text)] = "";

		if (pread(fd, text, TEXT_BYTES, 0) < 0)
			error = errno;
		else if (i > 0 && memcmp(text, file->text, sizeof(text)) == 0)
			break;
		memcpy(file->text, text, sizeof(text));
	}
	close(fd);
	file->next = file->text + signature_bom_bytes(file->text, TEXT_BYTES);
	return error == 0 && signature_wide_encoding(file->text, TEXT_BYTES) != NULL ? EILSEQ : error;
}

static int
report_error(const struct file *file, int error)
{
	tool_say("%s: %s", file->path, error == EILSEQ ? "the file is in UTF-16 or UTF-32; save it as UTF-8" :
	    error == ENOENT ? "the file is missing; give the directory of a consumer that has run" : tool_explain(error));
	return error == EIO ? TOOL_INTERNAL : TOOL_USAGE;
}

/* Returns "" at the end. */
static const char *
take_word(struct file *file)
{
	const char *word = strtok_r(file->next, " \t\r\n", &file->next);

	return word != NULL ? word : "";
}

static int
read_topic(struct checkpoint *checkpoint, int32_t *count)
{
	struct file file = { .next = file.text };
	const char *name;
	int error;

	snprintf(file.path, sizeof(file.path), "%s/topic", checkpoint->path);
	error = read_file(&file);
	if (error != 0)
		return report_error(&file, error);
	name = take_word(&file);
	*count = (int32_t)number_parse(take_word(&file), CHECKPOINT_PARTITION_MAX + 1);
	if (!lb_topic_name_valid(name) || *count < 0) {
		tool_say("%s is damaged; write the topic's name and the number of partition files into it", file.path);
		return TOOL_USAGE;
	}
	snprintf(checkpoint->topic, sizeof(checkpoint->topic), "%s", name);
	return TOOL_DONE;
}

/* A partition without a file gets no position. */
static int
read_place(struct checkpoint *checkpoint, int32_t partition)
{
	struct file file = { .next = file.text };
	struct place place = { .partition = partition };
	const char *word;
	int error;

	snprintf(file.path, sizeof(file.path), "%s/%d", checkpoint->path, partition);
	error = read_file(&file);
	if (error != 0)
		return error == ENOENT ? TOOL_DONE : report_error(&file, error);
	word = take_word(&file);
	if ((*word == '@' && number_parse(word + 1, INT64_MAX) < 0) || position_parse_offset(&place, word, 0) != NULL) {
		tool_say("%s has no offset; restore it, or write the next offset into it", file.path);
		return TOOL_USAGE;
	}
	checkpoint->http.places[checkpoint->http.count++] = place;
	return checkpoint_set_place(checkpoint, &place) == 0 ? TOOL_DONE : TOOL_INTERNAL;
}

int
shares_read(struct checkpoint *checkpoint, const char *path)
{
	int32_t count = 0;
	int result;

	*checkpoint = (struct checkpoint){ .path = path, .fd = -1, .is_directory = true };
	result = read_topic(checkpoint, &count);
	if (result != TOOL_DONE)
		return result;
	checkpoint->http.places = calloc((size_t)count + 1, sizeof(struct place));
	if (checkpoint->http.places == NULL) {
		tool_say("out of memory");
		return TOOL_INTERNAL;
	}
	for (int32_t partition = 0; partition < count && result == TOOL_DONE; partition++)
		result = read_place(checkpoint, partition);
	return result;
}

static char *
format_save(const struct place *place, char line[SAVE_BYTES + 1])
{
	char text[POSITION_PLACE_BYTES];

	position_format_place(place, text);
	snprintf(line, SAVE_BYTES + 1, "%-*.*s\n", SAVE_BYTES - 1, SAVE_BYTES - 1, text + strcspn(text, ":") + 1);
	return line;
}

int
shares_write(int fd, const struct place *place)
{
	char line[SAVE_BYTES + 1];

	format_save(place, line);
	errno = ENOSPC;		/* for a short write */
	return pwrite(fd, line, SAVE_BYTES, 0) == SAVE_BYTES && ftruncate(fd, SAVE_BYTES) == 0 ? durable_fsync(fd) : -1;
}

/* Puts a new file in place, with the owner and mode of `model`. Returns 0, or -1 with errno. */
static int
create_file(int folder, const char *name, const struct stat *model, const char *text)
{
	static const char aside[] = "seek.new";
	int fd;
	bool good;

	unlinkat(folder, aside, 0);
	fd = openat(folder, aside, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0)
		return -1;
	/* Only root can give a file away. A user who shares the directory keeps its group and mode. */
	good = (fchown(fd, model->st_uid, model->st_gid) == 0 || fchown(fd, (uid_t)-1, model->st_gid) == 0 ||
	    geteuid() == model->st_uid) && fchmod(fd, model->st_mode & ACCESSPERMS) == 0;
	good = good && dprintf(fd, "%s", text) > 0 && durable_fsync(fd) == 0;
	if (close(fd) != 0 || !good || renameat(folder, aside, folder, name) != 0)
		return -1;
	return 0;
}

static int
create_place(int folder, const struct stat *model, const struct place *place)
{
	char name[16], line[SAVE_BYTES + 1];

	snprintf(name, sizeof(name), "%d", (int)place->partition);
	return create_file(folder, name, model, format_save(place, line));
}

/* The files are flushed before "topic" counts them. Returns 0, or -1 with errno. */
static int
create_files(int folder, const char *topic, int32_t known, const struct place *places, int count)
{
	char line[LB_TOPIC_NAME_MAX + 16];
	struct stat model;

	if (fstatat(folder, "topic", &model, 0) != 0)
		return -1;
	for (const struct place *place = places; place < places + count; place++) {
		for (; known < place->partition; known++)
			if (create_place(folder, &model, &(struct place){ .partition = known }) != 0)
				return -1;
		if (create_place(folder, &model, place) != 0)
			return -1;
		known = MAX(known, place->partition + 1);
	}
	snprintf(line, sizeof(line), "%s %d\n", topic, (int)known);
	if (durable_fsync(folder) != 0 || create_file(folder, "topic", &model, line) != 0)
		return -1;
	return durable_fsync(folder);
}

int
shares_add(const struct checkpoint *checkpoint, const struct place *places, int count)
{
	struct checkpoint now = { .path = checkpoint->path };
	int32_t known = 0;
	int folder, result = read_topic(&now, &known);

	if (result != TOOL_DONE)
		return result;
	folder = open(checkpoint->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	for (int i = 0; i < count && folder >= 0 && result == TOOL_DONE; i++) {
		char name[16];

		snprintf(name, sizeof(name), "%d", (int)places[i].partition);
		if (places[i].partition < known && faccessat(folder, name, F_OK, 0) == 0) {
			tool_say("%s/%s: a consumer has just added this file; stop it, and run this command again", now.path, name);
			result = TOOL_BUSY;
		}
	}
	if (result == TOOL_DONE && (folder < 0 || create_files(folder, now.topic, known, places, count) != 0)) {
		tool_say("%s: cannot add a partition: %s; run this command again to finish", now.path, tool_explain(errno));
		result = TOOL_PARTLY;
	}
	if (folder >= 0)
		close(folder);
	return result;
}
