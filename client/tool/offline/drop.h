/* `repair --drop-damaged`: chooses the segments, and saves and reports what they lose. parts.h plans, and split.h writes. */
#ifndef CLIENT_DROP_H
#define CLIENT_DROP_H

#include "client/tool/offline/examine.h"
#include "worker/recovery/stop_marker.h"

/*
 * Runs examine_log and returns its result. Then reports the gaps that would replace the damage, and makes them if e->repairing is
 * set. A failure is explained, and counted in e->findings. `stopped` is zeroed unless the broker has stopped cleanly.
 */
int drop_damaged(struct examine *e, const char *path, const struct stop_state *stopped);

/* Silently examines a corrupt log again after changes. Updates the results in `e`, except for the numbers of findings. */
void drop_check_result(struct examine *e);

#endif
