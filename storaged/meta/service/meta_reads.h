/* The read-only RPCs of the metadata service. Reads are linearizable: the
 * leader confirms its leadership (shard_read()), then reads from the last
 * commit, which costs microseconds. ShardStats describes this replica, whether
 * or not it is the leader. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/jobs/coding_search.h"
#include "storaged/meta/jobs/healer.h"
#include "storaged/meta/jobs/rewriter.h"
#include "storaged/meta/service/lease_service.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/meta/txn/txn_runner.h"

/* Maximum entries in a reply, regardless of the limit in the request. */
constexpr unsigned META_DIR_LIMIT = 4096;
constexpr unsigned META_LAYOUT_LIMIT = 8192;

struct cluster_view;
struct data_keys;
struct meta_reads;

/* All arguments are borrowed. `txns` schedules the retry of a read that a
 * transaction's lock or a lease has blocked. Errors: -ENOMEM */
MUST_CHECK int meta_reads_new(struct shard *shard,
                              struct txn_shard *txns,
                              struct shared_leases *shared_leases,
                              struct lease_service *lease_service,
                              const struct cluster_view *view,
                              struct meta_reads **ret_reads);

/* Set the background jobs on which ShardStats reports, and the keys, which may
 * be NULL; all are borrowed. Call it before the first request. */
void meta_reads_set_jobs(struct meta_reads *reads,
                         struct healer *healer,
                         struct rewriter *rewriter,
                         struct coding_search *codings,
                         const struct data_keys *keys);

/* No read may be in progress. NULL is allowed. */
void meta_reads_free(struct meta_reads *reads);

/* Build a ShardStats reply, which the caller frees. Errors: -EREMCHG the
 * database is closed; -EIO, -EBADMSG, -ENOMEM */
MUST_CHECK int meta_reads_get_stats(struct meta_reads *reads,
                                    Gabion__ShardStatsReply **ret_reply);

/* Serve and consume a request of RPCS_OF_META_READS, or one for ShardStats. */
void meta_reads_serve(struct meta_reads *reads, struct rpc_request *rpc);
void meta_reads_serve_stats(struct meta_reads *reads, struct rpc_request *rpc);
