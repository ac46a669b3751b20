/* Binds the names in a bucket policy to the users that have them when it is
 * stored, so that a later user of the same name gains nothing from it.
 *
 * A name without a binding, as in a policy of release 0.6.0 or one that names a
 * future user, stands for its first holder only. A variable for the user's name
 * counts as naming every user. */
#pragma once

#include "gateway/auth/users.h"
#include "gateway/store/bucket.h"

/* Whether the bucket's policy means another user by this user's name. `user`
 * may be NULL. */
bool policy_users_is_namesake(const Gabion__S3__Bucket *settings,
                              const struct user *user);

/* Whether a namesake is to take the place of the earlier user. */
typedef bool policy_users_admits_cb(const void *context, const char *name);

/* Renew the bindings after the policy in `bucket` has replaced `old_text`,
 * which may be equal or empty. The namesakes that the old one has kept out stay
 * out unless `admits` is NULL or agrees. Returns whether one is let in. */
bool policy_users_bind(struct s3_request *request,
                       struct bucket *bucket,
                       const char *old_text,
                       policy_users_admits_cb *admits,
                       const void *context);
