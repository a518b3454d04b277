#include "client/kafka/handle.h"

#include <ctype.h>
#include <pthread.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <time.h>

#include "client/kafka/exit.h"
#include "client/kafka/secrets.h"
#include "common/clock.h"
#include "common/crc32c.h"
#include "common/log.h"

enum { WAKE_MS = 20 };
enum { SYSLOG_WARNING = 4, SYSLOG_DEBUG = 7 };
enum { MESSAGE_KINDS = 61, REPEAT_SECONDS = 30, CLOSE_SECONDS = 3 };
enum { SCRAM_FIXED_VERSION = 0x02060100 };

/* Texts that differ only in their numbers share one limit, across all handles. A new text replaces the oldest one. */
static bool
pass_limit(const char *text, char *more)
{
	static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
	static struct kind { unsigned hash; struct log_limit limit; } kinds[MESSAGE_KINDS];
	unsigned hash = 0, slot = 0;
	bool pass;

	for (; *text != '\0'; text++)
		if (isalpha((unsigned char)*text))
			hash = hash * 31 + (unsigned char)*text;
	pthread_mutex_lock(&mutex);
	for (unsigned i = 0; i < MESSAGE_KINDS && kinds[slot].hash != hash; i++)
		if (kinds[i].hash == hash || kinds[i].limit.next_ns < kinds[slot].limit.next_ns)
			slot = i;
	if (kinds[slot].hash != hash)
		kinds[slot] = (struct kind){ .hash = hash };
	pass = log_limit_pass(&kinds[slot].limit, (int64_t)REPEAT_SECONDS * CLOCK_NS_PER_S, more);
	pthread_mutex_unlock(&mutex);
	return pass;
}

static const char *
find_hint(const char *message)
{
	if (rd_kafka_version() < SCRAM_FIXED_VERSION && strstr(message, "invalid credentials with SASL mechanism SCRAM") != NULL)
		return "; with Kafka 4, librdkafka before 2.6.1 fails at SCRAM even with the right password: "
		    "upgrade librdkafka, or use sasl.mechanism=PLAIN or a client certificate";
	return "";
}

static bool
is_harmless(const char *facility, const char *message)
{
	/* One list of settings serves producers and consumers, so each ignores a part of it. */
	if (strcmp(facility, "CONFWARN") == 0)
		return strstr(message, "will be ignored") != NULL || strstr(message, "is experimental") != NULL ||
		    strstr(message, "is deprecated") != NULL;
	/* These also appear when Kafka closes idle connections. In an outage, the next attempt to connect fails and warns. */
	if (strcmp(facility, "ERROR") == 0)
		return strstr(message, "brokers are down") != NULL ||
		    (strstr(message, "Disconnected (after") != NULL && strstr(message, "in state UP") != NULL);
	return false;
}

static void
forward_log(const rd_kafka_t *handle, int level, const char *facility, const char *message)
{
	char text[1536], more[LOG_MORE_BYTES];

	(void)handle;
	snprintf(text, sizeof(text), "%s", message);
	kafka_secrets_hide(text);
	if (level == SYSLOG_DEBUG)	/* only with the setting "debug" */
		log_info("librdkafka: %s: %s", facility, text);
	else if (level > SYSLOG_WARNING || is_harmless(facility, message))
		log_debug("librdkafka: %s", text);
	else if (pass_limit(text, more))
		log_warning("librdkafka: %s%s%s", text, find_hint(message), more);
}

/*
 * The kernel discards unsent data when this socket closes, even if the process is killed. Otherwise it would retransmit a
 * write for minutes, and Kafka could store it after the next producer has looked up the partition's end.
 */
static int
open_socket(int domain, int type, int protocol, void *unused)
{
	int fd = socket(domain, type | SOCK_CLOEXEC, protocol);

	(void)unused;
	if (fd >= 0)
		setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){ .l_onoff = 1 }, sizeof(struct linger));
	return fd;
}

rd_kafka_t *
kafka_handle_open(rd_kafka_type_t type, rd_kafka_conf_t *conf)
{
	char reason[512];
	rd_kafka_t *handle;

	rd_kafka_conf_set_log_cb(conf, forward_log);
	rd_kafka_conf_set_socket_cb(conf, open_socket);
	if ((handle = rd_kafka_new(type, conf, reason, sizeof(reason))) == NULL) {
		log_error("cannot use the Kafka settings: %s%s", kafka_secrets_hide(reason),
		    strstr(reason, "sasl.kerberos") != NULL ? "; unless you use Kerberos, set sasl.mechanism" : "");
		rd_kafka_conf_destroy(conf);
	}
	return handle;
}

static void *
destroy_handle(void *handle)
{
	rd_kafka_destroy(handle);
	return NULL;
}

void
kafka_handle_close(rd_kafka_t *handle)
{
	struct timespec deadline = { .tv_sec = time(NULL) + CLOSE_SECONDS };
	pthread_t thread;

	if (pthread_create(&thread, NULL, destroy_handle, handle) == 0 && pthread_timedjoin_np(thread, NULL, &deadline) != 0)
		pthread_detach(thread);
}

static rd_kafka_resp_err_t
count_partitions(const rd_kafka_metadata_topic_t *topic, int32_t *partitions, int32_t *replicas)
{
	*partitions = topic->partition_cnt;
	*replicas = 0;
	for (int i = 0; i < topic->partition_cnt; i++)
		if (i == 0 || topic->partitions[i].replica_cnt < *replicas)
			*replicas = topic->partitions[i].replica_cnt;
	return topic->err == 0 && *partitions == 0 ? RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE : topic->err;
}

int
kafka_handle_query_partitions(rd_kafka_t *handle, const char *topic, int32_t *partitions, int32_t *replicas, int timeout_ms,
    struct kafka_error *error)
{
	rd_kafka_topic_t *reference = rd_kafka_topic_new(handle, topic, NULL);
	const rd_kafka_metadata_t *metadata;
	rd_kafka_resp_err_t code;

	if (reference == NULL)
		return kafka_error_set(error, rd_kafka_last_error(), "open", topic, NULL);
	if ((code = rd_kafka_metadata(handle, 0, reference, &metadata, timeout_ms)) == 0) {
		code = metadata->topic_cnt == 1 ?
		    count_partitions(metadata->topics, partitions, replicas) : RD_KAFKA_RESP_ERR__BAD_MSG;
		rd_kafka_metadata_destroy(metadata);
	}
	rd_kafka_topic_destroy(reference);
	return code == 0 ? 0 : kafka_error_set(error, code, "look up", topic, NULL);
}

rd_kafka_resp_err_t
kafka_handle_query_offset(rd_kafka_t *handle, const char *topic, int32_t partition, int64_t time_ms, int64_t *offset,
    int timeout_ms)
{
	rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
	rd_kafka_resp_err_t code;

	rd_kafka_topic_partition_list_add(list, topic, partition)->offset = time_ms;
	if ((code = rd_kafka_offsets_for_times(handle, list, timeout_ms)) == 0)
		code = list->elems[0].err;
	*offset = list->elems[0].offset;
	rd_kafka_topic_partition_list_destroy(list);
	return code;
}

rd_kafka_resp_err_t
kafka_handle_query_watermarks(rd_kafka_t *handle, const char *topic, int32_t partition, int64_t *start, int64_t *end,
    int timeout_ms)
{
	int64_t began_ns = clock_now_ns();
	rd_kafka_resp_err_t code = kafka_handle_query_offset(handle, topic, partition, RD_KAFKA_OFFSET_BEGINNING, start,
	    timeout_ms);

	timeout_ms -= (int)((clock_now_ns() - began_ns) / CLOCK_NS_PER_MS);
	if (code == 0)
		code = kafka_handle_query_offset(handle, topic, partition, RD_KAFKA_OFFSET_END, end, MAX(timeout_ms, 1));
	return code == 0 && (*start < 0 || *end < *start) ? RD_KAFKA_RESP_ERR_OFFSET_NOT_AVAILABLE : code;
}

/* Kafka may have refused an earlier read after its timeout. librdkafka keeps that refusal through a stop and a start. */
int
kafka_handle_start_reading(rd_kafka_topic_t *topic, int32_t partition, int64_t offset)
{
	rd_kafka_message_t *message;

	while ((message = rd_kafka_consume(topic, partition, 0)) != NULL)
		rd_kafka_message_destroy(message);
	return rd_kafka_consume_start(topic, partition, offset);
}

/* After its queue has been full, librdkafka fetches nothing for up to a second. Any request to the leader ends that pause. */
rd_kafka_message_t *
kafka_handle_await_message(rd_kafka_t *handle, rd_kafka_topic_t *topic, int32_t partition, int timeout_ms)
{
	rd_kafka_message_t *message = rd_kafka_consume(topic, partition, WAKE_MS);

	if (message != NULL)
		return message;
	kafka_handle_query_offset(handle, rd_kafka_topic_name(topic), partition, RD_KAFKA_OFFSET_END, &(int64_t){ 0 }, WAKE_MS);
	return rd_kafka_consume(topic, partition, timeout_ms);
}

rd_kafka_resp_err_t
kafka_handle_read_fingerprint(rd_kafka_t *handle, const char *topic, int32_t partition, int64_t offset,
    struct kafka_fingerprint *record, int timeout_ms)
{
	rd_kafka_topic_t *reference = rd_kafka_topic_new(handle, topic, NULL);
	rd_kafka_resp_err_t code = RD_KAFKA_RESP_ERR__TIMED_OUT;
	rd_kafka_message_t *message;

	if (reference == NULL)
		return rd_kafka_last_error();
	if (kafka_handle_start_reading(reference, partition, offset) == 0 &&
	    (message = kafka_handle_await_message(handle, reference, partition, timeout_ms)) != NULL) {
		code = message->err;
		*record = (struct kafka_fingerprint){ message->offset, message->len, crc32c(message->payload, message->len),
			message->key != NULL, rd_kafka_message_timestamp(message, NULL) };
		rd_kafka_message_destroy(message);
	}
	rd_kafka_consume_stop(reference, partition);
	rd_kafka_topic_destroy(reference);
	return code;
}

bool
kafka_fingerprint_matches(const struct kafka_fingerprint *record, const void *payload, size_t bytes)
{
	return bytes == record->bytes && crc32c(payload, bytes) == record->crc;
}

bool
kafka_message_is_filler(const rd_kafka_message_t *message)
{
	return message->key_len == strlen(KAFKA_FILLER_KEY) && memcmp(message->key, KAFKA_FILLER_KEY, message->key_len) == 0;
}

bool
kafka_producer_is_forgotten(int64_t acknowledged_ns)
{
	return acknowledged_ns == 0 || (clock_now_ns() - acknowledged_ns) / CLOCK_NS_PER_S >= KAFKA_FORGET_S;
}

int
kafka_error_set(struct kafka_error *error, rd_kafka_resp_err_t code, const char *action, const char *topic, const char *detail)
{
	const char *advice = "";
	char reason[320];

	if (code == RD_KAFKA_RESP_ERR__TRANSPORT || code == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN)
		advice = KAFKA_CONNECT_ADVICE;
	else if (code == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED)
		advice = "; logbroker-kafka(8) lists the permissions that it needs";
	else if (code == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART && detail == NULL)
		detail = "it does not exist; check the name; before the move, mirror it first";
	snprintf(reason, sizeof(reason), "%s", detail != NULL && detail[0] != '\0' ? detail : rd_kafka_err2str(code));
	snprintf(error->text, sizeof(error->text), "cannot %s Kafka topic '%s': %s%s", action, topic, kafka_secrets_hide(reason),
	    advice);
	error->code = code;
	return -1;
}

int
kafka_error_exit_code(rd_kafka_resp_err_t code)
{
	switch (code) {
	case RD_KAFKA_RESP_ERR__AUTHENTICATION:
	case RD_KAFKA_RESP_ERR__INVALID_ARG:
	case RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC:
	case RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE:
	case RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED:
	case RD_KAFKA_RESP_ERR_INVALID_CONFIG:
	case RD_KAFKA_RESP_ERR_INVALID_PARTITIONS:
	case RD_KAFKA_RESP_ERR_INVALID_RECORD:
	case RD_KAFKA_RESP_ERR_INVALID_REQUEST:
	case RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP:
	case RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE:
	case RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE:
	case RD_KAFKA_RESP_ERR_POLICY_VIOLATION:
	case RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE:
	case RD_KAFKA_RESP_ERR_SASL_AUTHENTICATION_FAILED:
	case RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED:
	case RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION:
	case RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART:
	case RD_KAFKA_RESP_ERR_UNSUPPORTED_VERSION:
		return KAFKA_EXIT_REFUSED;
	default:
		return KAFKA_EXIT_UNREACHABLE;
	}
}
