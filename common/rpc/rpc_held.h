/* Long polls whose reason to abort can arise without notice. */
#pragma once

#include "common/rpc/rpc_client.h"

/* As rpc_call_long_poll(), but `should_abort` is also called every
 * `period_ms`. The result is in `call->rc`. */
void rpc_call_held(struct rpc_client *client,
                   struct rpc_peer *peer,
                   struct rpc_call *call,
                   rpc_should_abort *should_abort,
                   void *context,
                   int64_t period_ms);
