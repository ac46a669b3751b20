/* Starts the small processes that do what a client cannot do itself, such as
 * cleaning up after its death. */
#pragma once

#include <sys/types.h>

#include "common/err.h"

/* Execute this program with `name` as its only argument. Up to four
 * descriptors, which must be above 2, get the numbers from 0 on, and
 * it has no others. It gets its own session, to survive a signal to the process
 * group. `ret_pid` may be NULL. Errors: those of posix_spawn(3) */
MUST_CHECK int companion_spawn(const char *name,
                               const int *fds,
                               int n_fds,
                               pid_t *ret_pid);

/* In that process: take the name, and block all signals. */
void companion_begin(const char *name);

constexpr unsigned COMPANION_FDS_MAX = 8;

/* A message on a Unix socket of packets. */
struct companion_message {
    pid_t pid; /* the process that it concerns */
    int fds[COMPANION_FDS_MAX];
    size_t n_fds;
};

/* Does not wait. The descriptors stay the caller's.
 * Errors: those of sendmsg(2) */
MUST_CHECK int companion_send(int socket,
                              const struct companion_message *message);

/* `flags` are those of recvmsg(2). Returns whether there was a message. The
 * caller owns its descriptors, and the unused ones are -1. */
bool companion_receive(int socket,
                       int flags,
                       struct companion_message *ret_message);
