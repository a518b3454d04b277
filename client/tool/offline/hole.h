/* Recognizes the holes that a power cut leaves in the unflushed end of a log, where the disk wrote later sectors first. */
#ifndef CLIENT_HOLE_H
#define CLIENT_HOLE_H

#include "client/tool/offline/look.h"

/*
 * `look` describes the active segment `fd` of a stopped broker, and has at least one finding. If the first finding is a hole, this
 * ends the log there, as the next start will, and replaces all findings with one note.
 */
void hole_judge(struct look *look, int fd);

#endif
