#include "storaged/meta/jobs/eviction.h"

#include <assert.h>
#include <errno.h>

#include "cluster/map/cluster_room.h"
#include "common/object/policy.h"

struct cold_tier {
    uint32_t policy; /* 0: no file has been seen */
    bool is_ambiguous;
};

/* The file of an old extent may be gone, and then has no policy. */
static void visit_cold_tier(void *context, const struct meta_use *use)
{
    struct cold_tier *tier = context;

    if (policy_has_tiers(use->policy)) {
        tier->is_ambiguous |=
            tier->policy != 0 && tier->policy != policy_cold(use->policy);
        tier->policy = policy_cold(use->policy);
    } else {
        tier->is_ambiguous |= use->policy != 0 || use->piece.died == 0;
    }
}

static int choose_cold_tier(struct meta_reader *reader,
                            const struct objio_policy *defaults,
                            struct rewrite_plan *plan)
{
    struct cold_tier tier = { 0 };
    struct objio_policy cold;
    int rc;

    assert(plan->n > 0);
    rc = meta_read_uses(reader, &plan->pieces[0].object.id, visit_cold_tier,
                        &tier);
    if (rc != 0 || tier.policy == 0 || tier.is_ambiguous) {
        return rc != 0 ? rc : -EAGAIN;
    }
    cold = policy_to_objio(tier.policy, defaults);
    if (cold.disk_class == plan->policy.disk_class ||
        cold.is_encrypted != plan->policy.is_encrypted) {
        return -EAGAIN;
    }
    plan->policy = cold;
    return 0;
}

int eviction_plan(struct shard_job *job,
                  const struct cluster_map *map,
                  struct rewrite_plan *plan)
{
    struct cluster_room room;
    int rc = SHARD_QUERY(job->shard, choose_cold_tier, &map->policy, plan);

    if (rc == 0 &&
        (cluster_room_query(job->host->rpc, map, &plan->policy, &room) != 0 ||
         room.available < plan->bytes)) {
        rc = -EAGAIN;
    }
    return rc;
}
