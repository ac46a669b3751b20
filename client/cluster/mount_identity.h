/* The identity with which a mount authenticates. Reloads the identity file when
 * it is replaced, and renews the certificate before it expires. The renewed
 * identity is written to that file or, if the file is not writable, kept for
 * the lifetime of the mount. For use by one thread. */
#pragma once

#include "cluster/identity/renewal.h"
#include "common/thread/worker.h"
#include "common/tls/expiry.h"

#include "client/ledger/handover_marks.h"

struct mount_identity {
    const char *path;            /* borrowed: the file */
    struct identity *identity;   /* counted: current; initially NULL */
    struct identity_stamp stamp; /* of the file at the last check */
    struct renewal renewal;
    /* Of the file, which the next mount needs. Any thread may read it. */
    struct expiry expiry;
    const struct worker *worker; /* borrowed: work ends when it is stopping */
} REBUILT;

/* Start with the identity in the file, which `rpc` already uses. All arguments
 * are borrowed; `path` may be NULL if it is never refreshed. */
void mount_identity_init(struct mount_identity *own,
                         const char *path,
                         struct rpc_client *rpc,
                         const struct worker *worker);

void mount_identity_close(struct mount_identity *own);

/* Reload the file if it has changed, and renew the certificate if that is due.
 * Failures are logged, and the mount keeps its current identity. */
void mount_identity_refresh(struct mount_identity *own,
                            const struct cluster_map *map);
