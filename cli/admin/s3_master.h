/* The master secret behind the keys of S3 users (common/crypto/access_key.h).
 *
 * Errors are described in `msg`, and include those of light_client.h. */
#pragma once

#include "cli/tree_command.h"
#include "common/crypto/access_key.h"
#include "proto/metadata.pb-c.h"

/* Read an inode with its annotation. On success the caller frees `*ret_reply`,
 * whose only entry reports no error. */
MUST_CHECK int s3_inspect(const struct tree_call *call,
                          uint64_t ino,
                          Gabion__InspectReply **ret_reply,
                          struct errmsg *msg);

/* Errors: -ENOKEY the cluster has none yet; -EBADMSG the nodes cannot decrypt
 * it
 */
MUST_CHECK int s3_master_read(const struct tree_call *call,
                              struct access_key_master *ret_master,
                              struct errmsg *msg);

/* Read the master secret, which the first caller creates. `call->map` must be a
 * reference of the caller's own, and may be replaced. */
MUST_CHECK int s3_master_prepare(struct tree_call *call,
                                 struct access_key_master *ret_master,
                                 struct errmsg *msg);
