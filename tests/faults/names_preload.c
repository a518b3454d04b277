/* For LD_PRELOAD: a name service that knows no user and no group. Each lookup sets errno to NAMES_ERRNO. */
#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdlib.h>

static void *
fail_lookup(const char *name)
{
	const char *number = getenv("NAMES_ERRNO");

	(void)name;
	errno = number != NULL ? (int)strtol(number, NULL, 10) : 0;
	return NULL;
}

struct passwd *
getpwnam(const char *name)
{
	return fail_lookup(name);
}

struct group *
getgrnam(const char *name)
{
	return fail_lookup(name);
}
