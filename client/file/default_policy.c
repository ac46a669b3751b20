#include "client/file/default_policy.h"

#include "common/object/policy.h"

#include "client/file/file_impl.h"

void default_policy_follow(struct file_store *store, const uint32_t *newest)
{
    store->newest_policy = newest;
}

uint32_t default_policy_resolve(const struct file_store *store, uint32_t policy)
{
    const struct objio_policy *configured = &store->config.policy;

    if (policy == 0 && store->newest_policy != NULL) {
        policy = __atomic_load_n(store->newest_policy, __ATOMIC_RELAXED);
    }
    return policy != policy_pack(configured->k, configured->m) ? policy : 0;
}
