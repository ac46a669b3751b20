/* The child process that calls stat on the client's own mount, so that the
 * kernel corrects its caches. A thread of the client could not be killed while
 * it waited for the client.
 *
 * The functions that wait do so for about a second at most. None reports a
 * failure, so the caller checks the effect. Thread-safe. */
#pragma once

#include <stdint.h>
#include <sys/types.h>

/* The child is this program, executed with this name as its only argument. */
#define STAT_CHILD_NAME "gabion-stat"

/* The size that the kernel has of the file, or UINT64_MAX. Sends no request,
 * and needs no child. */
uint64_t stat_child_known_size(int fd);

/* Have the kernel fetch the file's size until it has taken a smaller one. */
void stat_child_refresh(int file);

/* Have the kernel look up an absolute path of the process. */
void stat_child_look_up(pid_t process, const char *path);

/* Have it do so several times within the next 0.2 s. Does not wait. */
void stat_child_look_up_later(pid_t process, const char *path);

/* The main function of the child. */
[[noreturn]] void stat_child_run(void);
