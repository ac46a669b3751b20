/* Fetches a copy of a shard's database from another node (copy_source.h). */
#pragma once

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "storaged/meta/db/meta_db.h"

struct copy_fetch {
    /* Destination, which must not be a database in use. An existing file is
     * replaced. */
    const char *path;
    uint64_t cluster;
    struct meta_shard_id id;
    uint64_t applied_min; /* minimum applied index of the copy */
    uint64_t reserve;     /* bytes of the filesystem to leave free */
    struct rpc_client *rpc;
    struct rpc_peer *const *peers; /* borrowed: the nodes to try, in order */
    size_t n_peers;
    const atomic_bool *cancel; /* abort when true; NULL: never */
    /* how long a node may be unresponsive, or make no progress on its copy; 0:
     * 20000 */
    int64_t stall_timeout_ms;

    /* Called after each chunk has arrived. May be NULL. */
    void (*progress)(void *context, uint64_t done, uint64_t size);
    void *context; /* borrowed, for progress */
};

/* Fetch the copy, verify it (each chunk, the whole file, each page,
 * quick_check, cluster and shard, applied index) and make its content durable
 * at `path`. meta_replace() makes its name durable. Blocks. Memory use grows by
 * only four bytes per mebibyte of the database. If a connection breaks, the
 * transfer waits for it and resumes, provided that the node still has the copy.
 * The next node is tried if a node is unreachable from the start, provides no
 * copy, or provides a bad one. On failure nothing is left at `path`.
 *
 * `*ret_applied` is the index of the last entry in the copy.
 *
 * Errors, from the last node tried and described in `msg`: -ECANCELED; -ENOSPC
 * on either node; -EHOSTUNREACH, -ETIMEDOUT; -ENOENT the node does not have the
 * shard; -EREMCHG it has not applied enough; -ESTALE different cluster or
 * shard; -EBADMSG, -EPROTO bad copy; -EINVAL different format, or no nodes were
 * given; -EIO, -ENOMEM */
MUST_CHECK int copy_fetch_run(const struct copy_fetch *fetch,
                              uint64_t *ret_applied,
                              struct errmsg *msg);
