/* `logbroker restore --guard`: keeps a broker from starting empty while a backup has its records. Changes nothing. */
#ifndef CLIENT_GUARD_H
#define CLIENT_GUARD_H

/* `root` is a destination, or holds some. Reports what it finds, and returns an enum tool_exit; TOOL_RANGE: restore first. */
int guard_check(const char *root, const char *data_dir);

#endif
