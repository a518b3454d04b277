/*
 * Parses sizes and times, for broker.ini and for the tool's options. Ranges and error messages belong to the caller.
 *
 * A number is decimal, has no sign and may have a fraction after a point. Blanks may separate it from its unit. Units
 * ignore case. A result that does not fit is INT64_MAX, so the caller's range check refuses it.
 */
#ifndef COMMON_UNITS_H
#define COMMON_UNITS_H

#include <stdint.h>

/* Microseconds in the unit of a bare number. */
enum units_default { UNITS_REQUIRED = 0, UNITS_MILLISECONDS = 1000, UNITS_SECONDS = 1000000 };

/*
 * Parses "4096", "10GB" (powers of 1000), "10G" or "1.5 GiB" (powers of 1024), rounding up to whole bytes. Returns 0, or -1
 * if the text is not a size.
 */
int units_parse_size(const char *text, int64_t *bytes);

/*
 * Parses "30m", "0.5s", "7 days" or "1h30min" (larger units first), rounding up to whole microseconds. Returns 0, or -1 if
 * the text is not a time.
 */
int units_parse_time(const char *text, enum units_default bare, int64_t *us);

#endif
