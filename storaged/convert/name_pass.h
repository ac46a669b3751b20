/* Converts the inodes of older releases, so that they record their names
 * (storaged/meta/usage/rows/parents.h), while clients keep changing those.
 *
 * Once all shards have migrated, every new name is recorded. Each shard then
 * passes over its directory entries, a page at a time:
 *
 * 1. It *offers* each name to the shard of its inode.
 * 2. It checks that the entry still exists, and that it is not locked.
 * 3. The inode's shard *adopts* the name if the offer is still there.
 *
 * Step 2 detects a removal before step 1, and any later removal deletes the
 * offer. The pass therefore needs no lock and no lease. Its cursor is stored.
 * It pauses during a move, and begins again if unconverted entries arrive. */
#pragma once

#include "storaged/meta/usage/usage_host.h"

/* What a leader remembers between steps. Zero it at first. */
struct name_pass {
    bool may_begin;   /* all shards have migrated */
    uint32_t awaited; /* the shard that was behind at the last query */
};

/* Do the next step. Errors: -EALREADY the conversion is complete; -EAGAIN it
 * has to wait; -ENOMEM; those of the host */
MUST_CHECK int name_pass_step(struct name_pass *pass,
                              const struct usage_host *host);
