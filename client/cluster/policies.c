#include "client/cluster/policies.h"

#include <errno.h>

#include "cluster/calls/routes.h"
#include "cluster/map/cluster_classes.h"
#include "common/clock.h"
#include "common/thread/backoff.h"
#include "common/thread/lock_guard.h"

/* How long a request is repeated that the cluster cannot decide yet. */
constexpr int ADMISSION_MS = 15000;
constexpr int ADMISSION_PAUSE_MS = 200;

void policies_init(struct policies *policies,
                   const struct policies_config *config)
{
    *policies = (struct policies){ .config = *config,
                                   .lock = PTHREAD_MUTEX_INITIALIZER };
}

uint32_t policies_get_default(struct policies *policies)
{
    struct cluster_map *map = map_watch_newest(policies->config.watch);
    uint32_t policy = policy_pack(map->policy.k, map->policy.m);

    cluster_map_unref(map);
    return policy;
}

/* A coding that is named stays, even if it equals the default, which may
 * change. */
int policies_find(struct policies *policies,
                  const char *text,
                  uint32_t *ret_policy,
                  struct errmsg *msg)
{
    uint32_t suffixes;
    uint32_t k;
    uint32_t m;
    int rc = policy_parse_full(text, &k, &m, &suffixes, msg);

    if (rc != 0) {
        return rc;
    }
    if (k != 0) {
        *ret_policy = policy_pack(k, m) | suffixes;
    } else {
        *ret_policy =
            suffixes != 0 ? policies_get_default(policies) | suffixes : 0;
    }
    return 0;
}

uint32_t policies_encrypt(struct policies *policies, uint32_t policy)
{
    return policy_encrypt(policy != 0 ? policy
                                      : policies_get_default(policies));
}

void policies_name(struct policies *policies, uint32_t policy, char *ret_text)
{
    policy_print_full(policy != 0 ? policy : policies_get_default(policies),
                      ret_text);
}

/* ---------------------------------------------------------------- admission */

/* As leader_call.should_abort; the context is the configuration. */
static bool should_abort(void *context)
{
    const struct policies_config *config = context;

    return config->is_interrupted != nullptr && config->is_interrupted();
}

/* Send the request to the leader of shard 0, which stores the map. */
static int request_admission(struct policies *policies,
                             const struct cluster_map *map,
                             uint32_t policy,
                             struct errmsg *msg)
{
    Gabion__AdmitPolicyReply *reply;
    uint32_t replier = 0;
    int rc = CALL_ADMIT_POLICY(
        TO_LEADER(policies->config.rpc, map,
                  .timeout_ms = policies->config.timeout_ms,
                  .should_abort = should_abort, .context = &policies->config,
                  .replier = &replier, .msg = msg),
        &reply, .policy = policy);

    if (replier == 0) {
        errmsg_set(msg, "metadata shard 0, which stores the cluster map, is "
                        "unreachable; see 'gabion status'");
        return rc == -ECANCELED ? -EINTR : rc;
    }
    if (rc == 0 && policy_is_encrypted(policy)) {
        key_ring_set_newest(policies->config.keys,
                            reply->key != 0 ? reply->key : reply->extended_key);
    }
    gabion__admit_policy_reply__free_unpacked(reply, nullptr);
    return rc;
}

int policies_admit(struct policies *policies,
                   uint32_t policy,
                   struct errmsg *msg)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + ADMISSION_MS, ADMISSION_PAUSE_MS);
    struct cluster_map *map = map_watch_newest(policies->config.watch);
    int rc = 0;

    if (!cluster_classes_cover(map, policy) ||
        (policy_needs_classes(policy) && policy != policies->admitted) ||
        policy_is_encrypted(policy)) {
        do {
            rc = request_admission(policies, map, policy, msg);
        } while (rc == -EAGAIN && backoff_wait(&backoff) == 0);
        policies->admitted = rc == 0 ? policy : 0;
    }
    cluster_map_unref(map);
    return rc;
}

/* ----------------------------------------------------------------- refusals */

void policies_set_error(struct policies *policies,
                        pid_t pid,
                        const struct errmsg *msg)
{
    LOCK_GUARD(&policies->lock);
    policies->refused = pid;
    policies->reason = *msg;
}

int policies_take_error(struct policies *policies,
                        pid_t pid,
                        struct errmsg *ret_msg)
{
    LOCK_GUARD(&policies->lock);
    if (pid == 0 || policies->refused != pid) {
        return -ENODATA;
    }
    *ret_msg = policies->reason;
    policies->refused = 0;
    return 0;
}
