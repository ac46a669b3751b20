/* The gateway's connection to the cluster, and all that depends on it. */
#pragma once

#include "common/err.h"

#include "client/api/client_config.h"
#include "client/api/client_load.h"
#include "gateway/options.h"

/* All members are owned. */
struct backend {
    struct client *client;
    struct users *users;
    struct store *store;
    struct upload_expiry *expiry;
    struct lifecycle *lifecycle;
    struct default_lock *default_lock;
    struct notifier *notifier;
    struct issuers *issuers;
    struct client_load *load; /* of the S3 requests */
};

/* Make one attempt to connect. `options` and the texts of `description` are
 * borrowed until backend_free(). For `is_interrupted`, see fs_connect().
 * Errors, described in `msg`: those of fs_connect(); -EPERM the identity is not
 * an administrator's */
MUST_CHECK int backend_new(const struct gateway_options *options,
                           const struct client_description *description,
                           bool (*is_interrupted)(void),
                           struct backend **ret_backend,
                           struct errmsg *msg);

/* No request may be in progress. NULL is allowed. */
void backend_free(struct backend *backend);

/* Check that the cluster serves this gateway. Blocks while it is unreachable.
 * Errors: those of client/api/fs_whole.h */
MUST_CHECK int backend_probe(const struct backend *backend);
