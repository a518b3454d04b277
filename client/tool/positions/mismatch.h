/* Compares checkpoints with a topic's logs for `logbroker topics`, and warns on standard error where they disagree. */
#ifndef CLIENT_MISMATCH_H
#define CLIENT_MISMATCH_H

#include "client/tool/positions/checkpoint.h"
#include "client/tool/cli/options.h"

/*
 * Reports each position from which a consumer cannot continue. Returns false if a lag is unknown, because the topic lacks one of
 * the job's partitions or its log does not reach a position.
 */
bool mismatch_report_positions(const struct checkpoint *checkpoint, const struct lb_topic_metadata *topic);

/*
 * Reports each position that follows another record than the log has there. It asks on a connection of its own, and ends without a
 * message if the broker refuses or `deadline_ns` passes.
 */
void mismatch_report_fingerprints(struct checkpoint *checkpoint, const struct lb_topic_metadata *topic,
    const struct options *options, int64_t deadline_ns);

/* Reports the first partition that has records and that none of the topic's checkpoints selects. */
void mismatch_report_left_out(const struct checkpoint *checkpoints, int count, const struct lb_topic_metadata *topic);

#endif
