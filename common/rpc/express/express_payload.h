/* Lets a server choose the memory into which express connections receive the
 * large payloads of one method, so that its handler need not copy them.
 * Thread-safe. */
#pragma once

#include <stddef.h>

#include "common/buf.h"
#include "common/rpc/rpc_method.h"

/* Return a buffer for a payload of `size` bytes, which are to begin at
 * `*ret_offset`, or NULL to have it on the heap. The start of the request is
 * received before that offset. A handler may overwrite all of the buffer but
 * the payload. It runs on a poller, before the call is authorized. */
typedef struct buf *express_payload_cb(size_t size, size_t *ret_offset);

/* Set the method and its callback, for all servers of the process. */
void express_payload_place(const struct rpc_method *method,
                           express_payload_cb *place);
