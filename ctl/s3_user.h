/* The part of `gabion s3 user` that `gabion server` shares. */
#pragma once

#include "ctl/client_command.h"

/* Read $GABION_S3_ACCESS_KEY and $GABION_S3_SECRET_KEY. The id is NULL if
 * neither is set. Errors: -EINVAL, described in `msg` */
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
