/* Putting a backup of all metadata in the place of metadata that is lost, while
 * the nodes still have the blocks.
 *
 * One node gets the only replica of every shard, and a cluster map that says
 * so. When all nodes run again they follow that map, and are given replicas by
 * it. The metadata of the other nodes must be gone, too (metadata_lost.h): a
 * shard that has its majority somewhere would go on there. The node should be
 * one that has the newest map. Ids do not repeat whichever node it is
 * (storaged/meta/db/meta_restore.h). */
#pragma once

#include <stdint.h>

#include "common/err.h"

struct restore {
    const char *backup; /* the directory (backup_list.h) */
    const char *data; /* the node's data directory, held by superblock_open() */
    uint64_t cluster;
    uint32_t node;
    uint64_t incarnation; /* of the data directory */
    int64_t keep_ms;      /* how long blocks are kept that the backup does not
                             know */
};

/* All or nothing: `data`/meta appears when it is durable. `*ret_taken_ns` is
 * the moment that the backup shows. Errors, told in `msg`: -EEXIST the node has
 * metadata; -ESTALE of another cluster; -ENOENT, -EBADMSG, -EINVAL the backup
 * is none, damaged, or of a newer Gabion; -EIO, -ENOSPC, -ENOMEM */
MUST_CHECK int restore_run(const struct restore *restore,
                           int64_t *ret_taken_ns,
                           struct errmsg *msg);
