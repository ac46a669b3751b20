/* Objects of a shard and how many of their bytes are live.
 *
 * An op gathers what it does to objects in a tally and settles it at its end,
 * so that an object is written once however many of its extents change.
 *
 * Once garbage, always garbage: the blocks may be gone at any time. But a mount
 * that has not heard the answer to its commit names the objects again, minutes
 * or days later. So an object whose row goes is remembered as forgotten, for
 * some hours, and refused from then on (apply_refuse.c). What a shard makes
 * itself is named once. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object_id.h"
#include "proto/metadata.pb-c.h"

struct meta_db;

/* What an op does to one object. */
struct meta_object_change {
    struct object_id id;
    int64_t live;                      /* bytes that come or go */
    const Gabion__ObjectInfo *created; /* borrowed: new with this op, or NULL */
    bool is_past;                      /* see meta_object_is_past() */
};

/* Changes by object, in the order in which the objects were first met. */
struct meta_object_tally {
    struct meta_object_change *changes; /* owned */
    size_t n;
    size_t capacity;
    uint32_t *buckets; /* owned: 1 + index into changes; 0 empty */
    size_t n_buckets;  /* a power of two, at least 2 * capacity; or 0 */
};

void meta_object_tally_close(struct meta_object_tally *tally);

/* Forget all changes, keep the memory unless it is large. */
void meta_object_tally_reset(struct meta_object_tally *tally);

/* Index of the object's change, which is added when it is not there.
 * Errors: -ENOMEM */
MUST_CHECK int meta_object_tally_find(struct meta_object_tally *tally,
                                      const struct object_id *id,
                                      size_t *ret_index);

/* Count `live` bytes of the object. Errors: -ENOMEM */
MUST_CHECK int meta_object_tally_add(struct meta_object_tally *tally,
                                     const struct object_id *id,
                                     int64_t live);

/* Write the changes of db's tally to the database and reset it. */
MUST_CHECK int meta_object_settle(struct meta_db *db);

/* Take a new object of an op into db's tally. One that has been known is
 * allowed, if it has the same data as far as that can be said. Errors: -EINVAL
 * other data; -ESTALE it has been refused; and of SQLite */
MUST_CHECK int meta_object_create(struct meta_db *db,
                                  const Gabion__ObjectInfo *info);

/* Whether the object, which the op has named to meta_object_create(), was known
 * before and is garbage by now: nothing may refer to it any more. */
bool meta_object_is_past(const struct meta_db *db, const struct object_id *id);

/* Note that `lacking` blocks of an object are nowhere and others may not be at
 * home; `more`: these on top of what was known. What is not a live object is
 * left alone. */
MUST_CHECK int meta_object_mark(struct meta_db *db,
                                const struct object_id *id,
                                uint32_t lacking,
                                bool more);

/* All blocks are at home, unless the object has been marked since `mark`. */
MUST_CHECK int meta_object_unmark(struct meta_db *db,
                                  const struct object_id *id,
                                  uint64_t mark);

/* Errors: -ENOENT the object has no row; and of SQLite */
MUST_CHECK int meta_object_is_known(struct meta_db *db,
                                    const struct object_id *id);

/* Take no object of its session up to this one that is not known. */
MUST_CHECK int meta_object_refuse(struct meta_db *db,
                                  const struct object_id *id);

/* Drop the row of an object without live bytes; others are left alone. */
MUST_CHECK int meta_object_forget(struct meta_db *db,
                                  const struct object_id *id);

/* Refuse the first `limit` objects that were forgotten before `mark`. */
MUST_CHECK int meta_object_refuse_forgotten(struct meta_db *db,
                                            uint64_t mark,
                                            size_t limit);
