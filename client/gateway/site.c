/* See site.h. */
#include "client/gateway/site.h"

#include <stdlib.h>
#include <string.h>

struct site site;

static int
compare_name(const void *name, const void *topic)
{
	return strcmp(name, ((const struct gateway_topic *)topic)->name);
}

const struct gateway_topic *
site_find_topic(const char *name)
{
	return bsearch(name, site.rules->topics, (size_t)site.rules->topic_count, sizeof(*site.rules->topics), compare_name);
}

void *
site_check(void *memory)
{
	if (memory == NULL)
		log_fatal(EXIT_FAILURE, "out of memory; lower buffer_bytes in [gateway], or raise the limit");
	return memory;
}
