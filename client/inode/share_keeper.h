/* Renews a mount's shared leases (RenewSharesRequest in
 * metadata.proto). One thread per attached shard renews the lease term and
 * passes recalls to the inode table. Other mounts wait for that thread, so it
 * never waits for a call or lease of its own mount. Thread-safe. */
#pragma once

#include <stdint.h>

#include "common/err.h"

#include "client/inode/inode.h"
#include "client/meta/meta_client.h"

struct share_keeper;

/* `meta` and `inodes` are borrowed. Errors: -ENOMEM */
MUST_CHECK int share_keeper_new(struct meta_client *meta,
                                struct inode_table *inodes,
                                struct share_keeper **ret_renewer);

/* Stop the threads: immediately if the session has been closed, otherwise
 * within one lease term. NULL is allowed. */
void share_keeper_free(struct share_keeper *renewer);

/* The session_config.attached callback. If the thread cannot be started, the
 * first term is not renewed. */
void share_keeper_attach(struct share_keeper *renewer,
                         uint32_t shard,
                         uint64_t session,
                         int64_t since_ms);

/* The session_config.lost callback: stop renewing until the next attach. */
void share_keeper_lose(struct share_keeper *renewer);

/* The session_config.unanswered callback. The op may still be applied, and a
 * session gets no recalls for its own changes. So for a while, each renewal
 * invalidates everything cached from the shard. */
void share_keeper_doubt(struct share_keeper *renewer, uint32_t shard);
