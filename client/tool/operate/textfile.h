/* Checkpoints as Prometheus metrics, for the textfile collector of node_exporter. Reads no file and asks no broker. */
#ifndef CLIENT_TEXTFILE_H
#define CLIENT_TEXTFILE_H

#include "client/shared/output.h"
#include "client/tool/operate/ages.h"
#include "client/tool/positions/checkpoint.h"

struct textfile_job {
	const struct checkpoint *checkpoint;
	const struct lb_topic_metadata *topic;	/* NULL: the broker did not list it */
	bool fits_log;				/* the topic has all of the job's partitions, and reaches its positions */
};

/* True if the lag of each of the job's partitions is known: in records, and in seconds if the broker may give times. */
bool textfile_is_complete(const struct textfile_job *job, const struct ages *ages);

/* Leaves out the partitions whose lag is unknown, and marks their job as incomplete. A repeated path is printed once. */
void textfile_put(struct output *output, const struct textfile_job *jobs, int count, const struct ages *ages);

#endif
