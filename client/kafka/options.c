/* Parses the command line. Messages do not repeat values, because a misplaced argument may be a password. */
#include "client/kafka/options.h"

#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/kafka/secrets.h"
#include "client/kafka/settings.h"
#include "common/codec.h"
#include "common/log.h"
#include "common/units.h"

#define SEE_HELP "; see logbroker-kafka --help"

enum { OPTION_LISTEN = 256, OPTION_ACCEPT_RETENTION, OPTION_GATEWAY, OPTION_NO_OLD_DATA, OPTION_READ_ONLY, OPTION_SHARED,
	OPTION_TIMEOUT, OPTION_VERSION };
enum { DEFAULT_TIMEOUT_MS = 30 * 1000, MAX_TIMEOUT_MS = 3600 * 1000 };

static const char help[] =
    "usage: logbroker-kafka mirror|status|verify [OPTION...] [-b ADDRESS] TOPIC...\n"
    "       logbroker-kafka serve [OPTION...] [-f broker.ini] [--gateway] [--shared | --read-only] [TOPIC...]\n"
    "\n"
    "  mirror    copy topics to Kafka continuously, with the same partitions and offsets\n"
    "  status    show how many records are not yet copied\n"
    "  verify    compare every offset and byte of the copy\n"
    "  serve     answer the broker's clients, and keep their records in Kafka\n"
    "\n"
    "  -F FILE               librdkafka settings, one KEY=VALUE a line; bootstrap.servers is required\n"
    "  -X KEY=VALUE          one such setting; a later setting replaces an earlier one\n"
    "  -b ADDRESS            the broker to copy [$LOGBROKER_ADDR, or 127.0.0.1:9092]\n"
    "  -f FILE               take addresses, topics, record formats and access rules from this broker.ini\n"
    "  --listen ADDRESS      where to listen [as in broker.ini, or 127.0.0.1:9092]\n"
    "  --gateway             also serve HTTP, on the addresses of [gateway] in broker.ini\n"
    "  --shared              let other machines write these topics too; refuse conditional appends\n"
    "  --read-only           refuse writes\n"
    "  --no-old-data         write without -f, or with a missing or unused data_dir: there are no old logs to check\n"
    "  --accept-retention    let Kafka's retention delete records that the broker would keep\n"
    "  --timeout TIME        how long to wait for Kafka or the broker [30s]\n"
    "  -v                    log more\n"
    "  -h, --help            this text\n"
    "  --version             the version\n"
    "\n"
    "Example: logbroker-kafka mirror -X bootstrap.servers=kafka1:9092 orders\n"
    "logbroker-kafka(8) has the steps of a move to Kafka.\n";

static const struct option long_options[] = {
	{ "accept-retention", no_argument, NULL, OPTION_ACCEPT_RETENTION },
	{ "gateway", no_argument, NULL, OPTION_GATEWAY },
	{ "help", no_argument, NULL, 'h' },
	{ "listen", required_argument, NULL, OPTION_LISTEN },
	{ "no-old-data", no_argument, NULL, OPTION_NO_OLD_DATA },
	{ "read-only", no_argument, NULL, OPTION_READ_ONLY },
	{ "shared", no_argument, NULL, OPTION_SHARED },
	{ "timeout", required_argument, NULL, OPTION_TIMEOUT },
	{ "version", no_argument, NULL, OPTION_VERSION },
	{ NULL, 0, NULL, 0 },
};

static int
parse_timeout(const char *text)
{
	int64_t us;

	if (units_parse_time(text, UNITS_SECONDS, &us) != 0 || us < 1000 || us / 1000 > MAX_TIMEOUT_MS)
		log_fatal(KAFKA_EXIT_USAGE, "--timeout needs a time from 1ms to 1h, such as 30s");
	return (int)(us / 1000);
}

static _Noreturn void
refuse_option(const char *problem, const char *argument)
{
	if (optopt != 0 && optopt < OPTION_LISTEN)
		log_fatal(KAFKA_EXIT_USAGE, "%s option -%c" SEE_HELP, problem, optopt);
	log_fatal(KAFKA_EXIT_USAGE, "%s option %.*s" SEE_HELP, problem, (int)strcspn(argument, "=: "), argument);
}

static void
take_option(struct kafka_options *options, int option, const char *argument)
{
	switch (option) {
	case 'F':
		kafka_settings_read_file(optarg);
		break;
	case 'X':
		kafka_settings_take_argument(optarg);
		break;
	case 'b':
		options->address = optarg;
		break;
	case 'f':
		options->config = optarg;
		break;
	case OPTION_LISTEN:
		options->listen = optarg;
		break;
	case OPTION_ACCEPT_RETENTION:
		options->accept_retention = true;
		break;
	case OPTION_GATEWAY:
		options->gateway = true;
		break;
	case OPTION_NO_OLD_DATA:
		options->no_old_data = true;
		break;
	case OPTION_READ_ONLY:
		options->read_only = true;
		break;
	case OPTION_SHARED:
		options->shared = true;
		break;
	case OPTION_TIMEOUT:
		options->timeout_ms = parse_timeout(optarg);
		break;
	case 'v':
		log_open("logbroker-kafka", LOG_DEBUG);
		break;
	case 'h':
		fputs(help, stdout);
		exit(fflush(stdout) == 0 ? KAFKA_EXIT_DONE : KAFKA_EXIT_INTERNAL);
	case OPTION_VERSION:
		printf("logbroker-kafka %s (librdkafka %s)\n", PACKAGE_VERSION, rd_kafka_version_str());
		exit(fflush(stdout) == 0 ? KAFKA_EXIT_DONE : KAFKA_EXIT_INTERNAL);
	default:
		refuse_option(option == ':' ? "missing value for" : "invalid", argument);
	}
}

static void
choose_verb(struct kafka_options *options, const char *name)
{
	bool serve = strcmp(name, "serve") == 0;

	if (serve)
		options->verb = kafka_verb_serve;
	else if (strcmp(name, "mirror") == 0)
		options->verb = kafka_verb_mirror;
	else if (strcmp(name, "status") == 0)
		options->verb = kafka_verb_status;
	else if (strcmp(name, "verify") == 0)
		options->verb = kafka_verb_verify;
	if (options->verb == NULL)
		log_fatal(KAFKA_EXIT_USAGE, "the verb must be mirror, status, verify or serve" SEE_HELP);
	if (serve && options->address != NULL)
		log_fatal(KAFKA_EXIT_USAGE, "serve has no -b; use --listen for its address and -X bootstrap.servers for Kafka's");
	if (!serve && (options->config != NULL || options->listen != NULL || options->gateway || options->shared ||
	    options->read_only || options->no_old_data))
		log_fatal(KAFKA_EXIT_USAGE, "-f, --listen, --gateway, --shared, --read-only and --no-old-data are only for serve; "
		    "Kafka's settings file goes with -F");
	if (options->gateway && options->config == NULL)
		log_fatal(KAFKA_EXIT_USAGE, "--gateway needs -f broker.ini, which has the gateway's addresses");
	if (!serve && options->topic_count == 0)
		log_fatal(KAFKA_EXIT_USAGE, "%s needs at least one topic" SEE_HELP, name);
}

static void
check_topics(char **topics, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		if (!codec_topic_name_valid(topics[i], strlen(topics[i])))
			log_fatal(KAFKA_EXIT_USAGE, "topic number %zu is not a valid name (letters, digits, '.', '_' and '-')%s",
			    i + 1, strchr(topics[i], '=') != NULL ? "; put -X before each setting" :
			    "; separate topics with spaces");
		for (size_t j = 0; j < i; j++)
			if (strcmp(topics[i], topics[j]) == 0)
				log_fatal(KAFKA_EXIT_USAGE, "topic '%s' is named twice", topics[i]);
	}
}

void
kafka_options_parse(struct kafka_options *options, int argc, char **argv)
{
	const char *inherited = getenv("LOGBROKER_ADDR");
	const char *verb;
	int option;

	*options = (struct kafka_options){ .timeout_ms = DEFAULT_TIMEOUT_MS };
	log_open("logbroker-kafka", LOG_INFO);
	while ((option = getopt_long(argc, argv, ":F:X:b:f:hv", long_options, NULL)) != -1) {
		if (option != 'X' && optarg != NULL && kafka_secrets_assigned_in(optarg))
			log_fatal(KAFKA_EXIT_USAGE, "a Kafka setting follows the wrong option; put -X before each setting");
		take_option(options, option, argv[optind - 1]);
	}
	verb = optind < argc ? argv[optind++] : "";
	options->topics = argv + optind;
	options->topic_count = (size_t)(argc - optind);
	choose_verb(options, verb);
	check_topics(options->topics, options->topic_count);
	if (options->address == NULL)
		options->address = inherited != NULL && inherited[0] != '\0' ? inherited : "127.0.0.1:9092";
	kafka_settings_check();
}
