/* `gabion trash`, which is implemented in trash/. */
#pragma once

#include <sys/types.h>

#include "cli/tree_command.h"
#include "proto/metadata.pb-c.h"

struct trash_view;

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

/* Store a rule. The directory's ancestors are kept as long, since its paths
 * lead through them. Errors: those of trash_view_change() */
MUST_CHECK int trash_put_rule(struct trash_view *view,
                              uint64_t directory,
                              const Gabion__TrashRule *wanted);

/* Have the shards record removals exactly if a rule keeps some.
 * Errors: those of trash_view_change() */
MUST_CHECK int trash_follow_rules(const struct trash_view *view);
