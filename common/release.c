/* See release.h. */
#include "common/release.h"

#include <string.h>

_Static_assert(sizeof(PACKAGE_VERSION) - 1 <= sizeof(release_own.version), "choose a shorter version");

const struct release release_own = { PACKAGE_VERSION };

bool
release_is_own(const struct release *release)
{
	return memcmp(release, &release_own, sizeof(*release)) == 0;
}
