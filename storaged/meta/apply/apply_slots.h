/* Moving slots between shards; see apply_slots.c. All functions may fail with
 * the errors of SQLite. */
#pragma once

#include "storaged/meta/apply/apply_internal.h"

/* The handler of MoveSlots. */
MUST_CHECK int apply_move_slots(struct apply *apply,
                                const Gabion__MoveSlots *op);

/* Check that no move keeps a client's op from this shard (apply_slot_check.c).
 * Errors: -EBADSLT the op belongs to another shard, or the client's map is
 * outdated; -EINPROGRESS it must wait for the move; -EBUSY a lease is refused
 */
MUST_CHECK int apply_check_slots(struct apply *apply);
