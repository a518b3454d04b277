/*
 * Parts of the kernel's interface that older headers lack. The values are fixed, so a program built with older headers
 * still uses these features on a kernel that has them.
 */
#ifndef WORKER_COMPAT_H
#define WORKER_COMPAT_H

#include <stdint.h>
#include <sys/stat.h>

#ifdef STATX_DIOALIGN		/* Linux 6.1 */
#define COMPAT_DIO_OFFSET_ALIGN(stx) ((stx)->stx_dio_offset_align)
#else
#define STATX_DIOALIGN 0x2000U
typedef uint32_t compat_word __attribute__((may_alias));
#define COMPAT_DIO_OFFSET_ALIGN(stx) (((compat_word *)(stx))[0x9C / sizeof(compat_word)])
#endif

#endif
