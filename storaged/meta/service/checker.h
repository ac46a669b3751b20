/* Scans a shard's whole database on request, for consistency checks
 * (meta_check.h) and lists of cross-shard references (meta_crossings.h). Scans
 * run one at a time on a dedicated thread. A client starts a scan and polls
 * until it is done, so no RPC blocks on it. The last result of each kind is
 * kept. */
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

/* Stop the thread and cancel the scan in progress. */
void checker_stop(struct checker *checker);

/* Serve and consume a CheckShard request for this cluster. */
void checker_serve(struct checker *checker, struct rpc_request *rpc);

/* Serve and consume a ListCrossings request for this cluster. Only the leader
 * provides lists, so that they reflect the current state of the shard. */
void checker_serve_list(struct checker *checker, struct rpc_request *rpc);
