#include "client/kafka/serve/session.h"

#include <stdlib.h>

uint8_t *
session_reserve(struct session *session, size_t bytes)
{
	if (!quota_acquire(&quota_answers, &session->output_allocation, bytes, &session->waiter))
		return NULL;
	session->output_bytes += bytes;
	session->output = loop_check(realloc(session->output, session->output_bytes));
	return session->output + session->output_bytes - bytes;
}

bool
session_refuse(struct session *session, enum codec_error error)
{
	const struct codec_request *request = &session->call.request;

	if (request->silent)
		LOG_LIMITED(LOG_WARNING, "dropped a PRODUCE with ack none: %s", codec_error_name(error));
	else if (session->write_count > 0)
		return false;
	else
		codec_put_error(session_reserve(session, CODEC_ERROR_ANSWER_BYTES), request->correlation_id, error);
	return true;
}

enum codec_error
session_deny(const struct session *session, const struct topic *topic, const char *rule)
{
	char peer[ACCESS_TEXT_BYTES];

	LOG_LIMITED(LOG_INFO, "access denied: %s is not in %s of topic '%s'", access_describe(&session->peer.self, peer), rule,
	    topic->name);
	return CODEC_ACCESS_DENIED;
}
