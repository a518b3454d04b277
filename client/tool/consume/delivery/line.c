/* See line.h. */
#include "client/tool/consume/delivery/line.h"

#include <stdlib.h>
#include <string.h>

bool
line_is_plain(const char *line)
{
	const char *first = line + strspn(line, " ");
	bool assigns = memchr(first, '=', strcspn(first, " ")) != NULL;

	return !assigns && line[strspn(line, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789 +,-./:=@_")] == '\0';
}

char **
line_split(const char *line)
{
	size_t bytes = strlen(line) + 1, slots = bytes / 2 + 1, n = 0;
	char **words = malloc(slots * sizeof(*words) + bytes), *rest;

	if (words == NULL)
		return NULL;
	words[0] = strtok_r(memcpy(words + slots, line, bytes), " ", &rest);
	while (words[n] != NULL)
		words[++n] = strtok_r(NULL, " ", &rest);
	return words;
}

/*
 * Returns the first of these characters outside quotes and comments, or the line's end. || and >| do not count as a |.
 * Returns nullptr if the line ends inside a quote.
 */
static const char *
scan_line(const char *at, const char *operators)
{
	bool begins_word = true;
	char quote = 0;

	for (; *at != '\0'; at++) {
		bool escapes = *at == '\\' && quote != '\'' && at[1] != '\0';
		bool is_other_operator = quote == 0 && (*at == '|' || *at == '>') && at[1] == '|';
		bool is_comment = begins_word && *at == '#';

		begins_word = quote == 0 && strchr(" \t\n;&", *at) != NULL;
		if (is_comment)
			at += strcspn(at, "\n") - 1;
		else if (escapes || is_other_operator)
			at++;
		else if (*at == quote)
			quote = 0;
		else if (quote == 0 && (*at == '\'' || *at == '"'))
			quote = *at;
		else if (quote == 0 && strchr(operators, *at) != NULL)
			break;
	}
	return quote == 0 ? at : nullptr;
}

static const char *
find_operator(const char *at, const char *operators)
{
	const char *found = scan_line(at, operators);

	return found != nullptr ? found : at + strlen(at);
}

bool
line_needs_bash(const char *line)
{
	for (const char *end; *(line += strspn(line, " \t\n;&")) != '\0'; line = end) {
		bool is_set = strncmp(line, "set", 3) == 0 && strspn(line + 3, " \t") > 0;

		end = find_operator(line, ";&\n");
		if (is_set && memmem(line, (size_t)(end - line), "pipefail", strlen("pipefail")) != NULL)
			return true;
	}
	return false;
}

/* The patterns of a `case` follow " in" or ";;", and end with ")". Returns that end if they follow `at`, and otherwise `at`. */
static const char *
skip_patterns(const char *at)
{
	const char *first, *end;

	if (strncmp(at, ";;", 2) == 0)
		first = at + 2;
	else if (strncmp(at, " in", 3) == 0 && strspn(at + 3, " \t\n") > 0)
		first = at + 3;
	else
		return at;
	first += strspn(first, " \t\n");
	end = find_operator(first, "();&\n");
	return *end == ')' && strncmp(first, "esac", 4) != 0 && strstr(end, "esac") != NULL ? end : at;
}

bool
line_hides_failure(const char *line)
{
	const char *at = find_operator(line, "|; ");

	if (line_needs_bash(line))
		return false;
	/* The scan has taken the wrong text for a quote, as in "$(tr -d '"')" or a here-document with an apostrophe. */
	if (scan_line(line, "") == nullptr)
		return strchr(line, '|') != nullptr;
	while (*at != '\0' && *at != '|')
		at = find_operator(skip_patterns(at) + 1, "|; ");
	return *at == '|';
}
