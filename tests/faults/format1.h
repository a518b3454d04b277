/* Turns a log's directory into one that the next start must convert. */
#ifndef TESTS_FORMAT1_H
#define TESTS_FORMAT1_H

enum format1_kind {
	FORMAT1_LISTED,		/* sealed.list instead of the manifest, as the first release writes a log */
	FORMAT1_BARE,		/* segments only */
	FORMAT1_DOWNGRADED,	/* sealed.list, and a manifest from before the later rolls and the last retention */
	FORMAT1_KINDS
};

/* `path` is the directory of a closed log. Does nothing if it has no manifest. */
void format1_make(const char *path, enum format1_kind kind);

#endif
