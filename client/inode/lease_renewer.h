/* Renews a mount's shared leases, and receives the recalls of all its leases
 * (RenewSharesRequest in metadata.proto). Each attached shard has a thread, and
 * each node holds the request of one of them as the recall channel. Other
 * mounts wait for these threads, so they never wait for a call or lease of
 * their own.
 *
 * When the mount has not used a shard for LEASE_RENEWER_IDLE_MS, and has no
 * exclusive lease from it, the thread ends the term, declares the session idle
 * there, and sends nothing more. The next use goes to the shard and makes the
 * thread begin a new term, in which the leases that have not been recalled
 * meanwhile are valid again. Thread-safe. */
#pragma once

#include <stdint.h>

#include "common/err.h"

#include "client/inode/inode.h"
#include "client/ledger/saved.h"
#include "client/meta/meta_client.h"
#include "client/meta/session.h"

/* Longer than the kernel may cache anything under a lease. */
constexpr int LEASE_RENEWER_IDLE_MS = 10000;

struct lease_renewer;

/* All borrowed. The callbacks must not block. */
struct lease_renewer_config {
    struct meta_client *meta;
    struct inode_table *inodes;
    /* The shard has recalled an exclusive lease: see RenewSharesReply. */
    void (*recall)(void *context,
                   uint32_t shard,
                   uint64_t ino,
                   uint32_t turn_ms);
    /* Whether the mount has an exclusive lease from the shard. */
    bool (*has_exclusive)(void *context, uint32_t shard);
    void *context;
};

/* Errors: -ENOMEM */
MUST_CHECK int lease_renewer_new(const struct lease_renewer_config *config,
                                 struct lease_renewer **ret_renewer);

/* Stop the threads: immediately if the session has been closed, otherwise
 * within one lease term. NULL is allowed. */
void lease_renewer_free(struct lease_renewer *renewer);

/* Set the session, which is borrowed; without one, no shard becomes idle. With
 * NULL, wait until the previous one is no longer in use. */
void lease_renewer_set_session(struct lease_renewer *renewer,
                               struct session *session);

/* The session_config.attached callback. If the thread cannot be started, the
 * first term is not renewed. */
void lease_renewer_attach(struct lease_renewer *renewer,
                          uint32_t shard,
                          uint64_t session,
                          int64_t since_ms);

/* Whether the session is idle at every shard that it is attached to. */
bool lease_renewer_is_idle(struct lease_renewer *renewer);

/* The session_config.lost callback: stop renewing until the next attach. */
void lease_renewer_session_lost(struct lease_renewer *renewer);

/* The session_config.abandoned callback. The op may still be applied, and a
 * session gets no recalls for its own changes. So for a while, each renewal
 * invalidates everything cached from the shard. */
void lease_renewer_op_abandoned(struct lease_renewer *renewer, uint32_t shard);

/* Complete the result of session_save(), and continue from it in another
 * process. That has no term until its first renewal, which repeats the recalls
 * that were not acknowledged. */
void lease_renewer_save(struct lease_renewer *renewer,
                        Gabion__SavedSession *saved);
void lease_renewer_resume(struct lease_renewer *renewer,
                          const Gabion__SavedSession *saved);
