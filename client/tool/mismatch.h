/* Compares checkpoints with a topic's metadata for `logbroker topics`, and warns on standard error where they disagree. */
#ifndef CLIENT_MISMATCH_H
#define CLIENT_MISMATCH_H

#include "client/tool/checkpoint.h"

/*
 * Reports each position from which a consumer cannot continue. Returns false if a lag is unknown, because the topic lacks one of
 * the job's partitions or its log does not reach a position.
 */
bool mismatch_report_positions(const struct checkpoint *checkpoint, const struct lb_topic_metadata *topic);

/* Reports the first partition that has records and that none of the topic's checkpoints selects. */
void mismatch_report_left_out(const struct checkpoint *checkpoints, int count, const struct lb_topic_metadata *topic);

#endif
