/*
 * The file backup.age in the data directory. It keeps the time of the backup's last complete round across a restart:
 *
 *   "lbbackup1 " | that time, in ms since the epoch | " " | the time between two rounds, in ms | "\n"
 *
 * Before the first complete round, the line begins with "lbbackup0 ", and has the time of the first report.
 *
 * Both numbers have 19 digits, so a save overwrites the file in place and needs no space. It is not flushed: after a power cut,
 * the backup only looks older until its next report.
 */
#ifndef SUPERVISOR_BACKUP_FILE_H
#define SUPERVISOR_BACKUP_FILE_H

#include "supervisor/status/backup.h"
#include "supervisor/status/saver.h"

/* The owner sets data_fd and zeroes the rest. A running save owns `line`. */
struct backup_file {
	int data_fd;		/* borrowed */
	struct backup saved;	/* what the file has, or is getting */
	char line[64];
	struct saver saver;
};

/* `max_age_ms` is max_backup_age in all three functions. While that is off, no file is kept. */

/* Gives `backup` the saved age, if the file is valid. */
void backup_file_load(struct backup_file *file, struct backup *backup, int64_t max_age_ms);

/* Saves the first report, the first complete round, and then one every few minutes. A thread writes the file. */
void backup_file_update(struct backup_file *file, const struct backup *backup, int64_t max_age_ms);

/* Saves the last complete round, and waits for that. */
void backup_file_close(struct backup_file *file, const struct backup *backup, int64_t max_age_ms);

#endif
