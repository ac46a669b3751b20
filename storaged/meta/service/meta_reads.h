/* The calls of the metadata service that only read: Lookup, GetAttr, ReadDir,
 * ReadLink, GetXattr, GetLayout, FindLock, ListObjects, FindExtents, FindNames,
 * and ShardStats. Reads are linearizable: the leader makes sure that it still
 * is one (shard_read()), then reads from the last commit, which costs
 * microseconds. ShardStats tells of this replica, whether it leads or not. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/jobs/healer.h"
#include "storaged/meta/jobs/rewriter.h"
#include "storaged/meta/service/share_service.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/meta/txn/txn_runner.h"

#define META_READS_METHODS 11u

/* Most that a reply lists, whatever the request asks for. */
#define META_DIR_LIMIT    4096u
#define META_LAYOUT_LIMIT 8192u

struct meta_reads;

/* All are borrowed. By `txns` a read that meets the lock of a transaction
 * or a lease is tried again a little later. Errors: -ENOMEM */
MUST_CHECK int meta_reads_new(struct shard *shard,
                              struct txn_shard *txns,
                              struct shares *shares,
                              struct share_service *sharing,
                              struct meta_reads **ret_reads);

/* Whose speeds ShardStats tells; borrowed. Before any request. */
void meta_reads_set_keepers(struct meta_reads *reads,
                            struct healer *healer,
                            struct rewriter *rewriter);

/* No read is under way any more. NULL is allowed. */
void meta_reads_free(struct meta_reads *reads);

/* What ShardStats answers, to be freed by the caller. Errors: -EREMCHG the
 * database is closed; -EIO, -EBADMSG, -ENOMEM */
MUST_CHECK int meta_reads_get_stats(struct meta_reads *reads,
                                    Gabion__ShardStatsReply **ret_reply);

/* The methods, by place: 0..META_READS_METHODS-1. Static. */
const struct meta_method *meta_reads_method(size_t place);

/* Serve a request of the method, for this cluster; consumes it. */
void meta_reads_serve(struct meta_reads *reads,
                      size_t place,
                      struct rpc_request *rpc);
