/* Reading the command line; see options.h. */
#include "supervisor/options.h"

#include <getopt.h>
#include <stdio.h>
#include <string.h>

#include "common/log.h"

static const char usage[] =
    "usage: logsupervisor [-tTv] -f broker.ini\n"
    "       logsupervisor [-v] --dev [--attached] [--json] [--listen ADDR] [--http ADDR] [--gateway ADDR] [TOPIC[=N]...]\n"
    "       logsupervisor -h | --version\n";

static const char help[] =
    "\n"
    "Runs the broker in the foreground until SIGTERM or SIGINT.\n"
    "\n"
    "  -f FILE         the configuration, see broker.ini(5)\n"
    "  --dev           run a temporary broker on loopback; each TOPIC has N partitions [events=1]\n"
    "  --attached      with --dev: stop when the pipe at standard input ends\n"
    "  --json          with --dev: the topics hold JSON, so HTTP takes and returns arrays\n"
    "  --listen ADDR   with --dev: HOST:PORT for clients [a free port of 127.0.0.1]\n"
    "  --http ADDR     the same for the live page, health and metrics\n"
    "  --gateway ADDR  the same for records over HTTP\n"
    "  -t              check the configuration and exit: 0, or 78 with every error found\n"
    "  -T              print the effective configuration, with where each value came from\n"
    "  -v              log more (log_level = debug)\n"
    "  -h              this text\n"
    "  --version       the version\n"
    "\n"
    "It is ready when the line \"ready: listen=... http=... control=... workers=N partitions=N pid=N\"\n"
    "appears on stderr. See logsupervisor(8).\n";

static int
complain(const char *what)
{
	if (log_is_journal())
		log_error("command line: %s; check ExecStart= of the unit", what);
	else
		fprintf(stderr, "logsupervisor: %s\n%s", what, usage);
	return OPTIONS_EXIT_USAGE;
}

int
options_parse(struct options *options, int argc, char **argv)
{
	enum { OPTION_VERSION = 256, OPTION_DEV, OPTION_ATTACHED, OPTION_JSON, OPTION_LISTEN, OPTION_HTTP, OPTION_GATEWAY };
	static const struct option names[] = {
		{ "attached", no_argument, NULL, OPTION_ATTACHED },
		{ "dev", no_argument, NULL, OPTION_DEV },
		{ "gateway", required_argument, NULL, OPTION_GATEWAY },
		{ "help", no_argument, NULL, 'h' },
		{ "http", required_argument, NULL, OPTION_HTTP },
		{ "json", no_argument, NULL, OPTION_JSON },
		{ "listen", required_argument, NULL, OPTION_LISTEN },
		{ "version", no_argument, NULL, OPTION_VERSION },
		{ NULL, 0, NULL, 0 },
	};
	int option;

	memset(options, 0, sizeof(*options));
	while ((option = getopt_long(argc, argv, "f:tTvh", names, NULL)) != -1) {
		switch (option) {
		case 'f':
			options->config = optarg;
			break;
		case 't':
			options->check = true;
			break;
		case 'T':
			options->print = true;
			break;
		case 'v':
			options->verbose = true;
			break;
		case OPTION_DEV:
			options->dev = true;
			break;
		case OPTION_ATTACHED:
			options->attached = true;
			break;
		case OPTION_JSON:
			options->json = true;
			break;
		case OPTION_LISTEN:
			options->listen = optarg;
			break;
		case OPTION_HTTP:
			options->http = optarg;
			break;
		case OPTION_GATEWAY:
			options->gateway = optarg;
			break;
		case 'h':
			printf("%s%s", usage, help);
			return OPTIONS_EXIT_OK;
		case OPTION_VERSION:
			printf("logsupervisor (logbroker) %s\n", PACKAGE_VERSION);
			return OPTIONS_EXIT_OK;
		default:	/* getopt has said which */
			if (log_is_journal())
				return complain("an option is unknown or lacks its value");
			fputs(usage, stderr);
			return OPTIONS_EXIT_USAGE;
		}
	}
	options->topics = argv + optind;
	if (options->dev && (options->config != NULL || options->check || options->print))
		return complain("--dev takes no configuration file; leave out -f, -t and -T");
	if (options->dev)
		return OPTIONS_GO_ON;
	if (options->listen != NULL || options->http != NULL || options->gateway != NULL)
		return complain("--listen, --http and --gateway need --dev; with -f, set the addresses in broker.ini");
	if (options->json)
		return complain("--json needs --dev; with -f, set content_type in broker.ini");
	if (options->attached)
		return complain("--attached needs --dev");
	if (optind < argc)
		return complain("unexpected argument; name the configuration with -f FILE");
	if (options->config == NULL)
		return complain("-f FILE is missing");
	return OPTIONS_GO_ON;
}
