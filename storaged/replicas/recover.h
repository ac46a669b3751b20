/* Recovery by hand of shards that have lost most of their replicas for good.
 *
 * A group without a majority never works again by itself: what its majority has
 * acknowledged may be on the lost disks only. An administrator who has given
 * them up makes one of the replicas that are left the only member of its group:
 * under a new id, at a much higher term, with all of its log. What it does not
 * have is lost, so that it should be the one with the longest log; numbers that
 * were given there do not come again (meta_restore.h). The other
 * replicas are void, and are made anew from this one when the node runs again:
 * a file `recovered-SHARD` beside the log says so until the cluster map does.
 */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "common/err.h"

struct recover {
    const char *dir; /* of the log: the directory meta */
    uint64_t cluster;
    uint32_t node;
    const char *shards; /* NULL: only say what is there; "all", or numbers with
                           commas between them */
    FILE *file;         /* where to say it */
};

/* The node does not run (superblock_open()). Errors, told in `msg`: -EINVAL
 * `shards` is no list; -ENOENT it names one that has no replica here, and
 * nothing has been changed; those of raft_log_open(), raft_log_load() and
 * raft_log_write() */
MUST_CHECK int recover_run(const struct recover *recover, struct errmsg *msg);

/* The id that a replica was given by recovery and that the cluster map does not
 * list yet; 0: it was not recovered. */
uint64_t recover_get(const char *dir, uint32_t shard);

/* The map lists it. */
void recover_done(const char *dir, uint32_t shard);
