/* Adding, listing and removing S3 users. All errors are described in `msg`, and
 * include those of s3_identity_save() and s3_master_prepare(). */
#pragma once

#include "cli/admin/s3_identity.h"
#include "ctl/identity/client_command.h"

/* The commands of these names. The request is a struct client_request.
 * Errors: those of s3_user_put(); -EEXIST; -ENOENT */
MUST_CHECK int s3_user_list(const struct tree_call *call, struct errmsg *msg);
MUST_CHECK int s3_user_add(const struct tree_call *call, struct errmsg *msg);
MUST_CHECK int s3_user_remove(const struct tree_call *call, struct errmsg *msg);

/* Give the client `wanted->name` an identity, in place of any that it has. If
 * no client has the name, add one as `wanted` describes it. The owner in
 * `wanted` becomes the owner of the user's files. For a new user, its default
 * is the owner of the client's directory, or that of cluster/map/s3_owner.h if
 * there is none or it belongs to root or nobody. `call->map` must be a
 * reference of the caller's own, and is replaced by a newer one.
 *
 * Errors: -EEXIST the client has other restrictions than the requested ones */
MUST_CHECK int s3_user_put(struct tree_call *call,
                           const struct client_new *wanted,
                           Gabion__S3Identity *identity,
                           struct errmsg *msg);

/* Whether a text has a variable in the syntax of a shell, Compose, Kubernetes
 * or a common template language. */
bool s3_user_has_variable(const char *text);

/* Read $GABION_S3_ACCESS_KEY and $GABION_S3_SECRET_KEY. The id is NULL if
 * neither is set. A secret key with a variable gets a warning. Errors: -EINVAL,
 * described in `msg` */
MUST_CHECK int s3_user_read_pair(struct access_key_pair *ret_pair,
                                 struct errmsg *msg);

/* Check that a user has `pair`, unless its id is NULL.
 * Errors, described in `msg`: -ENOKEY the cluster has never had an S3 user;
 * -EKEYREJECTED no user has the pair; those of meta_client.h */
MUST_CHECK int s3_user_check_pair(const struct tree_call *call,
                                  struct access_key_pair pair,
                                  struct errmsg *msg);

/* Add the user that `request` describes, unless it exists. Prints new keys to
 * `call->file` unless that is NULL.
 * Errors, described in `msg`: -EEXIST another user has the access key; those of
 * to_planner() */
MUST_CHECK int s3_user_ensure(const struct tree_call *call,
                              struct client_request *request,
                              struct errmsg *msg);
