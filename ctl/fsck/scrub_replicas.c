#include "ctl/fsck/scrub_replicas.h"

#include <assert.h>
#include <time.h>

#include "cluster/calls/routes.h"
#include "cluster/validate/validate.h"
#include "common/clock.h"
#include "common/thread/backoff.h"

constexpr int POLL_NS = 100000000;

/* How long replicas may take to apply the op that begins a comparison. */
constexpr int BEGIN_WAIT_MS = 10000;

/* How long to wait for shards that have no leader. */
constexpr int ELECTION_MS = 5000;

struct scope {
    struct rpc_client *rpc;        /* borrowed */
    const struct cluster_map *map; /* borrowed */
    const bool *is_up;             /* borrowed, by node */
    int64_t begun_by_ms;           /* the end of BEGIN_WAIT_MS */
};

/* The reply of the replica on `node`, which the caller frees; NULL on error. */
static Gabion__CompareReplicasReply *query(const struct scope *scope,
                                           const struct cluster_node *node,
                                           uint32_t shard,
                                           bool begin)
{
    Gabion__CompareReplicasReply *reply;

    if (node == nullptr || !scope->is_up[node - scope->map->nodes] ||
        CALL_COMPARE_REPLICAS(
            TO_NODE(scope->rpc, scope->map->id, node, ROUTE_COMMAND_MS), &reply,
            .shard = shard, .begin = begin) != 0) {
        return nullptr;
    }
    return reply;
}

/* Returns the id of the comparison, or 0 if no replica is the leader. */
static uint64_t begin(const struct scope *scope, uint32_t shard)
{
    const struct cluster_shard *place = &scope->map->shards[shard];
    uint64_t comparison = 0;

    for (size_t i = 0; i < place->n_replicas && comparison == 0; i++) {
        Gabion__CompareReplicasReply *reply =
            query(scope, cluster_map_node(scope->map, place->replicas[i]),
                  shard, true);

        comparison = reply != nullptr ? reply->comparison : 0;
        gabion__compare_replicas_reply__free_unpacked(reply, nullptr);
    }
    return comparison;
}

/* Ids rise with time, and a later comparison is as good as the requested one.
 */
static bool is_pending(const struct scope *scope,
                       const Gabion__CompareReplicasReply *reply,
                       uint64_t comparison)
{
    if (reply->comparison < comparison) {
        return clock_mono_ms() < scope->begun_by_ms;
    }
    return reply->state == GABION__COMPARE_STATE__COMPARE_DIGESTING ||
           reply->state == GABION__COMPARE_STATE__COMPARE_WAITING;
}

static bool wait_for_difference(const struct scope *scope,
                                const struct cluster_node *node,
                                uint32_t shard,
                                uint64_t comparison)
{
    const struct timespec pause = { .tv_nsec = POLL_NS };
    Gabion__CompareReplicasReply *reply = query(scope, node, shard, false);
    bool differs;

    while (reply != nullptr && is_pending(scope, reply, comparison)) {
        gabion__compare_replicas_reply__free_unpacked(reply, nullptr);
        (void)nanosleep(&pause, nullptr);
        reply = query(scope, node, shard, false);
    }
    differs = reply != nullptr && reply->comparison >= comparison &&
              reply->state != GABION__COMPARE_STATE__COMPARE_EQUAL &&
              reply->n_differing > 0;
    gabion__compare_replicas_reply__free_unpacked(reply, nullptr);
    return differs;
}

size_t scrub_replicas(struct rpc_client *rpc,
                      const struct cluster_map *map,
                      const bool *is_up,
                      struct differing_replicas *ret_differing)
{
    struct scope scope = { .rpc = rpc, .map = map, .is_up = is_up };
    uint64_t comparisons[SHARDS_MAX] = { 0 };
    struct backoff election =
        backoff_until(clock_mono_ms() + ELECTION_MS, POLL_NS / 1000000);
    size_t n_skipped = 0;

    assert(map->n_shards <= SHARDS_MAX);
    for (uint32_t shard = 0; shard < map->n_shards; shard++) {
        do {
            comparisons[shard] = begin(&scope, shard);
        } while (comparisons[shard] == 0 && backoff_wait(&election) == 0);
        n_skipped += comparisons[shard] == 0;
    }
    scope.begun_by_ms = clock_mono_ms() + BEGIN_WAIT_MS;
    for (uint32_t shard = 0; shard < map->n_shards; shard++) {
        const struct cluster_shard *place = &map->shards[shard];

        for (size_t i = 0; comparisons[shard] != 0 && i < place->n_replicas;
             i++) {
            const struct cluster_node *node =
                cluster_map_node(map, place->replicas[i]);

            if (wait_for_difference(&scope, node, shard, comparisons[shard])) {
                ret_differing[node - map->nodes].has_shard[shard] = true;
                ret_differing[node - map->nodes].n++;
            }
        }
    }
    return n_skipped;
}
