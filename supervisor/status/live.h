/* The files of the live page with their routes. The build generates the list from live/ with embed.sh. */
#ifndef SUPERVISOR_LIVE_H
#define SUPERVISOR_LIVE_H

#include "supervisor/status/http.h"

extern const struct http_page live_pages[];

#endif
