/* Holds, which keep the objects that a backup refers to from being deleted.
 *
 * A backup *opens* a hold in every shard before it copies the databases, and
 * *seals* it afterwards. The hold covers each object that was live at some time
 * in between. Marks (counter.next_mark) order these events:
 *
 *     hold.number < kept.died  and  object.born <= hold.sealed
 *
 * A covered object that loses its last live byte is *kept* under one of its
 * holds. Its `live` is then its size, so it is repaired and rebalanced, and is
 * neither sparse nor collected. Ops treat it as garbage: no extent or loan can
 * refer to it again. When the hold ends, a sweep passes the object to another
 * hold that covers it, or makes it garbage.
 *
 * Only an object's owner keeps it. That suffices for clones and moved slots,
 * because a loan keeps the object live in its owner (apply_loan.c).
 *
 * All functions need a transaction, and can fail with the errors of SQLite. */
#pragma once

#include "common/err.h"
#include "common/object_id.h"
#include "proto/metadata.pb-c.h"

constexpr unsigned META_HOLD_SWEEP_MAX = 256; /* objects per HOLD_SWEEP */

struct meta_db;

/* Apply a ChangeHold, which needs FEATURE_LEVEL_HOLDS. Each action may be
 * repeated. Errors: -ESTALE the hold to renew or seal has ended; -EINVAL */
MUST_CHECK int meta_hold_change(struct meta_db *db,
                                const Gabion__ChangeHold *change);

/* The remaining functions also work below FEATURE_LEVEL_HOLDS, where they keep
 * nothing. */

/* Keep an object of this shard if it has just lost its last live byte, and a
 * hold covers it. */
MUST_CHECK int meta_hold_keep(struct meta_db *db, const struct object_id *id);

MUST_CHECK int meta_hold_is_kept(struct meta_db *db,
                                 const struct object_id *id,
                                 bool *ret_is_kept);

/* In a restored database, replace all holds with one of `ms` on the objects of
 * its files. The objects that older backups needed may be gone by now. */
MUST_CHECK int meta_hold_restart(struct meta_db *db, uint64_t ms);
