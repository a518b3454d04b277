/* See peers.h. */
#include "common/service/peers.h"

#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"

/* The kernel lists every socket of the host, which can take seconds. The caller's event loop waits meanwhile. */
enum { SCAN_MAX_NS = 500 * CLOCK_NS_PER_MS };

static int
compare_peers(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct access_entry));
}

const char *
peers_name_busiest(struct access_entry *peers, size_t count, char *text)
{
	char name[ACCESS_TEXT_BYTES];
	size_t busiest = 0, most = 0;

	qsort(peers, count, sizeof(*peers), compare_peers);
	for (size_t i = 0; i + most < count; i++)
		for (; i + most < count && compare_peers(&peers[i], &peers[i + most]) == 0; most++)
			busiest = i;
	snprintf(text, PEERS_TEXT_BYTES, "%s has %zu", access_describe(&peers[busiest], name), most);
	return text;
}

static bool
has_port(const struct endpoints *endpoints, unsigned long port)
{
	for (int i = 0; i < endpoints->count; i++)
		if (strncmp(endpoints->list[i].text, "unix:", 5) != 0 &&
		    strtoul(strrchr(endpoints->list[i].text, ':') + 1, NULL, 10) == port)
			return true;
	return false;
}

/* Parses a line of /proc/net/tcp or tcp6. A socket that no process holds has the inode 0. */
static bool
parse_peer(const char *line, const struct endpoints *endpoints, struct access_entry *peer)
{
	char remote[33], port[5], state[3], inode[2], word[9] = "";
	uint32_t address[4] = { 0 };

	if (sscanf(line, "%*s %*[^:]:%4s %32[^:]:%*s %2s %*s %*s %*s %*s %*s %1s", port, remote, state, inode) != 4 ||
	    *inode == '0' || strtoul(state, NULL, 16) == TCP_LISTEN || !has_port(endpoints, strtoul(port, NULL, 16)))
		return false;
	for (size_t i = 0; i < strlen(remote) / 8; i++)
		address[i] = (uint32_t)strtoul(memcpy(word, remote + 8 * i, 8), NULL, 16);
	*peer = strlen(remote) == 8 ? access_make_network(ACCESS_IPV4, address, 32) :
	    access_make_network(ACCESS_IPV6, address, 128);
	return true;
}

const char *
peers_name_busiest_tcp(const struct endpoints *endpoints, size_t most, char *text)
{
	struct access_entry *peers = calloc(most, sizeof(*peers));
	int64_t deadline_ns = clock_now_ns() + SCAN_MAX_NS;
	const char *result;
	char line[256];
	size_t count = 0;

	for (int i = 0; peers != NULL && i < 2; i++) {
		FILE *table = fopen(i == 0 ? "/proc/self/net/tcp" : "/proc/self/net/tcp6", "re");

		if (table == NULL)
			continue;
		while (count < most && clock_now_ns() < deadline_ns && fgets(line, sizeof(line), table) != NULL)
			if (parse_peer(line, endpoints, &peers[count]))
				count++;
		fclose(table);
	}
	result = count > 0 ? peers_name_busiest(peers, count, text) : NULL;
	free(peers);
	return result;
}
