/* Starting another program. Thread-safe. */
#pragma once

#include <spawn.h>
#include <sys/types.h>

#include "common/err.h"

/* The new process gets `fd` as `number`, even if `fd` closes on exec. An `fd`
 * of -1 is skipped. */
struct spawn_fd {
    int fd, number;
};

/* All pointers are borrowed. Only `argv` is required. */
struct spawn {
    const char *const *argv;
    const char *program;    /* NULL: argv[0]. A bare name is searched in PATH */
    char *const *variables; /* NULL: those of this process */
    const char *directory;  /* NULL: that of this process */
    const struct spawn_fd *fds; /* in the order in which they are copied */
    size_t n_fds;
    int close_from; /* afterwards, the first descriptor to close; 0: none */
    /* Of posix_spawnattr_setflags(3). SETSIGMASK unblocks all signals,
     * SETSIGDEF resets SIGPIPE, and SETPGROUP begins a new group. */
    short flags;
};

/* `ret_pid` may be NULL. Errors, for err_exec_text(): those of posix_spawn(3)
 */
MUST_CHECK int spawn_start(const struct spawn *spawn, pid_t *ret_pid);

/* Start the program, wait for it, and return its status as waitpid(2) has it.
 * Errors: those of spawn_start(); -ECHILD this process ignores SIGCHLD */
MUST_CHECK int spawn_run(const struct spawn *spawn);
