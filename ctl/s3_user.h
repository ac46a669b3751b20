/* `gabion s3 user`: managing the access keys of S3 users.
 *
 * The functions that print a user print the secret key as well, except for
 * s3_user_list(). All errors are described in `msg`, and include those of
 * map_change() and shard_call(). */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "ctl/client.h"
#include "proto/cluster_map.h"

struct s3_user_command {
    struct rpc_client *rpc;  /* borrowed */
    struct cluster_map *map; /* counted; a command may replace it by a newer */
    const char *name;        /* borrowed: of the user */
    bool json;
    FILE *file; /* borrowed: for the result */
};

/* Give a client an access key and print the user. If no client has the name,
 * add one as `client` describes it, without an identity. The owner in `client`
 * becomes the owner of the user's files. Its default is the owner of the
 * client's directory, or nobody if there is none or it belongs to root.
 *
 * Errors: -EEXIST      The user exists, or the client exists with restrictions
 *                      other than the requested ones.
 *         -EOPNOTSUPP  The cluster's feature level is too low. */
MUST_CHECK int s3_user_add(struct s3_user_command *command,
                           const struct client_new *client,
                           struct errmsg *msg);

/* Print the user. Errors: -ENOENT */
MUST_CHECK int s3_user_show(struct s3_user_command *command,
                            struct errmsg *msg);

/* Replace the user's key pair and print the user. Errors: -ENOENT */
MUST_CHECK int s3_user_rotate(struct s3_user_command *command,
                              struct errmsg *msg);

/* Revoke the user's key, and remove the client if s3_user_add() has added it.
 * Errors: -ENOENT */
MUST_CHECK int s3_user_remove(struct s3_user_command *command,
                              struct errmsg *msg);

/* Print all users in the order of their names. Errors: -ENOMEM */
MUST_CHECK int s3_user_list(const struct s3_user_command *command,
                            struct errmsg *msg);
