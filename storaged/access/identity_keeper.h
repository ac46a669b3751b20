/* Keeps a node's certificate fresh, without a restart: the node gets another
 * one from whichever node has the cluster's authority (Renew) when half of the
 * time is over, and takes what an administrator puts in the place of its
 * identity.
 *
 * /etc is not the node's to write. What it gets goes to `identity.pem` in its
 * data directory; of that and the configured file the one that was made later
 * counts. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/tls/identity.h"

struct identity_keeper;
struct map_keeper;

struct identity_keeper_config {
    const char *path;          /* borrowed: the configured file */
    const char *dir;           /* borrowed by identity_keeper_new(): the data
                                  directory */
    struct identity *identity; /* counted: what identity_keeper_load() found */
    struct map_keeper *maps;   /* borrowed */
    struct rpc_client *rpc;    /* borrowed */

    /* Another identity counts from now on; borrowed. On the keeper's thread. */
    void (*changed)(void *context, struct identity *identity);
    void *context; /* borrowed, for `changed` */
};

/* Find the identity of node `id` in the configured file and the data directory.
 * Errors, told in `msg`: those of identity_load() for the configured file;
 * -EINVAL it is somebody else's */
MUST_CHECK int identity_keeper_load(const char *path,
                                    const char *dir,
                                    uint32_t id,
                                    struct identity **ret_identity,
                                    struct errmsg *msg);

/* Errors: -ENOMEM */
MUST_CHECK int identity_keeper_new(const struct identity_keeper_config *config,
                                   struct identity_keeper **ret_keeper);

/* Stopped or never started. NULL is allowed. */
void identity_keeper_free(struct identity_keeper *keeper);

/* NULL is allowed in both. Errors: -EAGAIN no more threads */
MUST_CHECK int identity_keeper_start(struct identity_keeper *keeper);
void identity_keeper_stop(struct identity_keeper *keeper);
