/* Copies packed files into the databases of a backup.
 *
 * A backup contains the data of all files of up to META_INLINE_MAX bytes. Where
 * such data is in an object, it is read from the nodes and stored inline, so
 * that restore and extract need no blocks for it. The files are found by their
 * size, so it does not matter how often their packs have been rewritten.
 * Encrypted data is decrypted only in memory. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "storaged/meta/db/meta_db.h"

struct backup_packs;

/* Extents that stay in their packs because they could not be read. */
struct backup_packs_missed {
    uint64_t n_lost;        /* blocks are damaged or have been deleted */
    uint64_t n_unavailable; /* nodes are down, or have no key */
};

/* `rpc` and `map` are borrowed. Errors: -ENOMEM; -EINVAL the map contains an
 * invalid address */
MUST_CHECK int backup_packs_new(struct rpc_client *rpc,
                                struct cluster_map *map,
                                struct backup_packs **ret_packs);
void backup_packs_free(struct backup_packs *packs); /* NULL is allowed */

/* Store the packed files of `db` inline, and add to `missed`. `reader` is one
 * of `db`. Errors: -EIO, -ENOSPC, -EBADMSG the database failed; -ENOMEM */
MUST_CHECK int backup_packs_copy(struct backup_packs *packs,
                                 struct meta_db *db,
                                 struct meta_reader *reader,
                                 struct backup_packs_missed *missed);
