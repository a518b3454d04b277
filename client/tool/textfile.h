/* Checkpoints as Prometheus metrics, for the textfile collector of node_exporter. Reads no file and asks no broker. */
#ifndef CLIENT_TEXTFILE_H
#define CLIENT_TEXTFILE_H

#include "client/shared/output.h"
#include "client/tool/ages.h"
#include "client/tool/checkpoint.h"

/* topics[i] describes the topic of checkpoints[i], and has offsets for each of its positions. A repeated path is put once. */
void textfile_put(struct output *output, const struct checkpoint *checkpoints, const struct lb_topic_metadata *const *topics,
    int count, const struct ages *ages);

#endif
