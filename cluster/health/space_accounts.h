/* Where the disk space of a cluster is (docs/design/usage.md). */
#pragma once

#include "cluster/health/cluster_status.h"
#include "cluster/health/object_accounts.h"

struct space_accounts {
    uint64_t sizes[ACCOUNTS]; /* bytes on the disks, by enum account */
    uint64_t total;           /* of the ACCOUNTS_ON_DISK: the nodes' files */
    /* Set aside but not written, with the parity of each file's policy. */
    uint64_t preallocated;
    uint64_t backup_ms; /* until the last hold of a backup ends; 0: none */
    bool has_trash;     /* removed files may go to the trash */
    /* A node or a shard has not replied, or the time has not sufficed for all
     * objects. The others then stand in for the rest. */
    bool is_estimate;
};

/* Examine the objects of all shards for about `timeout_ms` at most, and compare
 * them with what the nodes have reported in `status`. It needs the identity of
 * an administrator or a node.
 *
 * Errors: -EOPNOTSUPP the cluster is below FEATURE_LEVEL_DORMANCY; -ENOMEM;
 * that with which the shards refuse, as -EACCES */
MUST_CHECK int space_accounts_query(struct rpc_client *rpc,
                                    const struct cluster_status *status,
                                    int64_t timeout_ms,
                                    struct space_accounts *ret_accounts);
