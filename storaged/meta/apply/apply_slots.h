/* Moving slots between shards; see apply_slots.c. All functions may fail with
 * the errors of SQLite. */
#pragma once

#include "storaged/meta/apply/apply_internal.h"

/* Check that the stored map, if any, admits a mount of release 0.1
 * (apply_map.c). Errors: -EPROTONOSUPPORT it does not; -ENOMEM */
MUST_CHECK int apply_check_replayed_mount(struct apply *apply);

/* Check that no move keeps a client's op from this shard (apply_slot_check.c).
 * Errors: -ERR_SLOT_MOVED the op belongs to another shard, or the client's map
 * is outdated; -EINPROGRESS it must wait for the move; -EBUSY a lease is
 * refused; -EINVAL the op is internal or unknown; those of
 * apply_check_replayed_mount() */
MUST_CHECK int apply_check_slots(struct apply *apply);
