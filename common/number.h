/* Parses whole numbers: decimal digits of any length, without sign or blanks. Error messages belong to the caller. */
#ifndef COMMON_NUMBER_H
#define COMMON_NUMBER_H

#include <stdint.h>

/* Moves *text past its leading digits. Returns their value, or -1 if there are none or the value exceeds `max`. */
int64_t number_take(const char **text, int64_t max);

/* Returns the value of the whole text, or -1 if it is not a number from 0 to `max`. */
int64_t number_parse(const char *text, int64_t max);

#endif
