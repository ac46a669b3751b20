/* The system calls with which children.h starts and follows processes. They
 * make no decision, so that the simulation can replace them and run the rest.
 * For a process with one thread. */
#pragma once

#include <poll.h>

#include "ctl/server/children.h"

/* Take over SIGCHLD, SIGINT, SIGTERM and SIGHUP, and return a descriptor from
 * which they are read. Errors: those of signalfd(2) */
MUST_CHECK int subprocess_watch_signals(void);

/* The next pending signal, or 0. */
int subprocess_next_signal(int signals);

/* Run `child->main` in a new process, which dies with its parent. If the child
 * has a name, `*ret_output` is a pipe with its stdout and stderr. It is -1
 * otherwise. The caller closes it. Returns the pid, or -1 after a message. */
pid_t subprocess_start(const struct child *child, int *ret_output);

/* poll(2) for the signals, which come first, and for outputs. */
void subprocess_poll(struct pollfd *fds, size_t n, int ms);

/* read(2) of an output, without waiting. */
ssize_t subprocess_read(int output, char *ret_bytes, size_t size);

/* kill(2) of a child that has not been reaped. */
void subprocess_signal(pid_t pid, int signo);

/* waitpid(2) for any child, without waiting. */
pid_t subprocess_reap(int *ret_status);
