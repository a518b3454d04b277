/* Finds where the copy continues, and checks that both sides hold the same log. There is no state file. */
#ifndef CLIENT_KAFKA_MIRROR_RESUME_H
#define CLIENT_KAFKA_MIRROR_RESUME_H

#include "client/kafka/mirror/pairs.h"

/* Excludes other mirrors of these topics with the same bootstrap.servers on this machine, until the process ends. */
int resume_lock_topics(struct mirror *mirror);
/* Reads the offsets, the fillers and the last record of each Kafka partition. Fails while an end still moves. */
int resume_survey_kafka(struct mirror *mirror);
/* Call it when the writers are closed. A pair with unacknowledged records becomes uncertain. */
int resume_forget_queue(struct mirror *mirror, struct pair *pair);
/* Continues the survey of the uncertain pairs. A partition that does not answer is no failure, and stays uncertain. */
int resume_survey_uncertain(struct mirror *mirror);
/* Call it after each origin_describe(), before sending. It sends requests only once for each connection to the broker. */
int resume_check_pairs(struct mirror *mirror);

#endif
