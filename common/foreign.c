#include "common/foreign.h"

#include <stdbool.h>
#include <string.h>

#define HTTP_HEAD "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: 98\r\n" \
	"Logbroker-Stored: no\r\nConnection: close\r\n\r\n"
#define HTTP_BODY "this port speaks the broker's own protocol; for HTTP, use the port of loggateway(8), usually 9094\n"

_Static_assert(sizeof(HTTP_BODY) - 1 == 98, "Content-Length must match the body");

static bool
is_capital(uint8_t byte)
{
	return byte >= 'A' && byte <= 'Z';
}

enum foreign_kind
foreign_identify(const uint8_t *start)
{
	if (memcmp(start, "PROX", 4) == 0 || memcmp(start, "\r\n\r\n", 4) == 0)
		return FOREIGN_PROXY;
	/* Read as a length, any method exceeds 1 GiB, the largest max_frame_bytes. */
	if (is_capital(start[0]) && is_capital(start[1]) && is_capital(start[2]) && (is_capital(start[3]) || start[3] == ' '))
		return FOREIGN_HTTP;
	return start[0] == 0x16 && start[1] == 0x03 ? FOREIGN_TLS : FOREIGN_KINDS;
}

const char *
foreign_choose_answer(const uint8_t *start)
{
	if (foreign_identify(start) != FOREIGN_HTTP)
		return NULL;
	return memcmp(start, "HEAD", 4) == 0 ? HTTP_HEAD : HTTP_HEAD HTTP_BODY;
}
