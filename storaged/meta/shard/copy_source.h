/* Gives copies of this node's metadata databases to other nodes:
 * "/gabion.Raft/FetchDatabase" (proto/raft.proto).
 *
 * One per node. Requests queue for its one thread, which makes copies
 * (meta_copy.h), one at a time, and in between answers requests for chunks of
 * those that are there: no poller waits for a disk. A group has one copy at a
 * time, for all who want one; it is made anew when somebody needs more than it
 * has applied, and removed when nobody has asked for it for a while. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/db/meta_db.h"

struct copy_source;

struct copy_source_config {
    const char *dir; /* borrowed by copy_source_new(): where copies are made;
                        its own, made when missing, and emptied */
    uint64_t cluster;
    uint64_t reserve; /* bytes of the filesystem that copies leave free */
    int64_t idle_ms;  /* 0: 60000 */
};

/* Errors, told in `msg`: -EIO, -ENOSPC the directory; -ENOMEM */
MUST_CHECK int copy_source_new(const struct copy_source_config *config,
                               struct copy_source **ret_source,
                               struct errmsg *msg);

/* Stopped or never started; all databases removed. NULL is allowed. */
void copy_source_free(struct copy_source *source);

/* Start the thread. Errors: -EAGAIN */
MUST_CHECK int copy_source_start(struct copy_source *source);

/* Refuse what waits and what comes, end the thread. Does nothing when not
 * started. */
void copy_source_stop(struct copy_source *source);

/* Give copies of the group's database `db`, borrowed until copy_source_remove()
 * has returned; which waits for a moment until the thread has let go of it.
 * Any thread, at any time. Errors: -EEXIST the group is there; -ENOMEM */
MUST_CHECK int copy_source_add(struct copy_source *source,
                               uint32_t group,
                               struct meta_db *db);
void copy_source_remove(struct copy_source *source, uint32_t group);

/* "/gabion.Raft/FetchDatabase" */
struct rpc_method copy_source_method(struct copy_source *source);
