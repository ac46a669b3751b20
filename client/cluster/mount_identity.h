/* The identity with which a mount authenticates. Reloads the identity file when
 * it is replaced, and renews the certificate before it expires. The renewed
 * identity is written to that file or, if the file is not writable, kept for
 * the lifetime of the mount. For use by one thread. */
#pragma once

#include "cluster/identity/renewal.h"
#include "common/thread/worker.h"
#include "common/tls/expiry.h"

#include "client/ledger/ledger.h"

struct mount_identity {
    const char *path REBUILT;      /* borrowed: the file */
    struct ledger *ledger REBUILT; /* borrowed; may be NULL */
    /* Counted: the current one. Only this thread changes it, under the lock. */
    struct identity *identity REBUILT;
    pthread_mutex_t lock;
    struct identity_stamp stamp REBUILT; /* of the file at the last check */
    _Atomic bool has_bad_file REBUILT;   /* any thread may read it */
    struct renewal renewal REBUILT;
    /* Of the file, which the next mount needs. Any thread may read it. */
    struct expiry expiry REBUILT;
    /* Borrowed: work ends when it is stopping. */
    const struct worker *worker REBUILT;
};

/* Where an identity comes from. All members are borrowed, and may be NULL. */
struct identity_origin {
    const char *path;
    struct identity *identity; /* that `rpc` uses; NULL: the one in the file */
    struct ledger *ledger;     /* gets each identity that is used */
};

/* Load the identity with which a client begins, or set NULL if `path` is NULL.
 * `inherited` may be NULL. It is preferred if `avoids_file`, or if the file
 * cannot be used. Errors, described in `msg`: those of identity_load() */
MUST_CHECK int mount_identity_load(const char *path,
                                   const Gabion__SavedIdentity *inherited,
                                   bool avoids_file,
                                   struct identity **ret_identity,
                                   struct errmsg *msg);

/* Start with the identity that `rpc` already uses. `rpc` and `worker` are
 * borrowed. Without a path, it must never be refreshed. */
void mount_identity_init(struct mount_identity *own,
                         struct identity_origin origin,
                         struct rpc_client *rpc,
                         const struct worker *worker);

/* NULL if there is no identity. Any thread may call this. */
Gabion__SavedIdentity *mount_identity_save(struct mount_identity *own,
                                           struct arena *arena);

void mount_identity_close(struct mount_identity *own);

/* Reload the file if it has changed, and renew the certificate if that is due.
 * Failures are logged, and the mount keeps its current identity. */
void mount_identity_refresh(struct mount_identity *own,
                            const struct cluster_map *map);
