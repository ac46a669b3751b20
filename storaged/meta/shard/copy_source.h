/* Serves copies of this node's metadata databases to other nodes:
 * Raft.FetchDatabase (proto/raft.proto).
 *
 * There is one per node. Requests are queued for its single thread, so no
 * poller blocks on disk I/O. The thread makes one copy at a time (meta_copy.h)
 * and, between steps, serves chunks of the existing copies. A Raft group has at
 * most one copy, shared by all requesters. The copy is remade when a requester
 * needs a higher applied index, and removed after `idle_ms` without requests,
 * or soon after its end has been fetched. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/db/meta_db.h"

struct copy_source;

struct copy_source_config {
    /* Borrowed during copy_source_new(): a directory used only for the copies.
     * It is created if missing, and emptied. */
    const char *dir;
    uint64_t cluster;
    uint64_t reserve; /* bytes of the filesystem that copies leave free */
    int64_t idle_ms;  /* 0: 60000 */
};

/* Errors, described in `msg`: -EIO, -ENOSPC on the directory; -ENOMEM */
MUST_CHECK int copy_source_new(const struct copy_source_config *config,
                               struct copy_source **ret_source,
                               struct errmsg *msg);

/* The source must be stopped, or never have been started, and all databases
 * must have been removed. NULL is allowed. */
void copy_source_free(struct copy_source *source);

/* Start the thread. Errors: -EAGAIN */
MUST_CHECK int copy_source_start(struct copy_source *source);

/* Reject queued and future requests, and stop the thread. Does nothing if the
 * source was not started. */
void copy_source_stop(struct copy_source *source);

/* Serve copies of the group's database `db`, which is borrowed until
 * copy_source_remove() returns. That call waits briefly for the thread to
 * release the database. Any thread, at any time. Errors: -EEXIST the group is
 * already registered; -ENOMEM */
MUST_CHECK int copy_source_add(struct copy_source *source,
                               uint32_t group,
                               struct meta_db *db);
void copy_source_remove(struct copy_source *source, uint32_t group);

/* Add its RPCs, which borrow `source`, to those of a server. */
void copy_source_bind(struct copy_source *source,
                      struct rpc_bindings *bindings);
