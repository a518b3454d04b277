/* See download.h. */
#include "client/tool/continuous/download.h"

#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "client/tool/continuous/rclone.h"
#include "client/tool/continuous/trouble.h"
#include "common/clock.h"
#include "common/number.h"
#include "worker/storage/file.h"

#define PROBE_NAME "probe"
#define RAW_STEM "raw"
#define RAW_NAME RAW_STEM ".bin"	/* crypt's name for RAW_STEM */

enum { TRANSFERS_MIN = 4, TRANSFERS_FIRST = 8, TRANSFERS_MAX = 32 };
enum { TRIES = 3, PATIENCE_S = 600, REMINDER_S = 60, PAUSE_MAX_S = 10 };
enum { CRYPT_HEAD_BYTES = 32, CRYPT_BLOCK_BYTES = 65536, CRYPT_TAG_BYTES = 16 };

/* Pieces of one group. */
struct batch {
	const struct remote *remote;
	const struct label *folder, *pieces;
	size_t count;
	const struct folder *scratch;
};

static bool
has_bytes(const struct folder *scratch, const char *name, int64_t bytes)
{
	struct stat st;

	return fstatat(scratch->fd, name, &st, 0) == 0 && st.st_size >= bytes;
}

/* rclone's status 0 does not prove this. A piece that was listed during its upload may have grown. */
static bool
has_arrived(const struct batch *b, const struct label *piece)
{
	return has_bytes(b->scratch, label_format(piece).text, piece->bytes);
}

/* ---- a piece that rclone could not decrypt ---- */

static bool
is_encrypted(const struct folder *scratch)
{
	static const char magic[] = "RCLONE";
	char head[sizeof(magic)] = "";
	int fd = openat(scratch->fd, RAW_NAME, O_RDONLY | O_CLOEXEC);

	if (fd != -1)
		file_close(fd, (int)segment_read(fd, head, strlen(magic), 0));
	return strcmp(head, magic) == 0;
}

/* A torn file can have a size that crypt never writes. It is listed with 0 bytes. */
static int64_t
count_encrypted_bytes(int64_t bytes)
{
	return bytes <= 0 ? 0 : CRYPT_HEAD_BYTES + bytes + howmany(bytes, CRYPT_BLOCK_BYTES) * CRYPT_TAG_BYTES;
}

/*
 * Points the user's crypt remote at the scratch directory. Returns RCLONE_ABSENT where that does not work: through an alias or a
 * connection string, or with another suffix.
 */
static enum rclone_outcome
decrypt_locally(const struct batch *b, const struct label *piece)
{
	const struct remote_path to = remote_join_local_path(b->scratch, label_format(piece).text);
	const char *name = b->remote->rclone;
	int length = (int)strcspn(name, ":,");
	char from[PATH_MAX];

	if (length == 0 || name[length] != ':')
		return RCLONE_ABSENT;
	snprintf(from, sizeof(from), "%.*s:" RAW_STEM, length, name);
	return rclone_run((const char *[]){ "copyto", "--crypt-remote", remote_join_local_path(b->scratch, "").text,
		"--crypt-filename-encryption=off", "--", from, to.text, NULL }, NULL, NULL);
}

/* The link has just carried the stored bytes, so only a piece that now fails each time counts as garbled. */
static enum rclone_outcome
decrypt_remotely(const struct batch *b, const struct label *piece, const char *from)
{
	const struct remote_path to = remote_join_local_path(b->scratch, label_format(piece).text);
	enum rclone_outcome outcome = RCLONE_GARBLED;

	for (int i = 0; outcome == RCLONE_GARBLED && i < TRIES; i++)
		outcome = rclone_run((const char *[]){ "copyto", "--", from, to.text, NULL }, NULL, NULL);
	return outcome;
}

/*
 * rclone has the same messages for a damaged file and for a download that ends early. So this fetches the stored bytes, checks
 * their number, and decrypts them on this machine. Only RCLONE_GARBLED from here proves damage or another password.
 */
static enum rclone_outcome
fetch_undecrypted(const struct batch *b, const struct label *piece)
{
	const struct label_text name = label_format(piece);
	const struct remote_path from = remote_join_path(b->remote, label_format_group(b->folder, piece).text, name.text);
	const struct remote_path to = remote_join_local_path(b->scratch, RAW_NAME);
	const char *arguments[] = { "copyto", "--crypt-no-data-encryption", "--", from.text, to.text, NULL };
	int fd = b->scratch->fd;
	enum rclone_outcome outcome;

	unlinkat(fd, RAW_NAME, 0);
	unlinkat(fd, name.text, 0);
	outcome = rclone_run(arguments, NULL, NULL);
	if (outcome != RCLONE_DONE)
		return outcome == RCLONE_GARBLED ? RCLONE_FAILED : outcome;
	if (!is_encrypted(b->scratch))
		return renameat(fd, RAW_NAME, fd, name.text) == 0 && has_arrived(b, piece) ? RCLONE_DONE : RCLONE_FAILED;
	if (!has_bytes(b->scratch, RAW_NAME, count_encrypted_bytes(piece->bytes)))
		return RCLONE_FAILED;
	outcome = decrypt_locally(b, piece);
	return outcome == RCLONE_ABSENT ? decrypt_remotely(b, piece, from.text) : outcome;
}

/* ---- the restore ---- */

static size_t
count_missing(const struct batch *b)
{
	size_t missing = 0;

	for (size_t i = 0; i < b->count; i++)
		if (!has_arrived(b, &b->pieces[i]))
			missing++;
	return missing;
}

/* Returns the first piece that has not arrived, or else the last. */
static const struct label *
find_missing(const struct batch *b)
{
	const struct label *piece = b->pieces;

	while (piece < &b->pieces[b->count - 1] && has_arrived(b, piece))
		piece++;
	return piece;
}

static enum rclone_outcome
copy_missing(const struct batch *b, const char *from, int transfers)
{
	const struct remote_path to = remote_join_local_path(b->scratch, "");
	FILE *names = rclone_open_buffer();
	enum rclone_outcome outcome;
	char count[16];

	if (names == NULL)
		return RCLONE_NOT_RUN;
	for (size_t i = 0; i < b->count; i++)
		if (!has_arrived(b, &b->pieces[i]))
			fprintf(names, "%s\n", label_format(&b->pieces[i]).text);
	snprintf(count, sizeof(count), "%d", transfers);
	outcome = rclone_run((const char *[]){ "copy", "--transfers", count, "--files-from-raw=-", "--", from, to.text, NULL },
	    names, NULL);
	fclose(names);
	return outcome == RCLONE_GARBLED && count_missing(b) > 0 ? fetch_undecrypted(b, find_missing(b)) : outcome;
}

/* An SFTP server often allows ten logins, and each refused one costs rclone four seconds. So the number begins below that. */
static void
choose_transfers(struct download *d)
{
	const char *text = getenv("RCLONE_TRANSFERS");
	int wanted = text == NULL ? -1 : (int)number_parse(text, INT_MAX);

	d->transfers = wanted > 0 ? wanted : TRANSFERS_FIRST;
	d->ceiling = wanted > 0 ? wanted : TRANSFERS_MAX;
}

/* The attempts since the last one that brought a piece. */
struct stall {
	int failures;
	int64_t began_ns, reported_ns;
};

static const char *
explain_failure(enum rclone_outcome outcome)
{
	return outcome == RCLONE_DONE ? "rclone has reported no error, but a piece is missing or short" : rclone_explain();
}

/* Pauses before the next attempt. Returns false if there is none. */
static bool
await_retry(const struct download *d, struct stall *stall, enum rclone_outcome outcome, const char *from)
{
	int64_t now_ns = clock_now_ns(), left_s = PATIENCE_S - (now_ns - stall->began_ns) / CLOCK_NS_PER_S;

	stall->failures++;
	if (!d->has_arrived || outcome == RCLONE_REFUSED || outcome == RCLONE_NO_SPACE)
		return stall->failures < TRIES;
	if (left_s <= 0)
		return false;
	if (stall->failures == 1 || (now_ns - stall->reported_ns) / CLOCK_NS_PER_S >= REMINDER_S) {
		tool_say("waiting for pieces from %s, and retrying for up to %d minute%s: %s", from, (int)howmany(left_s, 60),
		    tool_plural(howmany(left_s, 60)), explain_failure(outcome));
		stall->reported_ns = now_ns;
	}
	trouble_pause(MIN(stall->failures, PAUSE_MAX_S));
	return true;
}

static int
download_batch(struct download *d, const struct batch *b, const char *from)
{
	struct stall stall = { .began_ns = clock_now_ns() };

	for (size_t missing = b->count, before;;) {
		enum rclone_outcome outcome = copy_missing(b, from, d->transfers);

		before = missing;
		missing = count_missing(b);
		d->has_arrived |= missing < before;
		if (missing == 0)
			return TOOL_DONE;
		if (outcome == RCLONE_GARBLED) {
			tool_add_reason(b->remote->reason,
			    "cannot decrypt a piece: it is damaged, or the remote's password is wrong (%s)", rclone_explain());
			return TOOL_DONE;
		}
		if (before > (size_t)d->transfers)
			d->transfers = d->ceiling = MIN(d->transfers, MAX(d->transfers / 2, TRANSFERS_MIN));
		if (missing < before) {
			stall = (struct stall){ .began_ns = clock_now_ns() };
		} else if (!await_retry(d, &stall, outcome, from)) {
			tool_add_reason(b->remote->reason, "cannot download pieces from %s to %s: %s", from, b->scratch->path,
			    explain_failure(outcome));
			if (outcome != RCLONE_NO_SPACE && outcome != RCLONE_NOT_RUN)
				d->failed = *find_missing(b);
			return TOOL_UNREACHABLE;
		}
	}
}

int
download_pieces(struct download *d, const struct remote *remote, const struct label *folder, const struct label *pieces,
    size_t count, const struct folder *scratch, struct folder *found)
{
	const struct remote_path from = remote_join_path(remote, label_format_group(folder, pieces).text, "");
	const struct batch batch = { remote, folder, pieces, count, scratch };
	int result;

	if (remote->rclone == NULL)
		return folder_open_path(found, from.text, 0, remote->reason);
	if (d->transfers == 0)
		choose_transfers(d);
	result = download_batch(d, &batch, from.text);
	if (count > (size_t)d->transfers && d->transfers < d->ceiling)
		d->transfers *= 2;
	return result == TOOL_DONE ? folder_open(found, scratch, ".", 0) : result;
}

/* ---- the writer ---- */

/* If the key may not read, rclone can take the file for an empty directory, and succeed. */
static enum rclone_outcome
read_first_byte(const char *path)
{
	FILE *output = rclone_open_buffer();
	enum rclone_outcome outcome;

	if (output == NULL)
		return RCLONE_NOT_RUN;
	outcome = rclone_run((const char *[]){ "cat", "--count=1", "--", path, NULL }, NULL, output);
	if (outcome == RCLONE_DONE && getc(output) == EOF)
		outcome = RCLONE_ABSENT;
	fclose(output);
	return outcome;
}

static enum rclone_outcome
probe_whole_piece(const struct remote *remote, const struct label *folder, const struct label *piece, const struct folder *parent)
{
	const struct folder top = folder_borrow(parent, remote->reason);
	struct folder scratch;
	const struct batch batch = { remote, folder, piece, 1, &scratch };
	enum rclone_outcome outcome = RCLONE_NOT_RUN;

	if (folder_open(&scratch, &top, PROBE_NAME, O_CREAT) == TOOL_DONE)
		outcome = fetch_undecrypted(&batch, piece);
	folder_close(&scratch);
	folder_remove_tree(parent->fd, PROBE_NAME);
	return outcome;
}

enum download_access
download_probe(const struct remote *remote, const struct label *folder, const struct label *piece, const struct folder *parent)
{
	const struct remote_path path = remote_join_path(remote, label_format_group(folder, piece).text, label_format(piece).text);

	if (remote->rclone == NULL)
		return DOWNLOAD_READABLE;
	for (int i = 0; i < TRIES; i++) {
		enum rclone_outcome outcome = read_first_byte(path.text);

		if (outcome == RCLONE_GARBLED)
			outcome = probe_whole_piece(remote, folder, piece, parent);
		if (outcome == RCLONE_DONE)
			return DOWNLOAD_READABLE;
		if (outcome == RCLONE_GARBLED)
			return DOWNLOAD_UNDECRYPTABLE;
	}
	return DOWNLOAD_UNREADABLE;
}
