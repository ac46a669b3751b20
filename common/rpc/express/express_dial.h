/* The opening of one express connection, on the thread of the timers:
 *
 *   get a ticket over gRPC ──▶ connect ──▶ open the wire */
#pragma once

#include "common/rpc/express/express_wire.h"

struct express_dial;

/* `cq` is that of the timers. Returns NULL when out of memory. */
struct express_dial *express_dial_start(grpc_channel *channel,
                                        grpc_completion_queue *cq);

/* Continue without blocking. On success the caller owns `*ret_wire`.
 *
 * Errors: -EAGAIN      Call again soon.
 *         -EOPNOTSUPP  The server has no express connections, or is too far
 *                      away to gain from one.
 *         -EBUSY       There is no ticket, or no descriptor, at present.
 *         any other    The connection has failed. */
MUST_CHECK int express_dial_step(struct express_dial *dial,
                                 struct express_wire **ret_wire);

/* From any thread. NULL is allowed. */
void express_dial_free(struct express_dial *dial);
