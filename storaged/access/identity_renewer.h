/* A background thread that renews a node's certificate without a
 * restart. When half of the validity period has passed, it requests a new
 * certificate (Renew) from the node that has the cluster's certificate
 * authority. It also reloads the identity file when an administrator replaces
 * it.
 *
 * The node cannot write to /etc, so it stores a renewed identity as
 * `identity.pem` in its data directory, or where an absolute link of that name
 * leads. Of that file and the configured one, it uses the one that was issued
 * later, among those that are valid. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/tls/expiry.h"
#include "common/tls/identity.h"

struct identity_renewer;
struct map_tracker;

struct identity_renewer_config {
    const char *path;      /* borrowed: the configured file */
    const char *dir;       /* borrowed by identity_renewer_new(): the data
                              directory */
    const char *authority; /* borrowed: the CA's file; may be NULL */
    /* counted reference: the result of identity_renewer_load() */
    struct identity *identity;
    struct expiry *expiry;    /* borrowed: kept up to date */
    struct map_tracker *maps; /* borrowed */
    struct rpc_client *rpc;   /* borrowed */

    /* Called on the background thread when a new identity takes effect.
     * `identity` is borrowed. */
    void (*changed)(void *context, struct identity *identity);
    void *context; /* borrowed, for `changed` */
};

/* Load the identity of node `id` from the configured file or the data
 * directory. If it has expired and `authority` is not NULL, the CA in that file
 * issues a new one, because no other node could admit this one.
 * Errors, described in `msg`: those of identity_load() for the configured file;
 * -EINVAL the identity is not that of node `id` */
MUST_CHECK int identity_renewer_load(const char *path,
                                     const char *authority,
                                     const char *dir,
                                     uint32_t id,
                                     struct identity **ret_identity,
                                     struct errmsg *msg);

/* Errors: -ENOMEM */
MUST_CHECK int identity_renewer_new(
    const struct identity_renewer_config *config,
    struct identity_renewer **ret_renewer);

/* The thread must be stopped or never started. NULL is allowed. */
void identity_renewer_free(struct identity_renewer *renewer);

/* Start and stop the thread. Both functions accept NULL.
 * Errors: -EAGAIN no thread could be created */
MUST_CHECK int identity_renewer_start(struct identity_renewer *renewer);
void identity_renewer_stop(struct identity_renewer *renewer);
