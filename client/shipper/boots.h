/*
 * Tracks the position in each sequence. A sequence is the entries of one machine in one boot; containers share their host's boot.
 * journalctl orders sequences by time, and skips an entry that it sorts before the one it printed last. So only a journalctl
 * that reads a single sequence is sure to skip nothing.
 */
#ifndef CLIENT_SHIPPER_BOOTS_H
#define CLIENT_SHIPPER_BOOTS_H

#include "client/shipper/target.h"

struct boots {
	struct target *target;
	char **arguments;	/* for journalctl; ends with NULL */
	struct boot *list;
	size_t count;
	char **machines;	/* the IDs that the journal has listed */
	size_t machine_count;
	size_t turn;		/* the idle boot that boots_sweep checks next */
	struct cursor first;	/* the oldest stored entry */
	struct cursor last;	/* at the start, the newest stored entry; later, the last one passed to boots_take_entry */
};

/* Finds the positions in the partition. The caller sets target and arguments, and zeroes the rest. */
void boots_resume(struct boots *boots);

/*
 * Takes the next entry of a journalctl that reads all boots; `followed` if it runs with --follow. Copies the entry if it is new,
 * after those that journalctl has skipped.
 */
void boots_take_entry(struct boots *boots, const char *entry, const struct cursor *cursor, bool followed);

/* Copies skipped entries that no later entry has revealed: from new and active boots, and from a few idle ones in turn. */
void boots_sweep(struct boots *boots);

#endif
