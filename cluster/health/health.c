#include "cluster/health/health.h"

#include <sys/param.h>

#include "cluster/health/key_status.h"
#include "cluster/health/link_status.h"
#include "cluster/health/repair_status.h"
#include "cluster/health/space_status.h"
#include "cluster/map/id_list.h"
#include "common/sorted.h"

/* The result for one of the things that files need. */
struct assessment {
    enum status_health health;
    int n_losable; /* nodes */
};

/* ----------------------------------------------------------------- metadata */

/* A replica that is not yet a member of the Raft group does not count as up. */
static void exclude_non_members(struct shard_status *shard,
                                const struct cluster_shard *place)
{
    if (shard->leader == nullptr || shard->leader->n_members == 0 ||
        !cluster_shard_has_ids(place)) {
        return;
    }
    for (size_t i = 0; i < shard->n_replicas; i++) {
        struct replica_status *replica = &shard->replicas[i];

        if (replica->up &&
            !id_list_has64(shard->leader->members, shard->leader->n_members,
                           place->replica_ids[i])) {
            replica->up = false;
            errmsg_set(&replica->failure, "joining the Raft group");
        }
    }
}

/* A follower may reply to this program, and yet get no entries from its leader.
 */
static void mark_behind(struct shard_status *shard,
                        const struct cluster_shard *place)
{
    const struct replica_status *leader = shard->leader;

    for (size_t m = 0; leader != nullptr && m < leader->n_members &&
                       cluster_shard_has_ids(place);
         m++) {
        for (size_t i = 0;
             i < shard->n_replicas && (leader->behind >> m & 1) != 0; i++) {
            struct replica_status *replica = &shard->replicas[i];

            if (replica->up && place->replica_ids[i] == leader->members[m]) {
                replica->is_catching_up = true;
            }
        }
    }
}

/* A node whose block store has failed serves its replicas until it restarts. */
static void exclude_failed_nodes(const struct cluster_status *status,
                                 struct shard_status *shard)
{
    for (size_t i = 0; i < shard->n_replicas; i++) {
        struct replica_status *replica = &shard->replicas[i];
        const struct node_status *node = status_node(status, replica->node);

        if (replica->up && !node->up) {
            replica->up = false;
            replica->failure = node->failure;
        }
    }
}

/* While the group changes, its voters are not the replicas of the map. Only the
 * voters that are certain to be up count then. */
int health_count_losable_replicas(const struct shard_status *shard)
{
    const struct replica_status *leader = shard->leader;
    int n = (int)shard->n_up - (int)(shard->n_replicas / 2 + 1);

    if (leader != nullptr && leader->n_voters > 0) {
        int n_voting =
            (int)shard->n_up - (int)(leader->n_members - leader->n_voters);
        int n_spare = MAX(n_voting - (int)(leader->n_voters / 2 + 1), 0);

        /* A leader that is the only voter has its majority. */
        n = n < 0 && leader->n_voters == 1 ? 0 : MIN(n, n_spare);
    }
    return n;
}

/* A shard is at risk if it has no leader, or if one more failure would cost it
 * its quorum. */
static void assess_shard(const struct cluster_status *status,
                         struct shard_status *shard,
                         const struct cluster_shard *place)
{
    size_t majority = shard->n_replicas / 2 + 1;

    for (size_t i = 0; i < shard->n_replicas; i++) {
        const struct replica_status *replica = &shard->replicas[i];

        if (replica->up && replica->leads &&
            (shard->leader == nullptr || replica->term > shard->leader->term)) {
            shard->leader = replica;
        }
    }
    exclude_non_members(shard, place);
    exclude_failed_nodes(status, shard);
    mark_behind(shard, place);
    for (size_t i = 0; i < shard->n_replicas; i++) {
        struct replica_status *replica = &shard->replicas[i];

        if (shard->leader != nullptr && replica->up &&
            replica->is_catching_up) {
            replica->up = false;
            errmsg_set(&replica->failure, "catching up with the leader");
        }
        shard->n_up += replica->up;
    }
    if (shard->leader != nullptr && shard->n_up == shard->n_replicas) {
        size_t n_voters = shard->leader->n_voters; /* 0: not reported */
        bool is_changing = (n_voters > 0 && n_voters < shard->n_replicas) ||
                           health_count_losable_replicas(shard) <
                               (int)(shard->n_replicas - majority);

        shard->health = is_changing ? HEALTH_DEGRADED : HEALTH_GOOD;
    } else if (shard->leader != nullptr && shard->n_up > majority) {
        shard->health = HEALTH_DEGRADED;
    } else {
        shard->health = HEALTH_AT_RISK;
    }
}

/* ------------------------------------------------------------------- blocks */

static void find_unverified(struct cluster_status *status,
                            const struct replica_status *leader)
{
    Gabion__ShardStatsReply *reply =
        leader != nullptr ? leader->reply : nullptr;

    if (reply == nullptr || !reply->verifies) {
        return;
    }
    SORT(reply->verified, reply->n_verified, by_u64);
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        struct node_status *node = &status->nodes[i];

        node->is_unverified |=
            node->up && SEARCH(reply->verified, reply->n_verified, by_u64,
                               node->instance) == nullptr;
    }
}

int health_count_losable_blocks(const struct repair_status *repair)
{
    int n_known = repair->n_unchecked_shards > 0
                      ? 0
                      : MAX(repair->margin - repair->n_doubtful -
                                (int)(repair->n_unverified + repair->n_damaged),
                            0);

    return MIN(repair->margin, n_known);
}

/* A leader reports the least margin of its queued objects, but not their
 * policies. A margin that is full for one policy is reduced for a stronger one.
 */
static bool may_lack_parity(const struct cluster_status *status)
{
    for (size_t i = 0; i < status->n_shards; i++) {
        const struct replica_status *leader = status->shards[i].leader;
        unsigned parities = 0;

        if (leader == nullptr || leader->n_repair == 0) {
            continue;
        }
        for (uint32_t j = 0; j < DISK_CLASSES; j++) {
            for (uint32_t k = 1; k <= EC_K_MAX; k++) {
                parities |= leader->policies[j][k];
            }
        }
        for (int m = 0; m <= (int)EC_M_MAX; m++) {
            if (m > leader->margin && (parities & 1u << m) != 0) {
                return true;
            }
        }
    }
    return false;
}

/* A dead node matters until it has been replaced. A node that has never started
 * holds no blocks. */
static struct assessment assess_blocks(const struct cluster_status *status)
{
    const struct repair_status *repair = &status->repair;
    struct assessment blocks = { HEALTH_GOOD,
                                 health_count_losable_blocks(repair) };
    bool is_reduced = repair->n_absent > 0 || repair->n_damaged > 0 ||
                      repair->margin < repair->margin_max ||
                      repair->outdated_policy != 0;
    bool has_alarm = false;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        has_alarm = has_alarm || status->nodes[i].n_held_orphans > 0;
        is_reduced = is_reduced || status_is_node_down(status, i);
    }
    if (is_reduced && repair->margin <= 0) {
        blocks.health = HEALTH_AT_RISK;
    } else if (is_reduced || has_alarm) {
        blocks.health = HEALTH_DEGRADED;
    } else if (repair->n_unchecked_shards + repair->n_unverified > 0 ||
               repair->n_searching_shards > 0 || may_lack_parity(status)) {
        blocks.health = HEALTH_UNKNOWN;
    }
    return blocks;
}

/* --------------------------------------------------------------------- keys */

static struct assessment assess_keys(const struct key_status *sum)
{
    struct assessment keys = { HEALTH_GOOD, sum->n_holders - 1 };

    if (sum->n_unchecked > 0) {
        keys = (struct assessment){ HEALTH_UNKNOWN, MAX(keys.n_losable, 0) };
    }
    if (sum->n_lacking > 0) {
        keys.health = keys.n_losable > 0 ? HEALTH_DEGRADED : HEALTH_AT_RISK;
    }
    return keys;
}

/* ------------------------------------------------------------------ cluster */

static void include(struct cluster_status *status, struct assessment part)
{
    status->redundancy = MAX(status->redundancy, part.health);
    status->n_losable = MIN(status->n_losable, part.n_losable);
}

void health_assess(struct cluster_status *status)
{
    status->redundancy = HEALTH_GOOD;
    status->n_losable = (int)status->map->n_nodes;
    for (size_t i = 0; i < status->n_shards; i++) {
        struct shard_status *shard = &status->shards[i];

        assess_shard(status, shard, &status->map->shards[i]);
        include(status,
                (struct assessment){ shard->health,
                                     health_count_losable_replicas(shard) });
        find_unverified(status, shard->leader);
    }
    status->repair = status_repair(status);
    include(status, assess_blocks(status));
    status->keys = key_status_sum(status);
    include(status, assess_keys(&status->keys));

    status->health = status_space_get(status).health;
    status->health = MAX(status->health, status->redundancy);
    if (status_links_count(status) > 0 || status_slow_count(status) > 0) {
        status->health = MAX(status->health, HEALTH_DEGRADED);
    }
}
