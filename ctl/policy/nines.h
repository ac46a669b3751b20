/* The option --nines of several commands. Errors are described in `msg`. */
#pragma once

#include "cli/tree_command.h"
#include "ctl/status/policy_choice.h"

/* Read the option; 0 if it is absent. It excludes --policy. Errors: -EINVAL */
MUST_CHECK int nines_parse(const struct tree_call *call,
                           uint32_t *ret_nines,
                           struct errmsg *msg);

/* Choose the default policy of a running cluster. `given` is as for
 * durability_list().
 * Errors: those of policy_choice_find(); -EHOSTUNREACH no node is up */
MUST_CHECK int nines_choose(const struct cluster_status *status,
                            const struct loss_assumptions *given,
                            uint32_t nines,
                            struct policy_choice *ret_choice,
                            struct errmsg *msg);

/* Set the policy and its replicas, and then min_nines. This can be repeated.
 * Errors: those of map_change_administer() */
MUST_CHECK int nines_apply(const struct tree_call *call,
                           const struct policy_choice *choice,
                           uint32_t nines,
                           struct errmsg *msg);

/* Print the new policy, and how to convert the data of the `former` map. */
void nines_print_applied(const struct cluster_map *former,
                         const struct policy_choice *choice,
                         FILE *file);
