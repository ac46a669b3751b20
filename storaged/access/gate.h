/* A bound on the connections that a process accepts, at all its ports together:
 * half of RLIMIT_NOFILE, so that descriptors are left for its files; and half
 * of that from one address, so that one machine cannot keep the others out. Who
 * is too many is closed before a byte is read, and logged. Thread-safe. */
#pragma once

#include <sys/socket.h>

#include "common/err.h"

/* However many descriptors there are. A mount has two connections. */
#define GATE_CONNECTIONS_MAX      16384u
#define GATE_HOST_CONNECTIONS_MAX 1024u

/* A connection that is closed may count for so long. */
#define GATE_SWEEP_MS 100

/* As accept4(2) on a `listener` that does not block: the descriptor of the next
 * connection that is within the bounds. The caller owns it, and just closes it.
 *
 * Errors: -EAGAIN there is none, or no descriptor or memory for it; the others
 * of accept4(2) */
MUST_CHECK int gate_accept(int listener,
                           struct sockaddr *ret_address,
                           socklen_t *address_size,
                           int flags);
