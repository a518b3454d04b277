/* Explains segment files that the manifest does not list. The result is advice; it never changes what belongs to the log. */
#ifndef CLIENT_UNLISTED_H
#define CLIENT_UNLISTED_H

#include "client/tool/offline/finding.h"
#include "worker/recovery/survey.h"

/* Returns false if the file belongs to the log or no longer exists; otherwise true, with a finding. */
bool unlisted_explain(const struct survey *survey, int dir_fd, const struct listing_segment *file, struct finding *finding);

#endif
