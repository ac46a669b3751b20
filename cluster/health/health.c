#include "cluster/health/health.h"

#include <sys/param.h>

#include "cluster/health/link_status.h"
#include "cluster/health/repair_status.h"
#include "cluster/health/space_status.h"

static bool is_member(const struct replica_status *leader, uint64_t id)
{
    for (size_t i = 0; i < leader->n_members; i++) {
        if (leader->members[i] == id) {
            return true;
        }
    }
    return false;
}

/* A replica that is not yet a member of the Raft group does not count as up. */
static void exclude_non_members(struct shard_status *shard,
                                const struct cluster_shard *place)
{
    if (shard->leader == NULL || shard->leader->n_members == 0 ||
        !cluster_shard_has_ids(place)) {
        return;
    }
    for (size_t i = 0; i < shard->n_replicas; i++) {
        struct replica_status *replica = &shard->replicas[i];

        if (replica->up && !is_member(shard->leader, place->replica_ids[i])) {
            replica->up = false;
            errmsg_set(&replica->failure, "joining the Raft group");
        }
    }
}

/* A shard is at risk if it has no leader, or if one more failure would cost it
 * its quorum. */
static void assess_shard(struct shard_status *shard,
                         const struct cluster_shard *place)
{
    size_t majority = shard->n_replicas / 2 + 1;

    for (size_t i = 0; i < shard->n_replicas; i++) {
        const struct replica_status *replica = &shard->replicas[i];

        if (replica->up && replica->leads &&
            (shard->leader == NULL || replica->term > shard->leader->term)) {
            shard->leader = replica;
        }
    }
    exclude_non_members(shard, place);
    for (size_t i = 0; i < shard->n_replicas; i++) {
        struct replica_status *replica = &shard->replicas[i];

        if (shard->leader != NULL && replica->up && replica->is_catching_up) {
            replica->up = false;
            errmsg_set(&replica->failure, "catching up with the leader");
        }
        shard->n_up += replica->up;
    }
    if (shard->leader != NULL && shard->n_up == shard->n_replicas) {
        shard->health = HEALTH_GOOD;
    } else if (shard->leader != NULL && shard->n_up > majority) {
        shard->health = HEALTH_DEGRADED;
    } else {
        shard->health = HEALTH_AT_RISK;
    }
}

/* A leader of an older version cannot report this, and is trusted. */
static bool has_verified(const struct replica_status *leader,
                         const struct node_status *node)
{
    bool has = leader == NULL || !leader->reply->verifies;

    for (size_t i = 0; !has && i < leader->reply->n_verified; i++) {
        has = leader->reply->verified[i] == node->instance;
    }
    return has;
}

static void find_unverified(struct cluster_status *status)
{
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        struct node_status *node = &status->nodes[i];

        for (size_t j = 0; node->up && j < status->n_shards; j++) {
            node->is_unverified |=
                !has_verified(status->shards[j].leader, node);
        }
    }
}

/* The health of the blocks. A dead node matters until it has been replaced. A
 * node that has never started holds no blocks. */
static enum status_health assess_blocks(const struct cluster_status *status)
{
    const struct repair_status *repair = &status->repair;
    bool is_whole = repair->n_unchecked_shards == 0 && repair->n_absent == 0 &&
                    repair->margin >= repair->margin_max;
    bool has_alarm = false;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        has_alarm = has_alarm || status->nodes[i].n_held_orphans > 0;
        is_whole = is_whole && !status_is_node_down(status, i);
    }
    if (repair->margin <= 0 && !is_whole) {
        return HEALTH_AT_RISK;
    }
    is_whole = is_whole && !has_alarm && repair->n_unverified == 0;
    return is_whole ? HEALTH_GOOD : HEALTH_DEGRADED;
}

void health_assess(struct cluster_status *status)
{
    for (size_t i = 0; i < status->n_shards; i++) {
        assess_shard(&status->shards[i], &status->map->shards[i]);
    }
    find_unverified(status);
    status->repair = status_repair(status);
    status->redundancy = assess_blocks(status);
    for (size_t i = 0; i < status->n_shards; i++) {
        status->redundancy = MAX(status->redundancy, status->shards[i].health);
    }
    status->health = status_space_get(status).health;
    status->health = MAX(status->health, status->redundancy);
    if (status_links_count(status) > 0 || status_slow_count(status) > 0) {
        status->health = MAX(status->health, HEALTH_DEGRADED);
    }
}
