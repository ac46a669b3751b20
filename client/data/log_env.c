#include "client/data/log_env.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "common/log.h"
#include "common/object/policy.h"
#include "common/object/write_outage.h"

#include "client/data/write_room.h"

constexpr int NARROW_LOG_PERIOD_MS = 600000;
constexpr int FAILURE_LOG_PERIOD_MS = 10000;

/* The list only grows, so it needs no lock. Threads that race may add the same
 * env twice, which is harmless. */
struct narrow_env {
    struct log_env env REBUILT;
    struct narrow_env *next REBUILT; /* owned */
};

void log_env_set_policy(struct log_env *env, const struct objio_policy *policy)
{
    env->policy = *policy;
    env->stripe_length = (size_t)policy->k * policy->unit;
    env->stripe_buf_size = objio_stripe_buf_size(policy);
    env->object_size_max =
        OBJECT_SIZE_MAX / env->stripe_length * env->stripe_length;
}

static void report_narrow(const struct log_env *wide,
                          const struct objio_policy *policy)
{
    static struct log_limit limit;
    char code[POLICY_TEXT_SIZE];
    struct errmsg why;
    uint64_t n_dropped;

    if (log_limit_allow(&limit, NARROW_LOG_PERIOD_MS, &n_dropped) &&
        write_outage_effect(wide->objio, &wide->policy, &why) ==
            OUTAGE_NARROWS) {
        policy_print(policy->k, policy->m, code);
        log_warn("nodes are unreachable or full, new data has a narrower code "
                 "until they recover code=%s %s",
                 code, why.text);
    }
}

/* The cluster begins and ends the spilling too, but objects that were begun
 * before that would fail. */
static const struct log_env *choose_tier(const struct log_env *env)
{
    const struct log_env *cold = env->policy.is_spilled   ? env
                                 : write_room_spills(env) ? env->other_tier
                                                          : nullptr;

    if (cold == nullptr) {
        return env;
    }
    return write_outage_effect(env->objio, &cold->policy, nullptr) ==
                   OUTAGE_BLOCKS
               ? cold->other_tier
               : cold;
}

/* Without memory this returns `wide`, whose objects then cannot be stored. */
const struct log_env *log_env_fit(const struct log_env *env)
{
    const struct log_env *wide =
        choose_tier(env->policy.is_narrow ? env->wide : env);
    struct objio_policy policy = wide->policy;
    struct narrow_env *found;

    write_outage_fit(wide->objio, &policy);
    if (!policy.is_narrow) {
        return wide;
    }
    report_narrow(wide, &policy);
    for (found = *wide->narrow; found != nullptr; found = found->next) {
        if (found->env.wide == wide && found->env.policy.k == policy.k) {
            return &found->env;
        }
    }
    found = malloc(sizeof *found);
    if (found == nullptr) {
        return wide;
    }
    *found = (struct narrow_env){ .env = *wide, .next = *wide->narrow };
    found->env.wide = wide;
    log_env_set_policy(&found->env, &policy);
    while (!atomic_compare_exchange_weak(wide->narrow, &found->next, found)) {
    }
    return &found->env;
}

void log_env_free_narrow(const struct log_env *env)
{
    struct narrow_env *next = atomic_exchange(env->narrow, nullptr);

    while (next != nullptr) {
        struct narrow_env *first = next;

        next = first->next;
        free(first);
    }
}

int log_env_report(const struct log_env *env, int rc)
{
    static struct log_limit limit;
    struct errmsg why;
    uint64_t n_dropped;

    if ((rc == -ETIMEDOUT || rc == -EHOSTUNREACH) &&
        write_outage_effect(env->objio, &env->policy, &why) == OUTAGE_BLOCKS &&
        log_limit_allow(&limit, FAILURE_LOG_PERIOD_MS, &n_dropped)) {
        log_error("too few nodes %s to store file data %s",
                  write_room_is_short(env) ? "have space" : "are reachable",
                  why.text);
    }
    return rc;
}
