/* Recognizes a file's encoding, compression or format by its first bytes, so that a message can name it. Converts nothing. */
#ifndef COMMON_SIGNATURE_H
#define COMMON_SIGNATURE_H

#include <stdbool.h>
#include <stddef.h>

/* Returns the length of a leading UTF-8 byte order mark, or 0. */
size_t signature_bom_bytes(const void *start, size_t size);

/* Returns iconv's name for text in UTF-16 or UTF-32, else NULL. Without a byte order mark, the text must begin with ASCII. */
const char *signature_wide_encoding(const void *start, size_t size);

/* Returns the command that decompresses the data ("zcat"), or NULL if it is not compressed. */
const char *signature_decompressor(const void *start, size_t size);

/*
 * Returns true if the first 512 bytes have a NUL, as those of most binary files do. Leading NULs do not count, because a log begins
 * with a hole after copytruncate.
 */
bool signature_has_nul(const void *start, size_t size);

/* Returns the name of a binary format ("Parquet"), or NULL. */
const char *signature_binary_format(const void *start, size_t size);

#endif
