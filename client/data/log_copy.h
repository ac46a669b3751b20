/* Sending an uncommitted object again after its sync has failed, its id has
 * been refused, or its file has moved to another shard.
 *
 * Stripes that are no longer in memory are read back from any k blocks. The
 * copy has the same bytes at the same offsets under a new id, and goes to the
 * nodes that are up now. */
#pragma once

#include "client/data/stripe_log.h"

/* Make a durable copy of a sealed object whose stripes have all been stored,
 * for the files of `pool` (common/object_id.h). The object owns the copy, and
 * the next call continues with it, so retries take no more space.
 *
 * Errors: -ESTALE  Too many blocks of the object are lost to read it.
 *         Those of objio_read(), log_object_wait() and log_object_sync(). */
MUST_CHECK int log_copy_get(struct log_object *object,
                            uint32_t pool,
                            enum log_wait wait,
                            struct log_object **ret_copy);
