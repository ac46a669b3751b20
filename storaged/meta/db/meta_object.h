/* Objects of a shard and their counts of live bytes.
 *
 * An op accumulates its changes to objects in a tally and flushes the tally at
 * its end. Each object is thus written once, however many of its extents
 * change.
 *
 * A garbage object never becomes live again, because its blocks may be deleted
 * at any time. However, a mount that has not received the reply to its commit
 * names the objects again, minutes or days later. An object whose row is
 * deleted is therefore recorded as *forgotten* for some hours, and is *refused*
 * after that (apply_refuse.c). Objects that a shard creates itself are named
 * only once.
 *
 * An object that is *kept* for a backup (meta_hold.h) counts as garbage here,
 * except that it is marked for repair and is not forgotten.
 *
 * A *borrowed* object is another shard's (apply_loan.c). It has a row here only
 * while it has live bytes, and is never garbage or marked for repair here. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/hash_table.h"
#include "common/object_id.h"
#include "proto/metadata.pb-c.h"

struct meta_db;

/* The column `unit` has ObjectInfo.is_narrow in this bit. The condition is that
 * of the index object_narrow, which needs FEATURE_LEVEL_NARROW. */
constexpr int64_t META_UNIT_NARROW = INT64_C(1) << 32;
#define META_IS_NARROW "unit >> 32"

/* The changes that an op makes to one object. */
struct meta_object_change {
    struct hash_link link; /* in the tally's index */
    struct object_id id;
    int64_t live;                      /* change in live bytes */
    const Gabion__ObjectInfo *created; /* borrowed: new with this op, or NULL */
    bool is_garbage;                   /* see meta_object_is_garbage() */
};

/* Changes by object, in the order in which the objects were first accessed. */
struct meta_object_tally {
    struct meta_object_change *changes; /* owned */
    size_t n;
    size_t capacity;
    struct hash_table index; /* of `changes`, by id */
};

void meta_object_tally_close(struct meta_object_tally *tally);

/* Discard all changes. The memory is kept unless it is large. */
void meta_object_tally_reset(struct meta_object_tally *tally);

/* Return the index of the object's change, adding one if none exists. Errors:
 * -ENOMEM */
MUST_CHECK int meta_object_tally_find(struct meta_object_tally *tally,
                                      const struct object_id *id,
                                      size_t *ret_index);

/* Add `live`, which may be negative, to the object's live bytes. Errors:
 * -ENOMEM */
MUST_CHECK int meta_object_tally_add(struct meta_object_tally *tally,
                                     const struct object_id *id,
                                     int64_t live);

/* Write the changes of db's tally to the database and reset it. */
MUST_CHECK int meta_object_flush(struct meta_db *db);

/* Add an op's new object to db's tally. An object that is or was known is
 * accepted if its description matches, as far as that can be checked. Errors:
 * -EINVAL the description differs; -ESTALE the object has been refused; those
 * of SQLite */
MUST_CHECK int meta_object_create(struct meta_db *db,
                                  const Gabion__ObjectInfo *info);

/* Whether an object that the op has passed to meta_object_create() was already
 * known and has become garbage. No extent may refer to such an object. */
bool meta_object_is_garbage(const struct meta_db *db,
                            const struct object_id *id);

/* Mark an object for repair: `lacking` of its blocks exist on no node, and
 * others may be misplaced. With `more`, `lacking` is in addition to the blocks
 * already known to be lost. Does nothing unless the object is live. */
MUST_CHECK int meta_object_mark(struct meta_db *db,
                                const struct object_id *id,
                                uint32_t lacking,
                                bool more);

/* Record that all blocks are on their assigned nodes, unless the object has
 * been marked again since `mark`. */
MUST_CHECK int meta_object_unmark(struct meta_db *db,
                                  const struct object_id *id,
                                  uint64_t mark);

/* Errors: -ENOENT the object has no row; those of SQLite */
MUST_CHECK int meta_object_is_known(struct meta_db *db,
                                    const struct object_id *id);

/* Get the size of an object that is live, not counting db's tally. Errors:
 * -ENOENT it has no row or is garbage; those of SQLite */
MUST_CHECK int meta_object_live_size(struct meta_db *db,
                                     const struct object_id *id,
                                     uint64_t *ret_size);

/* From now on, refuse all unknown objects of the same session up to and
 * including `id`. */
MUST_CHECK int meta_object_refuse(struct meta_db *db,
                                  const struct object_id *id);

/* Delete the row of the object if it has no live bytes; otherwise do
 * nothing. */
MUST_CHECK int meta_object_forget(struct meta_db *db,
                                  const struct object_id *id);

/* Refuse the first `limit` objects that were forgotten before `mark`. */
MUST_CHECK int meta_object_refuse_forgotten(struct meta_db *db,
                                            uint64_t mark,
                                            size_t limit);
