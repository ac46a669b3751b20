#include "ctl/policy/nines.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>

#include "cli/admin/map_change.h"
#include "cli/argument_values.h"
#include "ctl/policy/cluster_policy.h"

int nines_parse(const struct tree_call *call,
                uint32_t *ret_nines,
                struct errmsg *msg)
{
    const char *text = tree_call_option(call, "nines");

    *ret_nines = 0;
    if (text == nullptr) {
        return 0;
    }
    return tree_call_has(call, "policy")
               ? argument_refuse("--nines chooses the policy, so it cannot be "
                                 "combined with --policy",
                                 msg)
               : argument_parse_number("--nines", text, 1, LOSS_NINES_MAX,
                                       ret_nines, msg);
}

int nines_choose(const struct cluster_status *status,
                 const struct loss_assumptions *given,
                 uint32_t nines,
                 struct policy_choice *ret_choice,
                 struct errmsg *msg)
{
    struct arena arena = { 0 };
    const struct durability_list list = durability_list(status, given, &arena);
    int rc = -EHOSTUNREACH;

    if (list.n > 0) {
        rc =
            policy_choice_find(list.rows[0].basis, list.rows[0].estimate.policy,
                               nines, ret_choice, msg);
    } else {
        errmsg_set(msg, "no node reports the size of its disk");
    }
    arena_close(&arena);
    return rc;
}

int nines_apply(const struct tree_call *call,
                const struct policy_choice *choice,
                uint32_t nines,
                struct errmsg *msg)
{
    Gabion__SetSetting policy = GABION__SET_SETTING__INIT;
    Gabion__SetSetting goal = GABION__SET_SETTING__INIT;
    int rc = cluster_policy_check_default(call, choice->policy, msg);

    if (rc != 0) {
        return rc;
    }
    policy.setting = GABION__SETTING__SETTING_POLICY;
    policy.value = choice->policy;
    /* The number is even while nodes are dead. A cluster that is too small for
     * the usual number gets more as it grows. */
    policy.replicas =
        MAX(choice->n_replicas | 1,
            MIN(2 * policy_m(choice->policy) + 1, POLICY_CHOICE_REPLICAS));
    goal.setting = GABION__SETTING__SETTING_MIN_NINES;
    goal.value = nines;
    rc = ADMINISTER(call->rpc, call->map, msg, SETTING, .setting = &policy);
    return rc == 0 ? ADMINISTER(call->rpc, call->map, msg, SETTING,
                                .setting = &goal)
                   : rc;
}

void nines_print_applied(const struct cluster_map *former,
                         const struct policy_choice *choice,
                         FILE *file)
{
    bool is_new =
        choice->policy != policy_pack(former->policy.k, former->policy.m);
    char text[POLICY_TEXT_SIZE];

    policy_print_full(choice->policy, text);
    (void)fprintf(
        file, "The default policy %s %s, with %" PRIu32 " metadata replicas.\n",
        is_new ? "is now" : "stays", text, choice->n_replicas);
    if (is_new) {
        (void)fputs("Existing data keeps its coding. 'gabion policy DIR "
                    "default -R' converts a tree,\n"
                    "and replaces all policies in it.\n",
                    file);
    }
}
