/* Moves the slots of an overloaded shard without a command. The leader of shard
 * 0 samples the load of all shards, and sets a target as an administrator
 * would. planner_slots.c does the rest. This is a job of its own, because
 * counting the inodes of a large shard takes long.
 *
 * The samples are only in memory. Whatever interrupts their series, such as an
 * election or a move, restarts the wait for a lasting overload. */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/calls/routes.h"
#include "cluster/map/cluster_slots.h"
#include "cluster/usage/slot_count.h"
#include "common/clock.h"
#include "storaged/membership/slot_change.h"
#include "storaged/meta/planner/planner_internal.h"

constexpr int CALL_MS = 1000;
constexpr int COUNT_MS = 5000;

/* Samples after which an overload is not that of a daily job. */
constexpr int LASTING_SAMPLES = 1440;

/* Free bytes that a replica needs for each inode that moves, which is about
 * eight times the usual size. A move that has begun cannot be cancelled. */
constexpr unsigned INODE_ROOM = 2048;

/* The cleaner leaves objects alone while their files move, so no move begins
 * unless this part of the space for blocks is free. */
constexpr unsigned FREE_PART = 10;

/* ---------------------------------------------------------------- sampling */

static bool is_enabled(const struct cluster_map *map)
{
    return map->n_shards > 1 && !map->manual_shards && !map->has_manual_slots &&
           cluster_slots_count_pending(map) == 0;
}

/* Every replica replies to this RPC, but only the leader knows the requests.
 * The caller frees the result. NULL: no leader has replied. */
static Gabion__ShardStatsReply *query_leader(struct planner *planner,
                                             const struct cluster_map *map,
                                             uint32_t id)
{
    const struct cluster_shard *shard = &map->shards[id];
    uint32_t *leader = &planner->balancer.shards[id].leader;
    struct leader_search search = { .node = *leader };

    for (size_t i = 0;
         i <= shard->n_replicas && !shard_job_should_abort(planner); i++) {
        const struct cluster_node *node =
            cluster_map_node(map, leader_search_node(&search, shard));
        Gabion__ShardStatsReply *reply = nullptr;

        if (node != nullptr &&
            CALL_SHARD_STATS(
                TO_NODE(planner->job.host->rpc, map->id, node, CALL_MS), &reply,
                .shard = id, .requests = true) == 0 &&
            reply->leads && reply->n_slot_requests == METADATA_SLOTS) {
            *leader = node->id;
            return reply;
        }
        (void)leader_search_advance(&search, shard,
                                    reply != nullptr ? reply->leader : 0);
        gabion__shard_stats_reply__free_unpacked(reply, nullptr);
    }
    return nullptr;
}

/* Returns whether the shard's sample continues its previous one. */
static bool sample_shard(struct planner *planner,
                         const struct cluster_map *map,
                         uint32_t id,
                         uint64_t elapsed_ms)
{
    struct balancer *balancer = &planner->balancer;
    struct slot_load *load = &balancer->relief.shards[id];
    Gabion__ShardStatsReply *reply = query_leader(planner, map, id);
    bool continues;

    if (reply == nullptr) {
        balancer->shards[id].term = 0;
        return false;
    }
    continues = reply->term == balancer->shards[id].term && reply->moving == 0;
    balancer->shards[id].term = reply->term;
    *load = (struct slot_load){ .n_inodes = reply->n_inodes };
    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        if (map->slot_shard[slot] == id) {
            uint64_t n = reply->slot_requests[slot];
            uint64_t rate =
                (n - MIN(n, balancer->n_requests[slot])) * 60000 / elapsed_ms;

            balancer->n_requests[slot] = n;
            balancer->relief.slots[slot].requests_per_min = rate;
            load->requests_per_min += rate;
        }
    }
    gabion__shard_stats_reply__free_unpacked(reply, nullptr);
    return continues;
}

static void sample(struct planner *planner,
                   const struct cluster_map *map,
                   const struct slot_relief_limits *limits)
{
    struct balancer *balancer = &planner->balancer;
    int64_t now_ms = clock_mono_ms();
    int64_t elapsed_ms = MAX(now_ms - balancer->sampled_ms, 1);
    bool continues = balancer->sampled_ms != 0 &&
                     balancer->slots_version == map->slots_version;

    balancer->sampled_ms = now_ms;
    balancer->slots_version = map->slots_version;
    balancer->relief.n_shards = map->n_shards;
    balancer->relief.excess = limits->excess;
    for (uint32_t i = 0; i < map->n_shards; i++) {
        continues = sample_shard(planner, map, i, elapsed_ms) && continues;
    }
    for (uint32_t i = 0; i < map->n_shards; i++) {
        unsigned *n = &balancer->shards[i].n_overloaded;

        *n = continues && slot_relief_pressure(&balancer->relief, i) > 1
                 ? *n + 1
                 : 0;
        balancer->shards[i].n_lasting =
            *n > 0 ? balancer->shards[i].n_lasting + 1 : 0;
    }
}

/* ---------------------------------------------------------------- planning */

/* Whether all replicas of the shard reply, and have room for so many inodes. */
static bool is_fit(struct planner *planner,
                   const struct cluster_map *map,
                   uint32_t id,
                   uint64_t n_inodes)
{
    const struct cluster_shard *shard = &map->shards[id];
    bool is = true;

    for (size_t i = 0; is && i < shard->n_replicas; i++) {
        const struct cluster_node *node =
            cluster_map_node(map, shard->replicas[i]);
        Gabion__NodeStatsReply *reply = nullptr;

        is = node != nullptr && !shard_job_should_abort(planner) &&
             call_node_stats(
                 TO_NODE(planner->job.host->rpc, map->id, node, CALL_MS),
                 &NODE_STATS_REQUEST(), &reply) == 0 &&
             reply->metadata_available / INODE_ROOM >= n_inodes &&
             reply->available >=
                 (reply->available + reply->block_bytes) / FREE_PART;
        gabion__node_stats_reply__free_unpacked(reply, nullptr);
    }
    return is;
}

/* Exclude the shard to which `target` gives slots, if it is not fit for them.
 */
static bool exclude_unfit(struct planner *planner,
                          const struct cluster_map *map,
                          const uint8_t *target)
{
    struct slot_relief *relief = &planner->balancer.relief;
    uint64_t n_inodes = 0;
    uint32_t receiver = 0;

    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        if (target[slot] != map->slot_shard[slot]) {
            receiver = target[slot];
            n_inodes += relief->slots[slot].n_inodes;
        }
    }
    assert(!relief->is_excluded[receiver]); /* or plan() might never end */
    relief->is_excluded[receiver] =
        !is_fit(planner, map, receiver, n_inodes + 1);
    return relief->is_excluded[receiver];
}

static void copy_shards(const struct cluster_map *map, uint8_t *ret_shards)
{
    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        ret_shards[slot] = (uint8_t)map->slot_shard[slot];
    }
}

/* Errors: -EDOM no move would help; those of slot_count_add() */
static int plan(struct planner *planner,
                const struct cluster_map *map,
                uint32_t source,
                uint8_t ret_target[METADATA_SLOTS])
{
    struct slot_relief *relief = &planner->balancer.relief;
    uint64_t inodes[METADATA_SLOTS] = { 0 };
    int rc = slot_count_add(
        TO_LEADER(planner->job.host->rpc, map, .shard = source,
                  .first_node = planner->balancer.shards[source].leader,
                  .timeout_ms = COUNT_MS, .attempt_ms = COUNT_MS,
                  .should_abort = shard_job_should_abort, .context = planner),
        map, source, inodes);

    if (rc != 0) {
        return rc;
    }
    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        relief->slots[slot].n_inodes = inodes[slot];
    }
    relief->is_lasting =
        planner->balancer.shards[source].n_lasting >= LASTING_SAMPLES;
    memset(relief->is_excluded, 0, sizeof relief->is_excluded);
    do {
        copy_shards(map, ret_target);
        if (!slot_relief_plan(relief, source, ret_target)) {
            return -EDOM;
        }
    } while (exclude_unfit(planner, map, ret_target));
    return 0;
}

/* ---------------------------------------------------------------- changing */

struct proposal {
    uint64_t version; /* of the map; no command in between is overridden */
    Gabion__SetShards request;
};

/* planner_edit; the context is a struct proposal. */
static int edit_target(struct planner *,
                       Gabion__ClusterMap *map,
                       const void *context,
                       struct errmsg *msg)
{
    const struct proposal *proposal = context;

    return map->version == proposal->version
               ? slot_change_set_target(map, &proposal->request, msg)
               : -EAGAIN;
}

/* Errors: -EAGAIN the map has changed; those of plan() and planner_change() */
static int relieve(struct planner *planner,
                   const struct cluster_map *map,
                   uint32_t source)
{
    struct proposal proposal = { map->version, GABION__SET_SHARDS__INIT };
    uint8_t target[METADATA_SLOTS];
    struct errmsg msg = { "" };
    int rc = plan(planner, map, source, target);

    proposal.request.n_shards = (uint32_t)map->n_shards;
    proposal.request.slot_shard =
        (ProtobufCBinaryData){ sizeof target, target };
    proposal.request.automatic = true;
    return rc != 0 ? rc : planner_change(planner, edit_target, &proposal, &msg);
}

static void relieve_worst(struct planner *planner,
                          const struct cluster_map *map,
                          const struct slot_relief_limits *limits)
{
    struct balancer *balancer = &planner->balancer;
    const struct slot_load *load;
    double highest = 0;
    uint32_t worst = 0;
    int rc;

    assert(balancer->relief.n_shards == map->n_shards);
    for (uint32_t i = 0; i < map->n_shards; i++) {
        double pressure = slot_relief_pressure(&balancer->relief, i);

        if (balancer->shards[i].n_overloaded >= limits->n_samples &&
            balancer->shards[i].retry_ms <= balancer->sampled_ms &&
            pressure > highest) {
            highest = pressure;
            worst = i;
        }
    }
    if (highest <= 1) {
        return;
    }
    balancer->shards[worst].n_overloaded = 0;
    load = &balancer->relief.shards[worst];
    rc = is_fit(planner, map, worst, 0) ? relieve(planner, map, worst)
                                        : -EHOSTUNREACH;
    if (rc == -EDOM) {
        balancer->shards[worst].retry_ms = clock_mono_ms() + limits->retry_ms;
    }
    log_info("shard is overloaded shard=%" PRIu32 " inodes=%" PRIu64
             " requests_per_min=%" PRIu64 " result=\"%s\"",
             worst, load->n_inodes, load->requests_per_min,
             rc == 0       ? "slots will move"
             : rc == -EDOM ? "no possible move would help"
                           : err_text(rc));
}

/* worker_step */
static int64_t rest(void *state)
{
    struct planner *planner = state;

    planner->balancer.sampled_ms = 0;
    return slot_relief_limits().sample_ms;
}

/* worker_step */
static int64_t balance(void *state)
{
    const struct slot_relief_limits limits = slot_relief_limits();
    struct planner *planner = state;
    struct cluster_map *map = shard_job_map(&planner->job);

    if (is_enabled(map)) {
        sample(planner, map, &limits);
        if (!shard_job_should_abort(planner)) {
            relieve_worst(planner, map, &limits);
        }
    } else {
        planner->balancer.sampled_ms = 0;
    }
    cluster_map_unref(map);
    return limits.sample_ms;
}

const struct shard_job_type balancer_job = {
    .name = "balancer",
    .lead = balance,
    .follow = rest,
};
