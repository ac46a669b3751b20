/* `gabion policy`: how the files of a mount are stored. */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "common/err.h"

/* Print the policy of a file or directory on a mount.
 *
 * Errors, described in `msg`: -EOPNOTSUPP `path` is not on a Gabion mount;
 * others of getxattr(2) */
MUST_CHECK int path_policy_show(const char *path,
                                bool json,
                                FILE *file,
                                struct errmsg *msg);

/* Set the policy of `path` to `policy`, which is "default" or text that
 * policy_parse() reads. With `recursive`, also set it on everything in the
 * directory. Entries that cannot be changed are reported to `errors`, and the
 * others are still changed. The directory's trash is included if `identity`, a
 * file or NULL, gives access to it.
 *
 * Errors, described in `msg`: those of path_policy_show(); the setxattr(2)
 * error of one of the entries; those of trash_follow_policy() */
MUST_CHECK int path_policy_set(const char *path,
                               const char *policy,
                               bool recursive,
                               const char *identity,
                               FILE *errors,
                               struct errmsg *msg);
