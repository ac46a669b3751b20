/* Manual recovery of shards that have permanently lost a majority of their
 * replicas.
 *
 * A group without a quorum never recovers automatically, because acknowledged
 * entries may exist only on the lost disks. An administrator who accepts that
 * loss makes one surviving replica the only member of its group, with a new id,
 * a much higher term and its whole log. Entries that it lacks are lost, so it
 * should be the replica with the longest log. Ids allocated in the lost entries
 * are not reused (meta_restore.h).
 *
 * The other replicas become invalid and are recreated from this one when the
 * node runs again. A file `recovered-SHARD` next to the log records the
 * recovery until the cluster map reflects it. */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"

struct recover {
    const char *dir; /* the directory `meta`, which holds the log */
    uint64_t cluster;
    uint32_t node;
    /* "all", or comma-separated numbers; NULL: only list the replicas */
    const char *shards;
    FILE *file;       /* receives the output */
    bool is_lossless; /* recover_check_lossless() has passed: skip fewer ids */
    /* For that check: the directory `meta` of another stopped node, or NULL. */
    const char *witness_dir;
    bool was_witnessed; /* it has passed with one, which has not run since */
};

/* Run the recovery. The node must not be running (superblock_open()).
 * Errors, described in `msg`: -EINVAL `shards` is malformed; -ENOENT it names a
 * shard without a replica here, and nothing was changed; those of
 * raft_log_open(), raft_log_load() and raft_log_write() */
MUST_CHECK int recover_run(const struct recover *recover, struct errmsg *msg);

/* Check that a recovery of all shards of `map` would lose nothing, because no
 * entry can have been committed without this node: it is a voter of each group,
 * and none has more than two members, apart from a third whose log is in
 * `witness_dir` and is no newer. This reads all of each database that the
 * log could not rebuild. A recovery on another node goes unnoticed.
 *
 * Errors, described in `msg`: -ENODATA the node may lack committed entries;
 * those of raft_log_open(), raft_log_load() and meta_db_open() */
MUST_CHECK int recover_check_lossless(const struct recover *recover,
                                      const struct cluster_map *map,
                                      struct errmsg *msg);

/* Return the id that recovery gave the shard's replica, while the cluster map
 * does not list it yet; 0: the replica was not recovered. */
uint64_t recover_get(const char *dir, uint32_t shard);

/* Clear the record of the recovery, once the cluster map lists the new id. */
void recover_done(const char *dir, uint32_t shard);
