/* See selection.h. */
#include "client/tool/cli/selection.h"

#include "common/number.h"

enum { PARTITION_MAX = 99998 };

int32_t
selection_next(const char **text)
{
	const char *end = *text;
	int64_t number = number_take(&end, PARTITION_MAX);

	if (number >= 0)
		*text = end + (end[0] == ',' && end[1] != '\0');
	return (int32_t)number;
}

size_t
selection_count(const char *text)
{
	size_t count = 0;

	for (int32_t partition; (partition = selection_next(&text)) >= 0; count++)
		if (selection_has(text, partition))
			return 0;
	return *text == '\0' ? count : 0;
}

bool
selection_has(const char *text, int32_t partition)
{
	int32_t listed = partition;

	while (text != NULL && (listed = selection_next(&text)) >= 0 && listed != partition)
		continue;
	return listed >= 0;
}
