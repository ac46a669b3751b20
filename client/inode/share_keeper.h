/* Keeps the shared leases of a mount (RenewSharesRequest in metadata.proto):
 * for each shard that knows the session a thread renews their term, and tells
 * the inode table of recalls. Other mounts wait for it, so it waits for no call
 * and no lease of its own mount. Thread-safe. */
#pragma once

#include <stdint.h>

#include "common/err.h"

#include "client/inode/inode.h"
#include "client/meta/meta_client.h"

struct share_keeper;

/* Both are borrowed. Errors: -ENOMEM */
MUST_CHECK int share_keeper_new(struct meta_client *meta,
                                struct inode_table *inodes,
                                struct share_keeper **ret_keeper);

/* Ends the threads: at once if the session has been closed, else within a
 * term. NULL is allowed. */
void share_keeper_free(struct share_keeper *keeper);

/* session_config.attached. Without a thread the first term is the last. */
void share_keeper_attach(struct share_keeper *keeper,
                         uint32_t shard,
                         uint64_t session,
                         int64_t since_ms);

/* session_config.lost: nothing is renewed until it is attached again. */
void share_keeper_lose(struct share_keeper *keeper);

/* session_config.unanswered: the op may yet be applied, and what a session does
 * itself is not recalled from it. So for a while all that the shard has told is
 * dropped with each renewal. */
void share_keeper_doubt(struct share_keeper *keeper, uint32_t shard);
