/* See remote.h. */
#include "client/tool/continuous/remote.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "client/tool/backup/catalog.h"
#include "client/tool/continuous/rclone.h"
#include "client/tool/continuous/trouble.h"
#include "common/array.h"
#include "common/durable.h"
#include "common/number.h"
#include "worker/storage/file.h"

enum { NAME_BYTES_MAX = PATH_MAX - 512, COPY_BYTES = 32 * 1024, TRIES = 3 };

struct remote_path
remote_join_path(const struct remote *remote, const char *directory, const char *file)
{
	const char *top = remote->rclone != NULL ? remote->rclone : remote->name;
	bool has_separator = *top == '\0' || strchr(remote->rclone != NULL ? ":/" : "/", top[strlen(top) - 1]) != NULL;
	struct remote_path path;

	snprintf(path.text, sizeof(path.text), "%s%s%s%s%s", top, has_separator || *directory == '\0' ? "" : "/", directory,
	    *file == '\0' ? "" : "/", file);
	return path;
}

/* Without "./", rclone would take a relative path with a colon for a remote. */
struct remote_path
remote_join_local_path(const struct folder *folder, const char *file)
{
	struct remote_path path;

	snprintf(path.text, sizeof(path.text), "%s%.*s/%s", folder->path[0] == '/' ? "" : "./", NAME_BYTES_MAX, folder->path, file);
	return path;
}

/* Reports rclone's failure, if it is one. */
static int
report_outcome(const struct remote *remote, enum rclone_outcome outcome, const char *action, const char *path)
{
	if (outcome == RCLONE_DONE)
		return TOOL_DONE;
	tool_add_reason(remote->reason, "cannot %s %s: %s", action, path, rclone_explain());
	if (strstr(rclone_explain(), "didn't find section") != NULL)
		tool_add_reason(remote->reason,
		    "check the name of the remote, and that RCLONE_CONFIG names the file that defines it");
	return outcome == RCLONE_REFUSED ? TOOL_REFUSED : TOOL_UNREACHABLE;
}

bool
remote_has_host(const char *name)
{
	return name[strcspn(name, ":/")] == ':';
}

bool
remote_is_single_copy(const struct remote *remote)
{
	return remote->rclone == NULL && access(remote_join_path(remote, CATALOG_NAME, "").text, F_OK) == 0;
}

int
remote_init(struct remote *remote, const char *name)
{
	bool uses_rclone = strncmp(name, REMOTE_RCLONE_PREFIX, strlen(REMOTE_RCLONE_PREFIX)) == 0;
	enum rclone_outcome outcome;

	*remote = (struct remote){ .name = name, .rclone = uses_rclone ? name + strlen(REMOTE_RCLONE_PREFIX) : NULL };
	if (*name == '\0' || strlen(name) > NAME_BYTES_MAX) {
		tool_say("DEST is empty or too long; name a directory, or rclone:REMOTE:PATH");
		return TOOL_USAGE;
	}
	if (uses_rclone ? !remote_has_host(remote->rclone) : remote_has_host(name)) {
		tool_say("%s: for a bucket or another machine, define a remote with rclone config, and write rclone:REMOTE:PATH; "
		    "see logbroker-backup(7). For a local directory of that name, begin with ./", name);
		return TOOL_USAGE;
	}
	outcome = uses_rclone ? rclone_run((const char *[]){ "version", NULL }, NULL, NULL) : RCLONE_DONE;
	if (outcome == RCLONE_DONE)
		return TOOL_DONE;
	tool_say("%s; %s needs rclone 1.60 or later in PATH, so install the package rclone, or correct its settings",
	    rclone_explain(), name);
	return outcome == RCLONE_NOT_RUN ? TOOL_INTERNAL : TOOL_USAGE;
}

struct remote
remote_borrow(const struct remote *remote, struct tool_reason *reason)
{
	struct remote copy = *remote;

	copy.reason = reason;
	return copy;
}

/* ---- listing ---- */

struct scanning {
	const struct label *folder;	/* NULL: the folders are wanted */
	const char *group;		/* the subdirectory of the folder that is being read, or NULL */
	struct labels *labels;
	bool is_absent;			/* rclone has not found the directory */
};

/* A disk's, and a file server's. */
static bool
is_system_name(const char *name)
{
	return folder_is_mount_name(name) || strcmp(name, ".snapshot") == 0;
}

static void
note_other(struct labels *labels, const char *name)
{
	if (is_system_name(name))
		return;
	snprintf(labels->other.text, sizeof(labels->other.text), "%s", name);
	tool_mask_controls(labels->other.text);
}

/* Returns 0, or -1 with errno, as the next functions do. */
static int
add_entry(const struct scanning *s, const char *name, int64_t bytes)
{
	struct labels *labels = s->labels;
	struct label label;
	bool is_wanted = label_parse(name, &label) && (label.kind == LABEL_FOLDER) == (s->folder == NULL);

	if (is_wanted && s->folder != NULL)
		is_wanted = s->group != NULL && number_parse(s->group, INT64_MAX) == label.number / LABEL_GROUP_PIECES;
	if (!is_wanted) {
		note_other(labels, name);
		return 0;
	}
	if (array_reserve(&labels->items, &labels->capacity, labels->count + 1, sizeof(label)) == -1)
		return -1;
	label.bytes = bytes;
	labels->items[labels->count++] = label;
	return 0;
}

static int
add_file(int fd, const char *name, void *context)
{
	struct scanning s = *(struct scanning *)context;
	struct stat st;

	if (s.folder != NULL && s.group == NULL && number_parse(name, INT64_MAX) != -1) {
		s.group = name;
		return folder_visit_path(fd, name, add_file, &s);
	}
	if (fstatat(fd, name, &st, AT_SYMLINK_NOFOLLOW) == -1)
		return errno == ENOENT ? 0 : -1;
	return add_entry(&s, name, st.st_size);
}

/* A line is SIZE;NAME or SIZE;GROUP/NAME. A directory's name ends with a slash. */
static int
add_line(struct scanning s, char *line)
{
	char *rest;
	int64_t bytes = strtoll(line, &rest, 10);
	const char *first = strtok_r(rest, ";/\n", &rest), *second = first == NULL ? NULL : strtok_r(NULL, "\n", &rest);

	if (second != NULL)
		s.group = first;
	return first == NULL ? 0 : add_entry(&s, second == NULL ? first : second, bytes);
}

/* A proxy answers "not found" while its store restarts, so that answer is retried too. */
static enum rclone_outcome
run_listing(const struct remote *remote, const char *format, const char *scope, const char *path, FILE *output)
{
	const char *arguments[] = { [REMOTE_FLAGS] = "lsf", format, scope, "--", path, NULL };
	size_t first = remote->flags != NULL ? 0 : REMOTE_FLAGS;

	for (size_t i = first; i < REMOTE_FLAGS; i++)
		arguments[i] = remote->flags[i];
	for (int i = 1;; i++) {
		enum rclone_outcome outcome = rclone_run(&arguments[first], NULL, output);

		if (outcome == RCLONE_DONE || !remote->retries || i == TRIES || ftruncate(fileno(output), 0) == -1)
			return outcome;
		trouble_pause(i);
	}
}

/* Reports its errors and returns an enum tool_exit. */
static int
list_with_rclone(const struct remote *remote, const char *path, struct scanning *s)
{
	const char *depth = s->folder != NULL && s->group == NULL ? "--recursive" : "--max-depth=1";
	FILE *output = rclone_open_buffer();
	enum rclone_outcome outcome = RCLONE_NOT_RUN;
	char line[PATH_MAX];
	int done = 0;

	if (output != NULL) {
		outcome = run_listing(remote, "--format=sp", depth, path, output);
		while (outcome == RCLONE_DONE && done == 0 && fgets(line, sizeof(line), output) != NULL)
			done = add_line(*s, line);
		fclose(output);
	}
	s->is_absent = outcome == RCLONE_ABSENT;
	if (done == 0)
		return s->is_absent ? TOOL_DONE : report_outcome(remote, outcome, "list", path);
	tool_add_reason(remote->reason, "out of memory");
	return TOOL_INTERNAL;
}

/* A store that allows two objects with one name, such as Google Drive, lists a repeated upload twice. */
static void
sort_labels(struct labels *labels)
{
	size_t kept = 1;

	if (labels->count == 0)
		return;
	qsort(labels->items, labels->count, sizeof(*labels->items), label_compare);
	for (size_t i = 1; i < labels->count; i++)
		if (label_compare(&labels->items[i], &labels->items[kept - 1]) != 0)
			labels->items[kept++] = labels->items[i];
	labels->count = kept;
}

static int
add_listing(const struct remote *remote, const char *directory, struct scanning *s)
{
	const struct remote_path path = remote_join_path(remote, directory, "");

	if (remote->rclone != NULL)
		return list_with_rclone(remote, path.text, s);
	if (folder_visit_path(AT_FDCWD, path.text, add_file, s) == 0)
		return TOOL_DONE;
	tool_add_reason(remote->reason, "cannot list %s: %s", path.text, tool_explain(errno));
	return TOOL_UNREACHABLE;
}

static int
replace_listing(const struct remote *remote, struct scanning *s)
{
	int result;

	s->labels->count = 0;
	s->labels->other.text[0] = '\0';
	result = add_listing(remote, s->folder == NULL ? "" : label_format(s->folder).text, s);
	sort_labels(s->labels);
	return result;
}

int
remote_list(const struct remote *remote, const struct label *folder, struct labels *labels)
{
	return replace_listing(remote, &(struct scanning){ .folder = folder, .labels = labels });
}

static int
report_not_found(const struct remote *remote, const char *directory)
{
	tool_add_reason(remote->reason,
	    "cannot list %s: rclone has seen this directory, but now does not find it; check the server, and try again",
	    remote_join_path(remote, directory, "").text);
	return TOOL_UNREACHABLE;
}

/* Succeeds if a listing of the destination lacks the folder. */
static int
confirm_deletion(const struct remote *remote, const struct label *folder)
{
	struct labels folders = { 0 };
	struct scanning s = { .labels = &folders };
	int result = replace_listing(remote, &s);

	if (s.is_absent || label_find(&folders, folder) != NULL)
		result = report_not_found(remote, label_format(folder).text);
	free(folders.items);
	return result;
}

int
remote_list_known(const struct remote *remote, const struct label *folder, struct labels *labels)
{
	struct scanning s = { .folder = folder, .labels = labels };
	int result = replace_listing(remote, &s);

	if (!s.is_absent)
		return result;
	return folder == NULL ? report_not_found(remote, "") : confirm_deletion(remote, folder);
}

int
remote_list_groups(const struct remote *remote, const struct label *folder, int64_t first, int64_t last, struct labels *labels)
{
	int result = TOOL_DONE;

	labels->count = 0;
	for (int64_t i = first / LABEL_GROUP_PIECES; result == TOOL_DONE && i <= last / LABEL_GROUP_PIECES; i++) {
		const struct label_text group = label_format_group(folder, &(struct label){ .number = i * LABEL_GROUP_PIECES });
		struct scanning s = { .folder = folder, .group = strchr(group.text, '/') + 1, .labels = labels };

		result = add_listing(remote, group.text, &s);
	}
	sort_labels(labels);
	return result;
}

struct printing {
	FILE *output;
	char failed[NAME_MAX + 1];
};

/* A link that leads nowhere is a failure, because its disk may have a backup. */
static int
print_directory(int fd, const char *name, void *context)
{
	struct printing *p = context;
	struct stat st;

	if (fstatat(fd, name, &st, 0) == 0)
		return S_ISDIR(st.st_mode) && fprintf(p->output, "%s/\n", name) < 0 ? -1 : 0;
	snprintf(p->failed, sizeof(p->failed), "%s", name);
	return -1;
}

/* Prints a line for each, as rclone does. */
static int
print_directories(const struct remote *remote, FILE *output)
{
	struct printing p = { .output = output };
	enum rclone_outcome outcome;
	int fd;

	if (remote->rclone != NULL) {
		outcome = run_listing(remote, "--format=p", "--dirs-only", remote->rclone, output);
		if (outcome != RCLONE_ABSENT)
			return report_outcome(remote, outcome, "list", remote->rclone);
	} else if ((fd = open(remote->name, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) != -1 || errno != ENOENT) {
		if (fd != -1 && file_close(fd, folder_visit(fd, print_directory, &p)) == 0 && fseek(output, 0, SEEK_SET) == 0)
			return TOOL_DONE;
		tool_add_reason(remote->reason, "cannot list %s: %s", remote_join_path(remote, p.failed, "").text,
		    tool_explain(errno));
		return TOOL_UNREACHABLE;
	}
	tool_add_reason(remote->reason, "%s does not exist; check its spelling, mount its disk, or create it", remote->name);
	return TOOL_USAGE;
}

int
remote_visit_directories(const struct remote *remote, int (*visit)(const char *name, void *context), void *context)
{
	FILE *output = rclone_open_buffer();
	char line[PATH_MAX];
	struct label label;
	int result;

	if (output == NULL)
		return report_outcome(remote, RCLONE_NOT_RUN, "list", remote->name);
	result = print_directories(remote, output);
	while (result == TOOL_DONE && fgets(line, sizeof(line), output) != NULL) {
		line[strcspn(line, "/")] = '\0';
		if (!is_system_name(line) && !label_parse(line, &label))
			result = visit(line, context);
	}
	fclose(output);
	return result;
}

/* ---- storing ---- */

/* Replaces `folder` with its subdirectory, or opens a path if it is closed. */
static int
enter_directory(struct folder *folder, const char *name, bool create)
{
	struct folder parent = *folder;
	int flags = create ? O_CREAT : 0;
	int result = parent.fd == -1 ? folder_open_path(folder, name, flags, parent.reason) :
	    folder_open(folder, &parent, name, flags);

	folder_close(&parent);
	return result == TOOL_DONE && create ? folder_flush(folder, "..") : result;
}

/* Returns 0, or -1 with errno. */
static int
copy_file(int from, const struct folder *to, const char *name)
{
	int fd = folder_create_file(to, name);
	uint8_t buffer[COPY_BYTES];
	ssize_t n;

	if (fd == -1)
		return -1;
	for (int64_t position = 0; (n = segment_read(from, buffer, sizeof(buffer), position)) != 0; position += n)
		if (n == -1 || folder_write_gently(fd, buffer, (size_t)n, position) == -1)
			return file_close(fd, -1);
	return file_close(fd, durable_fsync(fd));
}

static int
store_file(const struct folder *from, const char *name, const struct folder *to)
{
	int fd = segment_open_regular(from->fd, name, O_RDONLY), result;
	char temporary[NAME_MAX];

	if (fd == -1)
		return folder_fail(from, "read", name);
	snprintf(temporary, sizeof(temporary), "%s.partial", name);
	if (copy_file(fd, to, temporary) == 0 && renameat(to->fd, temporary, to->fd, name) == 0)
		return file_close(fd, folder_flush(to, "."));
	result = folder_fail(to, "write", name);
	unlinkat(to->fd, temporary, 0);
	return file_close(fd, result);
}

/* Only its first piece creates a directory. So nothing is written to the mount point of a missing disk. */
static int
put_in_directory(const struct remote *remote, const struct label *folder, const struct label *piece, const struct folder *from)
{
	const struct label_text group = label_format_group(folder, piece);
	struct folder to = { .fd = -1, .reason = remote->reason };
	bool is_first = piece->number == 1;
	int result = enter_directory(&to, remote->name, is_first && folder->number == 1);

	if (result == TOOL_DONE)
		result = enter_directory(&to, label_format(folder).text, is_first);
	if (result == TOOL_DONE)
		result = enter_directory(&to, strchr(group.text, '/') + 1, is_first || piece->number % LABEL_GROUP_PIECES == 0);
	if (result == TOOL_DONE)
		result = store_file(from, label_format(piece).text, &to);
	else
		tool_add_reason(remote->reason, "check that the disk of %s is mounted and writable", remote->name);
	folder_close(&to);
	return result == TOOL_DONE ? result : TOOL_UNREACHABLE;
}

static bool
is_stored(const struct remote *remote, const struct label *folder, const struct label *piece)
{
	struct labels pieces = { 0 };
	int result = remote_list_groups(remote, folder, piece->number, piece->number, &pieces);
	const struct label *stored = label_find(&pieces, piece);
	bool is_whole = result == TOOL_DONE && stored != NULL && stored->bytes == piece->bytes;

	free(pieces.items);
	return is_whole;
}

/* A bucket that forbids overwriting refuses the repetition of an upload whose answer was lost. */
int
remote_put(const struct remote *remote, const struct label *folder, const struct label *piece, const struct folder *from)
{
	const struct label_text name = label_format(piece);
	const struct remote_path file = remote_join_local_path(from, name.text);
	const struct remote_path to = remote_join_path(remote, label_format_group(folder, piece).text, name.text);
	const char *arguments[] = { "copyto", "--no-check-dest", "--", file.text, to.text, NULL };
	const struct folder source = folder_borrow(from, remote->reason);
	int result;

	if (remote->rclone == NULL)
		return put_in_directory(remote, folder, piece, &source);
	result = report_outcome(remote, rclone_run(arguments, NULL, NULL), "upload", to.text);
	if (result != TOOL_REFUSED || !is_stored(remote, folder, piece))
		return result;
	tool_add_reason(remote->reason, "an earlier attempt has stored that piece, so the backup continues");
	return TOOL_DONE;
}

/* ---- deleting ---- */

/* The state forgets the folder, so a power cut must not bring it back. */
static int
delete_in_directory(const struct remote *remote, const char *name)
{
	struct folder top;
	int result = folder_open_path(&top, remote->name, 0, remote->reason);

	if (result == TOOL_DONE)
		result = folder_remove_tree(top.fd, name) == 0 ? folder_flush(&top, ".") : folder_fail(&top, "delete", name);
	folder_close(&top);
	return result;
}

/* rclone's purge would also destroy the old versions in a bucket. Only some stores have a directory left to remove. */
int
remote_delete(const struct remote *remote, const struct label *folder)
{
	const struct remote_path path = remote_join_path(remote, label_format(folder).text, "");
	enum rclone_outcome outcome;

	if (remote->rclone == NULL)
		return delete_in_directory(remote, label_format(folder).text);
	outcome = rclone_run((const char *[]){ "delete", "--rmdirs", "--", path.text, NULL }, NULL, NULL);
	if (outcome == RCLONE_ABSENT)
		return confirm_deletion(remote, folder);
	if (outcome != RCLONE_DONE)
		return report_outcome(remote, outcome, "delete", path.text);
	rclone_run((const char *[]){ "rmdir", "--", path.text, NULL }, NULL, NULL);
	return TOOL_DONE;
}
