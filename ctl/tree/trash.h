/* `gabion trash`, which is implemented in trash/. */
#pragma once

#include <sys/types.h>

#include "cli/tree_command.h"

/* The tree_command.run of `set` and of `restore`. */
MUST_CHECK int trash_set(const struct tree_call *call, struct errmsg *msg);
MUST_CHECK int trash_restore(const struct tree_call *call, struct errmsg *msg);

/* Give the files in the trash below a directory on a mount the policy of that
 * directory. `identity` is a file, or NULL.
 *
 * Errors: -EACCES the cluster cannot be reached as an administrator; others are
 * described in `msg` */
MUST_CHECK int trash_follow_policy(const char *path,
                                   const char *identity,
                                   struct errmsg *msg);

/* Like trash_follow_policy(), for the first operand of a connected call. Unless
 * `user` is 0, only that user's files change. */
MUST_CHECK int trash_follow_policy_as(const struct tree_call *call,
                                      uid_t user,
                                      struct errmsg *msg);
