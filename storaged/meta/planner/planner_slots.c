/* Drives the moves of slots (slot_change.h). The leader of the source shard
 * sees a move in the map and carries it out. The planner only begins it, and
 * records when the destination has taken the slots over. */
#include <inttypes.h>

#include "cluster/calls/routes.h"
#include "cluster/map/cluster_slots.h"
#include "common/log.h"
#include "storaged/membership/slot_change.h"
#include "storaged/meta/planner/planner_internal.h"

/* Requests for the slots wait from the handover until the map has changed, so
 * the destination is polled often. */
constexpr int POLL_MS = 50;
constexpr int CALL_MS = 1000;

/* Interval between attempts to begin a move, and between warnings about it. */
constexpr int RETRY_MS = 1000;
constexpr int WARN_MS = 60000;

/* planner_edit */
static int edit_begin(struct planner *,
                      Gabion__ClusterMap *map,
                      const void *,
                      struct errmsg *)
{
    return slot_change_begin_move(map);
}

/* planner_edit; the context is the move. */
static int edit_finish(struct planner *,
                       Gabion__ClusterMap *map,
                       const void *context,
                       struct errmsg *)
{
    const struct cluster_move *move = context;

    return slot_change_finish_move(map, move->number);
}

static int64_t begin_move(struct planner *planner)
{
    struct errmsg msg = { "" };
    uint64_t n_dropped;
    int rc = planner_change(planner, edit_begin, nullptr, &msg);

    if (rc != 0 &&
        log_limit_allow(&planner->slot_warnings, WARN_MS, &n_dropped)) {
        log_warn("cannot begin to move slots, will retry error=\"%s\"",
                 msg.text[0] != '\0' ? msg.text : err_text(rc));
    }
    return rc == 0 ? POLL_MS : RETRY_MS;
}

/* Query one replica of the destination. A replica applies only committed
 * entries, so the reply of any counts, but the leader's is the earliest. */
static bool has_arrived(struct planner *planner, const struct cluster_map *map)
{
    const struct cluster_shard *shard = &map->shards[map->moves[0].to];
    const struct cluster_node *node =
        cluster_map_node(map, leader_search_node(&planner->polled, shard));
    Gabion__ShardStatsReply *reply = nullptr;
    bool has = node != nullptr && planner_nodes_is_up(planner, node->id) &&
               CALL_SHARD_STATS(
                   TO_NODE(planner->job.host->rpc, map->id, node, CALL_MS),
                   &reply, .shard = shard->id) == 0 &&
               reply->moved >= map->moves[0].number;

    if (reply == nullptr || !reply->leads) {
        (void)leader_search_advance(&planner->polled, shard, 0);
    }
    gabion__shard_stats_reply__free_unpacked(reply, nullptr);
    return has;
}

static void finish_move(struct planner *planner, const struct cluster_map *map)
{
    const struct cluster_move *move = &map->moves[0];
    struct errmsg msg = { "" };

    if (has_arrived(planner, map) &&
        planner_change(planner, edit_finish, move, &msg) == 0) {
        log_info("slots moved move=%" PRIu64 " from=%" PRIu32 " to=%" PRIu32,
                 move->number, move->from, move->to);
        planner->polled = (struct leader_search){ 0 };
    }
}

int64_t planner_slots_advance(struct planner *planner,
                              const struct cluster_map *map)
{
    if (map->n_moves > 0) {
        finish_move(planner, map);
        return POLL_MS;
    }
    return cluster_slots_count_pending(map) > 0 ? begin_move(planner)
                                                : INT64_MAX;
}
