/*
 * Moves a new Kafka partition to the broker's start offset. Kafka cannot set an offset, so this writes fillers and deletes
 * them. It works in rounds, which limit the disk space and the number of fillers to read after a kill.
 */
#ifndef CLIENT_KAFKA_MIRROR_FILL_H
#define CLIENT_KAFKA_MIRROR_FILL_H

#include "client/kafka/mirror/writer.h"

/* The caller zeroes this structure, and closes its writer at the end. */
struct fill {
	struct writer writer;
	struct pair *pair;	/* the pair that the current round fills, or NULL */
	int64_t round_end;
	int64_t sent, began_ns, reported_ns;
};

/* True while the pair cannot take records yet. */
bool fill_is_needed(const struct pair *pair);
/* Starts or continues a round, for up to about a second. The pairs must have passed pairs_check_offsets(). */
int fill_step(struct fill *fill, struct mirror *mirror);
/* Closes the writer. Call it before the queues of the pairs are reset. */
void fill_abandon_round(struct fill *fill);

#endif
