/* Limits the connections that a process accepts, over all its ports. The total
 * is at most half of RLIMIT_NOFILE, which leaves descriptors for files. One
 * address gets at most half of that, so that one machine cannot lock out the
 * others. An excess connection is logged and closed before any byte is read.
 * The kernel closes the connection of a machine that has vanished, after about
 * a minute. Express connections are passed on and not counted, because they
 * have a budget of their own. Thread-safe. */
#pragma once

#include <sys/socket.h>

#include "common/err.h"

/* Upper limits regardless of RLIMIT_NOFILE. A mount uses two connections. */
constexpr unsigned CONNECTION_LIMIT_TOTAL = 16384;
constexpr unsigned CONNECTION_LIMIT_PER_HOST = 1024;

/* A closed connection may still count against the limits for this long. */
constexpr int CONNECTION_LIMIT_SWEEP_MS = 100;

/* Like accept4(2) on a non-blocking `listener`: return the descriptor of the
 * next connection that is within the limits. The caller owns it and releases it
 * with a plain close(2).
 * Errors: -EAGAIN no connection is pending, or no descriptor or memory is
 *         available for it; the others of accept4(2) */
MUST_CHECK int connection_limit_accept(int listener,
                                       struct sockaddr *ret_address,
                                       socklen_t *address_size,
                                       int flags);
