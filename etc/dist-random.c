/*
 * For make dist-binary. A static libevent refers to these two functions, which glibc has only since 2.36. With them, a build on
 * Debian 12 also runs on Ubuntu 22.04 and RHEL 9.
 */
#include <sys/random.h>

#include <errno.h>
#include <stdint.h>
#include <stdlib.h>

void arc4random_buf(void *to, size_t bytes);
uint32_t arc4random(void);

void
arc4random_buf(void *to, size_t bytes)
{
	for (size_t done = 0; done < bytes;) {
		ssize_t got = getrandom((char *)to + done, bytes - done, 0);

		if (got >= 0)
			done += (size_t)got;
		else if (errno != EINTR)
			abort();
	}
}

uint32_t
arc4random(void)
{
	uint32_t number = 0;

	arc4random_buf(&number, sizeof(number));
	return number;
}
