/* The command line of a command of ctl/tree/tree_command.h. */
#pragma once

#include "ctl/tree/tree_command.h"

/* Parse the words of a command of `call->group`, whose name is argv[0], and set
 * `call` up to `json`, and its identity. The values of --cluster are appended
 * to
 * `*seeds`, as by config_parse_addresses().
 *
 * Errors, described in `msg`: -EINVAL, -ENOMEM */
MUST_CHECK int tree_arguments_parse(int argc,
                                    char *const *argv,
                                    struct tree_call *call,
                                    char ***seeds,
                                    size_t *n_seeds,
                                    struct errmsg *msg);

/* Append the nodes in the source of the first operand's mount to `*seeds`.
 * Returns whether there is such a mount. */
bool tree_arguments_find_seeds(const struct tree_call *call,
                               char ***seeds,
                               size_t *n_seeds);

/* False for a command that only reads stored backups. */
bool tree_arguments_need_cluster(const struct tree_call *call);
