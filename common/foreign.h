/* Recognizes clients of other protocols at a port of the broker's protocol, by their first four bytes. Does no I/O. */
#ifndef COMMON_FOREIGN_H
#define COMMON_FOREIGN_H

#include <stdint.h>

enum foreign_kind { FOREIGN_HTTP, FOREIGN_TLS, FOREIGN_PROXY, FOREIGN_KINDS };

/* `start` is a length field that the caller has refused. Returns FOREIGN_KINDS for an unknown protocol. */
enum foreign_kind foreign_identify(const uint8_t *start);

/* Returns the text to send before closing, or NULL. It says that nothing was stored, so it must not follow a request. */
const char *foreign_choose_answer(const uint8_t *start);

#endif
