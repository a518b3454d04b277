/*
 * Lists the paths that a restore creates outside its stage, so that a repeated restore removes these and no others. A path is
 * durable in the list before it appears. The list is a file in the stage; each entry is "KEY/PATH/" and a zero byte. KEY names
 * the directory that PATH is relative to.
 *
 * Functions that return int report their errors and return an enum tool_exit.
 */
#ifndef CLIENT_INVENTORY_H
#define CLIENT_INVENTORY_H

#include <stdio.h>

#include "client/tool/backup/folder.h"

#define INVENTORY_NAME "restore.inventory"

struct inventory {
	const struct folder *stage, *top;	/* the stage need not be open for inventory_check */
	char key[32];
	FILE *file;
};

/* Describes the directory `top`. Its key changes if it is moved or replaced, unless it holds the stage. */
struct inventory inventory_select(const struct folder *stage, const struct folder *top);

/* Creates or empties the list, durably. */
int inventory_reset(const struct folder *stage);

/* Appends paths. An entry also covers its parents. inventory_end flushes them, and must follow a successful inventory_begin. */
int inventory_begin(struct inventory *inventory);
void inventory_add(struct inventory *inventory, const char *directory, const char *name);
int inventory_end(struct inventory *inventory);

/* Fails like folder_expect_empty if the directory has an unlisted path besides the stage. Changes nothing. */
int inventory_check(struct inventory inventory, const char *advice);
/* Removes the listed paths durably, and stops at any other. */
int inventory_remove(struct inventory inventory);

#endif
