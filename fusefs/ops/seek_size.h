/* Lowers the kernel's size of a file for a thread that waits in lseek(2).
 *
 * For SEEK_END the kernel sends one GETATTR. If an invalidation crosses that,
 * it discards the reply and uses the size that it has. No notification lowers a
 * size, but the reply to another GETATTR does, so a child process calls stat on
 * the thread's descriptor. A thread of the client could not be killed while it
 * waited for the client. */
#pragma once

#include "client/api/fs_cache.h"

/* The child is this program, executed with this name as its only argument. */
#define SEEK_SIZE_NAME "gabion-stat"

/* Waits for about a second at most. */
fs_size_lowerer seek_size_lower;

/* The main function of the child. */
_Noreturn void seek_size_run(void);
