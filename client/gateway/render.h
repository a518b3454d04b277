/* Formats records as the body of an answer, or as the data lines of one event. No record can break the framing. Does no I/O. */
#ifndef GATEWAY_RENDER_H
#define GATEWAY_RENDER_H

#include "client/gateway/query.h"
#include "client/shared/output.h"

struct render {
	const struct query *query;	/* query->form selects the format */
	struct output *output;
	size_t first_byte;		/* where the records begin in the output */
	int64_t count;
	int32_t partition;		/* of the next record */
};

/* Does an event carry this form as Base64? */
bool render_is_binary(int form);

struct render render_begin(const struct query *query, struct output *output);
void render_record(struct render *render, const struct lb_record *record);
void render_end(struct render *render);

#endif
