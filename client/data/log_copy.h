/* Sending an uncommitted object again after its sync has failed, or after its
 * file has moved to another shard.
 *
 * Stored stripes are no longer in memory, but any k blocks of each suffice to
 * read them back. The copy has the same bytes at the same offsets under a new
 * id, and goes to the nodes that are up now. */
#pragma once

#include "client/data/stripe_log.h"

/* Make a durable copy of a sealed object whose stripes have all been stored,
 * for the files of `pool` (common/object_id.h). The caller owns one reference
 * to `*ret_copy`.
 *
 * Errors: -ESTALE  Too many blocks of the object are lost to read it.
 *         Those of objio_read(), log_object_wait() and log_object_sync(). */
MUST_CHECK int log_copy_new(struct log_object *object,
                            uint32_t pool,
                            struct log_object **ret_copy);
