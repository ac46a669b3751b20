/* Fetches a copy of a shard's database from another node (copy_source.h). */
#pragma once

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "storaged/meta/db/meta_db.h"

struct copy_fetch {
    const char *path; /* where the copy goes: no database that is in use. What
                         is there is replaced */
    uint64_t cluster;
    struct meta_shard_id id;
    uint64_t applied_min; /* what the copy must have applied */
    uint64_t reserve;     /* bytes of the filesystem to leave free */
    struct rpc_client *rpc;
    struct rpc_peer *const *peers; /* borrowed: the nodes to ask, in order */
    size_t n_peers;
    const atomic_bool *cancel; /* give up when true; NULL: never */
    int64_t patience_ms; /* how long a node may be silent, or its making of a
                            copy stand still; 0: 20000 */

    /* After each piece that has arrived; NULL: not wanted. */
    void (*progress)(void *context, uint64_t done, uint64_t size);
    void *context; /* borrowed, for progress */
};

/* Fetch the copy, check it (each piece, the whole, each page, quick_check,
 * whose database it is, how far it has applied) and make it durable at `path`;
 * its name is made so by meta_replace(). Blocks; memory does not grow with the
 * database, but for four bytes a mebibyte. A connection that breaks is waited
 * for, and the copy goes on where it was as long as the node still has it; a
 * node that cannot be reached to begin with, gives no copy, or a bad one, is
 * left for the next one. On failure
 * nothing is left at `path`.
 *
 * `*ret_applied` is the index of the last entry in the copy. Errors, the last
 * node's, told in `msg`: -ECANCELED; -ENOSPC here or there; -EHOSTUNREACH,
 * -ETIMEDOUT; -ENOENT it has no such shard; -EREMCHG it has not applied enough;
 * -ESTALE another cluster or shard; -EBADMSG, -EPROTO a bad copy; -EINVAL of
 * another format, or there are no nodes; -EIO, -ENOMEM */
MUST_CHECK int copy_fetch_run(const struct copy_fetch *fetch,
                              uint64_t *ret_applied,
                              struct errmsg *msg);
