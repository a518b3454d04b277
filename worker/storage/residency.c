#include "worker/storage/residency.h"

#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/clock.h"
#include "worker/storage/syscalls.h"

enum {
	SMALLEST_PAGE_BYTES = 4096,
	/* Takes addresses, not memory. All open segments share the address space. */
	WINDOW_BYTES = (sizeof(void *) > 4 ? 256 : 2) * RESIDENCY_MAX_BYTES,
	KNOWN_NS = 5 * CLOCK_NS_PER_MS,
};

/* Moves the window to the page at `from`, unless it holds the range. It may reach beyond the end of a file that grows. */
static int
map_window(struct residency *residency, int fd, int64_t from, int64_t end)
{
	void *map;

	if (residency->map != NULL && from >= residency->map_position && end <= residency->map_position + WINDOW_BYTES)
		return 0;
	map = mmap(NULL, WINDOW_BYTES, PROT_READ, MAP_SHARED, fd, from);
	if (map == MAP_FAILED)
		return -1;
	residency_end(residency);
	*residency = (struct residency){ .map = map, .map_position = from };
	return 0;
}

static int64_t
smaller(int64_t a, int64_t b)
{
	return a < b ? a : b;
}

/* Asks the kernel about the pages of these bytes and keeps the answer, if the first one is in memory. */
static void
ask(struct residency *residency, int fd, int64_t position, int64_t bytes)
{
	int64_t page = sysconf(_SC_PAGESIZE);
	int64_t first = position - position % page;
	size_t count = (size_t)((position + bytes - first + page - 1) / page), i = 0;
	uint8_t pages[RESIDENCY_MAX_BYTES / SMALLEST_PAGE_BYTES + 1];

	residency->known_end = 0;
	if (map_window(residency, fd, first, first + (int64_t)count * page) == -1
	    || syscalls.mincore(residency->map + (first - residency->map_position), count * (size_t)page, pages) == -1)
		return;
	while (i < count && (pages[i] & 1) != 0)
		i++;
	residency->known_from = first;
	residency->known_end = first + (int64_t)i * page;
	residency->known_until_ns = clock_now_ns() + KNOWN_NS;
}

int64_t
residency_bytes(struct residency *residency, int fd, int64_t position, int64_t bytes)
{
	int64_t wanted = smaller(bytes, RESIDENCY_MAX_BYTES);

	if (position < residency->known_from || position + wanted > residency->known_end ||
	    clock_now_ns() >= residency->known_until_ns)
		ask(residency, fd, position, wanted);
	return position < residency->known_end ? smaller(residency->known_end - position, wanted) : 0;
}

void
residency_end(struct residency *residency)
{
	if (residency->map != NULL)
		munmap(residency->map, WINDOW_BYTES);
	memset(residency, 0, sizeof(*residency));
}
