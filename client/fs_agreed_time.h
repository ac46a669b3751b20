/* The time on which a majority of the nodes' hosts agree, for a front end. See
 * proto/time/agreed_time.h. Thread-safe. */
#pragma once

#include <stdint.h>

#include "common/err.h"

struct client;

/* Get the agreed time in nanoseconds since the epoch. Whatever deletes by age
 * must use it. It costs at most one RPC per second, and blocks for about two
 * seconds if nodes are unresponsive. For a timestamp, use clock_real_ns().
 *
 * Errors: -EAGAIN  There is no agreement: delete nothing, and retry later. */
MUST_CHECK int fs_agreed_time(struct client *client, int64_t *ret_ns);

/* As fs_agreed_time(), but it measures and blocks only if the last periodic
 * measurement has left no agreed time. For the path of a request. */
MUST_CHECK int fs_agreed_time_cached(struct client *client, int64_t *ret_ns);
