/* What the healer reads of a shard: its objects, and which of them are marked.
 * Each call sees one state of the database, the last commit.
 *
 * Errors of all: -EIO, -EBADMSG the database failed; -ENOMEM. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object_id.h"
#include "storaged/meta/db/meta_db.h"

struct meta_stored {
    struct object_id id;
    uint64_t size; /* bytes in the object */
    uint32_t k;
    uint32_t m;
    uint32_t unit;
    bool is_live;   /* else it is garbage */
    bool is_marked; /* it is to be repaired */
    int32_t margin; /* marked ones: how many more blocks may be lost */
    uint64_t mark;  /* of the latest marking; 0: is not marked */
};

/* Live objects, ascending from the one after `after` (NULL: from the first). */
MUST_CHECK int meta_read_objects(struct meta_reader *reader,
                                 const struct object_id *after,
                                 size_t limit,
                                 struct meta_stored *ret_objects,
                                 size_t *ret_n);

/* Marked objects, the most endangered first, from the one after `after` (NULL:
 * from the first) in this order. */
MUST_CHECK int meta_read_repairs(struct meta_reader *reader,
                                 const struct meta_stored *after,
                                 size_t limit,
                                 struct meta_stored *ret_objects,
                                 size_t *ret_n);

/* The layout that the shard works for, 0: none yet; and the pass over all
 * objects that is under way, 0: none, objects that are not marked are at home.
 */
MUST_CHECK int meta_read_place(struct meta_reader *reader,
                               uint64_t *ret_layout,
                               uint64_t *ret_pass);
