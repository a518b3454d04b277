/* See moved.h. */
#include "worker/recovery/moved.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "common/crc32c.h"
#include "worker/recovery/refuse.h"
#include "worker/storage/syscalls.h"

/* Leaves `identity` alone if the directory has no manifest. Returns 0, or -1 with errno. */
static int
read_identity(const struct recovery *r, uint8_t *identity)
{
	int dir_fd = syscalls.open(r->data_fd, r->name, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
	enum manifest_state state;
	struct manifest manifest;

	if (dir_fd == -1)
		return errno == ENOENT ? 0 : -1;
	if (manifest_read(dir_fd, &manifest, &state) == -1 ||
	    (state == MANIFEST_ABSENT && manifest_read_outdated(dir_fd, &manifest) == -1))
		return file_close(dir_fd, -1);
	memcpy(identity, manifest.identity, MANIFEST_IDENTITY_BYTES);
	manifest_free(&manifest);
	return file_close(dir_fd, 0);
}

int
moved_check(struct recovery *r)
{
	static const uint8_t none[MANIFEST_IDENTITY_BYTES];
	uint8_t identity[MANIFEST_IDENTITY_BYTES] = {};
	bool has_none;

	if (r->known->move == BOARD_NOT_MOVED)
		return 0;
	if (read_identity(r, identity) == -1)
		return refuse_log(r, "cannot read %s/" MANIFEST_NAME ": %s", r->name, strerror(errno));
	has_none = memcmp(identity, none, sizeof(none)) == 0;
	if (crc32c(identity, sizeof(identity)) == r->known->identity || (has_none && r->known->move == BOARD_REMOVED))
		return 0;
	return refuse_log(r, "%s/" MANIFEST_NAME " %s. Nothing was changed. To give up the acknowledged records, stop and start "
	    "the whole broker", r->name, has_none ? "is missing or damaged" : "belongs to another log");
}

/* The end of a worker takes no record from a log. A failed flush can, and a start of the broker knows no earlier end. */
bool
moved_is_suspected(const struct recovery *r)
{
	return r->is_too_short && r->needed_end > 0 && !start_follows_failure(r->start);
}

void
moved_advise(struct recovery *r)
{
	char reason[PARTITION_WHY_BYTES];

	memcpy(reason, r->why, sizeof(reason));
	if (r->known->move == BOARD_MOVED || moved_is_suspected(r))
		refuse_log(r, "it was probably moved or replaced. Undo that while the broker runs. If its directory has a new "
		    "name, run: mv -T --backup=numbered NEW_NAME '%s/%s'. Otherwise: %s",
		    recovery_name_data_dir(r), r->name, reason);
	else if (r->known->move == BOARD_REMOVED)
		refuse_log(r, "a stop loses the deleted files that are still open, so first see 'Recover a deleted partition' in "
		    "logbroker-operations(7). Otherwise: %s", reason);
}
