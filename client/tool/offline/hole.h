/* Recognizes the holes that a power cut leaves in the unflushed end of a log, where the disk wrote later sectors first. */
#ifndef CLIENT_HOLE_H
#define CLIENT_HOLE_H

#include "client/tool/offline/look.h"

/*
 * `look` is of the active segment `fd` of a stopped broker, and has a finding. If its first one is such a hole, the log ends there,
 * as it will after the next start, and one note replaces all findings.
 */
void hole_judge(struct look *look, int fd);

#endif
