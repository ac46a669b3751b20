/* Restores lost metadata from a backup while the nodes still have their blocks.
 *
 * One node receives the only replica of every shard, and a cluster map that
 * records this. When all nodes run again, they adopt that map, which then
 * assigns replicas to them. The metadata of the other nodes must be removed too
 * (metadata_lost.h): a shard that still has a majority elsewhere would continue
 * there. The map is the newest of that node, the backup, and the later backups
 * beside it. Ids are never reused, whichever node is chosen
 * (storaged/meta/db/meta_restore.h). */
#pragma once

#include <stdint.h>

#include "common/err.h"

struct restore {
    const char *backup; /* the directory (backup_manifest.h) */
    /* the node's data directory, locked by superblock_open() */
    const char *data;
    const char *metadata; /* see state/meta_dir.h; NULL: in `data` */
    uint64_t cluster;
    uint32_t node;
    uint64_t incarnation; /* of the data directory */
    /* how long to keep blocks that the backup does not reference */
    int64_t keep_ms;
    /* Receives the source and the age of the restored cluster map, which has
     * the revocations. May be NULL. */
    struct errmsg *map_source;
};

/* Restore atomically: `data`/meta appears only once it is durable.
 * `*ret_taken_ns` is the backup's point in time.
 * Errors, described in `msg`: -EEXIST the node has metadata; -ESTALE the backup
 * is of another cluster; -ENOENT not a backup; -EBADMSG it is damaged; -EINVAL
 * it is from a newer Gabion; -EIO, -ENOSPC, -ENOMEM; those of meta_dir_create()
 */
MUST_CHECK int restore_run(const struct restore *restore,
                           int64_t *ret_taken_ns,
                           struct errmsg *msg);
