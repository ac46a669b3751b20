/* The parser of the command line, for the commands of cli/tree_command.h. */
#pragma once

#include "cli/tree_command.h"

/* Parse a command of one of the `groups`, which end with NULL, and set the call
 * up to its arena. A request for help has no `command`, and its topic, if any,
 * is `group`. The caller closes the call even after a failure.
 *
 * Errors, described in `msg`: -EINVAL; -EHOSTUNREACH as in local_mount.h;
 * -ENOMEM */
MUST_CHECK int tree_arguments_parse(const struct tree_group *const *groups,
                                    int argc,
                                    char *const *argv,
                                    struct tree_call *ret_call,
                                    struct errmsg *msg);
