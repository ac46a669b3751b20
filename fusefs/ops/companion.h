/* Starts the small processes that do what a client cannot do itself, such as
 * cleaning up after its death. */
#pragma once

#include <sys/types.h>

#include "common/err.h"

/* Execute this program with `name` as its only argument. Up to four
 * descriptors, which must be above 2, get the numbers from 0 on, and
 * it has no others. It gets its own session, to survive a signal to the process
 * group. `ret_pid` may be NULL. Errors: those of posix_spawn(3) */
MUST_CHECK int companion_spawn(char *name,
                               const int *fds,
                               int n_fds,
                               pid_t *ret_pid);

/* In that process: take the name, and block all signals. */
void companion_begin(const char *name);
