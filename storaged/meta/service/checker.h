/* Looks through a shard's whole database on request: checks of it
 * (meta_check.h) and lists of what leads to other shards (meta_crossings.h), in
 * a thread of their own, one at a time. Who wants one begins it and asks until
 * it is done, so no call waits for it; the last result of each kind is kept. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/shard/shard.h"

struct checker;

/* `shard` is borrowed. Errors: -ENOMEM */
MUST_CHECK int checker_new(struct shard *shard, struct checker **ret_checker);
void checker_free(struct checker *checker); /* NULL is allowed */

/* Start the thread. Errors: -EAGAIN */
MUST_CHECK int checker_start(struct checker *checker);

/* End the thread, and the check that is under way. */
void checker_stop(struct checker *checker);

/* Serve a CheckShard for this cluster; consumes it. */
void checker_serve(struct checker *checker, struct rpc_request *rpc);

/* Serve a ListCrossings for this cluster; consumes it. Only the leader has
 * lists, so that they are of what the shard is now. */
void checker_serve_list(struct checker *checker, struct rpc_request *rpc);
