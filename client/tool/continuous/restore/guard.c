/* See guard.h. It looks at every destination, because a mistyped or changed name would look like a first start. */
#include "client/tool/continuous/restore/guard.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "client/tool/continuous/restore/points.h"
#include "client/tool/continuous/rclone.h"
#include "common/array.h"
#include "common/topics.h"
#include "worker/storage/file.h"
#include "worker/storage/segment.h"

enum { UNFINISHED = -1, SINGLE_COPY = -2 };

/*
 * The ways in which a crypt remote can store names. "off" is the last, because it shows the stored names. rclone 1.73 ignores a
 * flag that has its default value, so those values have a capital letter.
 */
static const struct naming {
	const char *encryption, *encoding;
	const char *settings;	/* for rclone.conf */
} namings[] = {
	{ "Standard", "Base32", "filename_encryption = standard, filename_encoding = base32" },
	{ "Standard", "base64", "filename_encryption = standard, filename_encoding = base64" },
	{ "Standard", "base32768", "filename_encryption = standard, filename_encoding = base32768" },
	{ "obfuscate", "Base32", "filename_encryption = obfuscate" },
	{ "off", "Base32", "filename_encryption = off" },
};

struct found {
	char name[NAME_MAX + 1];
	int64_t time_ms;	/* of its newest point, UNFINISHED or SINGLE_COPY */
};

struct search {
	struct remote root;
	struct found *backups;
	size_t count, capacity;
	size_t names, encrypted_names;	/* of the directories that the last search has seen in the root */
	bool has_scrambled_folder;	/* in the last search */
};

/* ---- the data directory ---- */

static int
note_segment(int fd, const char *name, void *has_log)
{
	(void)fd;
	*(bool *)has_log |= segment_is_name(name);
	return 0;
}

static int
note_log(int at_fd, const char *name, void *has_log)
{
	int fd;

	if (*(bool *)has_log || topics_parse_directory(name) == -1)
		return 0;
	fd = openat(at_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd == -1)
		return errno == ENOTDIR ? 0 : -1;
	return file_close(fd, folder_visit(fd, note_segment, has_log));
}

static int
look_for_log(const char *data_dir, bool *has_log)
{
	if (folder_visit_path(AT_FDCWD, data_dir, note_log, has_log) == 0)
		return TOOL_DONE;
	tool_say("cannot look for logs in %s: %s", data_dir, tool_explain(errno));
	return TOOL_INTERNAL;
}

/* ---- the destinations ---- */

static int
add_backup(struct search *s, const char *name, int64_t time_ms)
{
	struct found *found;

	if (array_reserve(&s->backups, &s->capacity, s->count + 1, sizeof(*found)) == -1) {
		tool_say("out of memory");
		return TOOL_INTERNAL;
	}
	found = &s->backups[s->count++];
	found->time_ms = time_ms;
	snprintf(found->name, sizeof(found->name), "%s", name);
	tool_mask_controls(found->name);
	return TOOL_DONE;
}

/* obfuscate puts a number before a name. It replaces digits with digits and letters with letters, and keeps the punctuation. */
static bool
is_scrambled_folder(const char *name)
{
	return fnmatch("+([0-9]).+([0-9])-+([0-9])[A-Za-z]+([0-9]).[0-9][0-9][0-9][A-Za-z]-????????", name, FNM_EXTMATCH) == 0;
}

/* The name "" is the root itself. */
static int
inspect_directory(struct search *s, const char *name)
{
	const struct remote_path path = remote_join_path(&s->root, name, "");
	struct remote remote = s->root;
	struct labels folders = { 0 };
	/* Another setting also shows the directories of other users. They may be forbidden, or get a name that leads nowhere. */
	bool may_be_foreign = remote.flags != NULL && *name != '\0';
	int64_t time_ms = SINGLE_COPY;
	int result;

	remote.name = path.text;
	remote.rclone = s->root.rclone == NULL ? NULL : path.text;
	result = may_be_foreign ? remote_list(&remote, NULL, &folders) : remote_list_known(&remote, NULL, &folders);
	if (result == TOOL_REFUSED && may_be_foreign)
		return TOOL_DONE;
	s->has_scrambled_folder |= is_scrambled_folder(folders.other.text);
	if (result == TOOL_DONE && folders.count > 0)
		result = points_find_newest(&remote, &folders, &time_ms);
	if (result == TOOL_DONE && (folders.count > 0 || remote_is_single_copy(&remote)))
		result = add_backup(s, *name == '\0' ? "." : name, time_ms);
	free(folders.items);
	return result;
}

/* crypt writes blocks of 128 bits, with `bits` in each character. */
static bool
has_whole_blocks(const char *name, const char *alphabet, size_t bits)
{
	size_t length = strspn(name, alphabet), blocks = length * bits / 128;

	return name[length] == '\0' && length == howmany(blocks * 128, bits);
}

/* base32768 has no character of ASCII, and needs nine for a block. */
static bool
is_base32768(const char *name)
{
	size_t characters = 0;

	for (const unsigned char *p = (const unsigned char *)name; *p != '\0'; p++) {
		if (*p < 0x80)
			return false;
		if (*p >= 0xc0)
			characters++;
	}
	return characters == howmany(characters * 15 / 128 * 128, 15);
}

static bool
looks_encrypted(const char *name)
{
	return has_whole_blocks(name, "0123456789abcdefghijklmnopqrstuv", 5) || is_base32768(name) ||
	    has_whole_blocks(name, "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_", 6);
}

static int
inspect_subdirectory(const char *name, void *context)
{
	struct search *s = context;

	s->names++;
	if (looks_encrypted(name))
		s->encrypted_names++;
	return inspect_directory(s, name);
}

/* The first listing proves that the root exists. */
static int
search_root(struct search *s)
{
	int result;

	s->names = s->encrypted_names = 0;
	s->has_scrambled_folder = false;
	result = remote_visit_directories(&s->root, inspect_subdirectory, s);
	return result == TOOL_DONE ? inspect_directory(s, "") : result;
}

/* The flags make rclone act as if the remote had this naming. */
static int
search_with_naming(struct search *s, const struct naming *naming)
{
	char encryption[64], encoding[64];
	const char *const flags[REMOTE_FLAGS] = { encryption, encoding, "--crypt-directory-name-encryption=true" };
	struct tool_reason ignored = {};
	int result;

	snprintf(encryption, sizeof(encryption), "--crypt-filename-encryption=%s", naming->encryption);
	snprintf(encoding, sizeof(encoding), "--crypt-filename-encoding=%s", naming->encoding);
	s->root.flags = flags;
	s->root.reason = &ignored;
	result = search_root(s);
	s->root.reason = nullptr;
	s->root.flags = NULL;
	/* The naming changes the root's path too. That path may be missing or forbidden, although the server works. */
	if (s->names == 0 && (result == TOOL_USAGE || result == TOOL_REFUSED))
		return inspect_directory(s, "");
	if (result != TOOL_DONE)
		tool_say("cannot list %s with %s: %s", s->root.name, naming->settings, rclone_explain());
	else if (s->count > 0)
		tool_say("rclone hides a backup in %s; to restore it, first give the crypt remote the settings that wrote it: %s, "
		    "and no directory_name_encryption", s->root.name, naming->settings);
	return result;
}

/* A crypt remote silently leaves out the names that do not fit its settings. */
static int
search_hidden_names(struct search *s)
{
	size_t shown = s->names;
	int result = TOOL_DONE;

	for (size_t i = 0; result == TOOL_DONE && s->count == 0 && i < sizeof(namings) / sizeof(namings[0]); i++)
		result = search_with_naming(s, &namings[i]);
	if (result != TOOL_DONE || s->count > 0 || (s->encrypted_names <= shown && !s->has_scrambled_folder))
		return result;
	tool_say("rclone cannot decrypt some names in %s; check the password of the crypt remote", s->root.name);
	return TOOL_USAGE;
}

static int
compare_newest_first(const void *a, const void *b)
{
	const struct found *x = a, *y = b;

	if (x->time_ms != y->time_ms)
		return x->time_ms > y->time_ms ? -1 : 1;
	return strcmp(x->name, y->name);
}

static int
report_backups(struct search *s, const char *data_dir)
{
	const struct found *newest = s->backups;

	qsort(s->backups, s->count, sizeof(*newest), compare_newest_first);
	for (const struct found *b = newest; b < newest + s->count; b++) {
		const char *condition = b->time_ms == UNFINISHED ? "unfinished" : "single";

		printf("%s  %s\n", b->name, b->time_ms >= 0 ? label_format_time(b->time_ms).text : condition);
	}
	fflush(stdout);
	tool_say("%s has no log, but %s has a backup; an empty broker would give out its offsets again", data_dir, s->root.name);
	if (newest->time_ms >= 0)
		tool_say("restore '%s', which has the newest point, of %s",
		    strcmp(newest->name, ".") == 0 ? s->root.name : newest->name, label_format_time(newest->time_ms).text);
	else
		tool_say("no backup there has a usable point; if it is encrypted, name the crypt remote. Otherwise restore what "
		    "it has, or move it away to begin anew");
	return TOOL_RANGE;
}

int
guard_check(const char *root, const char *data_dir)
{
	struct search s = { 0 };
	bool has_log = false;
	int result = look_for_log(data_dir, &has_log);

	if (result != TOOL_DONE || has_log)
		return result;
	result = remote_init(&s.root, root);
	s.root.retries = true;
	if (result == TOOL_DONE)
		result = search_root(&s);
	if (result == TOOL_DONE && s.count == 0 && s.root.rclone != NULL)
		result = search_hidden_names(&s);
	if (result != TOOL_DONE)
		tool_say("%s has no log, and it is unknown whether %s has a backup; do not start the broker yet", data_dir, root);
	else if (s.count > 0)
		result = report_backups(&s, data_dir);
	free(s.backups);
	return result;
}
