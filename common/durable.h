/*
 * Flushes for data that a promise depends on. Each function is the system call of its name, but also fails if ext4 has aborted
 * its journal and the call has hidden that. They return 0, or -1 with errno. Any thread.
 */
#ifndef COMMON_DURABLE_H
#define COMMON_DURABLE_H

int durable_fdatasync(int fd);
int durable_fsync(int fd);
int durable_syncfs(int fd);

#endif
