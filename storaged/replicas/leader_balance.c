#include "storaged/replicas/leader_balance.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>

#include "cluster/map/id_list.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"
#include "storaged/meta/service/meta_router.h"
#include "storaged/meta/service/meta_space.h"

/* A preferred leader that lags by more entries is left to catch up first:
 * nothing can be submitted while leadership is handed over. */
constexpr unsigned LAG_MAX = 256;

/* Short, because a client waits for a resignation. */
constexpr int RETRY_MS = 100;

/* A request to transfer a shard's leadership for lack of space. */
struct resignation {
    uint64_t bytes;           /* the space needed; 0: no request */
    int64_t since_ms;         /* when it was first requested */
    int64_t refused_until_ms; /* too few nodes had space; cached until then */
};

struct leader_balance {
    struct leader_balance_config config;
    struct worker worker;
    pthread_mutex_t lock; /* guards what follows */
    struct resignation resignations[META_SHARDS_MAX];
};

/* A leadership transfer to the first eligible one of `nodes`. */
struct move {
    const struct cluster_map *map; /* borrowed */
    uint32_t shard;
    bool is_resignation; /* for lack of space on this node */
    uint64_t room;       /* bytes that the new leader must have */
    size_t n_with_room;  /* so many of the nodes must have it */
    unsigned handicap;   /* of this node's links */
    uint32_t nodes[RAFT_MEMBERS_MAX];
    size_t n_nodes;
};

/* The free space and the links that nodes have reported. */
struct rooms {
    uint32_t nodes[META_SHARDS_MAX * RAFT_MEMBERS_MAX];
    /* Owned; NULL: the node has not replied. */
    Gabion__RoomReply *replies[META_SHARDS_MAX * RAFT_MEMBERS_MAX];
    size_t n;
};

/* ------------------------------------------------------------- resignations */

static bool is_overdue(const struct resignation *resignation, int64_t now_ms)
{
    return now_ms - resignation->since_ms >= LEADER_BALANCE_RESIGN_MS;
}

/* Whether the replica is the only voter. A failed replica does not count,
 * because the others elect a new leader. */
static bool is_alone(struct leader_balance *balance, uint32_t shard)
{
    struct raft_view view;

    return raft_node_view(balance->config.raft, shard, &view) == 0 &&
           view.n_voters == 0;
}

bool leader_balance_resign(struct leader_balance *balance,
                           uint32_t shard,
                           uint64_t bytes)
{
    int64_t now_ms = clock_mono_ms();
    struct resignation *resignation;
    bool may_transfer;

    assert(shard < META_SHARDS_MAX && bytes > 0);
    if (is_alone(balance, shard)) {
        return false;
    }
    resignation = &balance->resignations[shard];
    (void)pthread_mutex_lock(&balance->lock);
    if (resignation->bytes == 0) {
        resignation->since_ms = now_ms;
    }
    may_transfer = now_ms >= resignation->refused_until_ms &&
                   !is_overdue(resignation, now_ms);
    if (may_transfer && bytes > resignation->bytes) {
        resignation->bytes = bytes;
    }
    (void)pthread_mutex_unlock(&balance->lock);
    if (may_transfer) {
        worker_wake(&balance->worker);
    }
    return may_transfer;
}

/* Return the space that the shard's resignation needs; 0: none is requested. */
static uint64_t requested_bytes(struct leader_balance *balance, uint32_t shard)
{
    LOCK_GUARD(&balance->lock);
    return balance->resignations[shard].bytes;
}

/* Clear the request, because another node leads. */
static void end_resignation(struct leader_balance *balance, uint32_t shard)
{
    LOCK_GUARD(&balance->lock);
    balance->resignations[shard].bytes = 0;
}

/* Drop the request if no node can take over, or if it is overdue. */
static void expire_resignation(struct leader_balance *balance,
                               uint32_t shard,
                               bool is_impossible)
{
    struct resignation *resignation = &balance->resignations[shard];
    int64_t now_ms = clock_mono_ms();

    LOCK_GUARD(&balance->lock);
    if (is_impossible || is_overdue(resignation, now_ms)) {
        resignation->bytes = 0;
        resignation->refused_until_ms = now_ms + LEADER_BALANCE_REFUSE_MS;
    }
}

/* -------------------------------------------------------------------- moves */

/* Whether the shard's leadership should be transferred. */
static bool find_move(struct leader_balance *balance,
                      const struct cluster_map *map,
                      const struct bad_links *links,
                      uint32_t shard,
                      struct move *ret_move)
{
    struct raft_view view;
    uint64_t bytes = requested_bytes(balance, shard);

    *ret_move =
        (struct move){ .map = map,
                       .shard = shard,
                       .handicap = link_view_handicap(links, map, shard),
                       .is_resignation = bytes > 0,
                       .n_with_room = 1 };
    if (raft_node_view(balance->config.raft, shard, &view) != 0 ||
        !view.is_leader) {
        end_resignation(balance, shard);
        return false;
    }
    ret_move->room = LEADER_BALANCE_SPACE_RETURN;
    if (bytes == 0 && ret_move->handicap == 0) {
        ret_move->nodes[ret_move->n_nodes++] = map->shards[shard].replicas[0];
        return ret_move->nodes[0] != balance->config.node &&
               !link_view_has(links, ret_move->nodes[0]);
    }
    if (bytes > 0) {
        ret_move->n_with_room = view.n_needed + 1; /* a majority without us */
        ret_move->room =
            bytes > LEADER_BALANCE_SPACE_MIN ? bytes : LEADER_BALANCE_SPACE_MIN;
    }
    for (size_t i = 0; i < view.n_voters; i++) {
        /* Each shard starts at another voter, to spread the leaders. */
        ret_move->nodes[ret_move->n_nodes++] =
            view.voters[(shard + i) % view.n_voters].node;
    }
    return true;
}

static size_t find_room(const struct rooms *rooms, uint32_t node)
{
    size_t i = 0;

    while (i < rooms->n && rooms->nodes[i] != node) {
        i++;
    }
    return i;
}

/* Query the free space of the candidates that are up. */
static void query_rooms(struct leader_balance *balance,
                        const struct move *moves,
                        size_t n,
                        struct rooms *rooms)
{
    const struct leader_balance_config *config = &balance->config;

    rooms->n = 0;
    for (size_t i = 0; i < n; i++) {
        for (size_t j = 0; j < moves[i].n_nodes; j++) {
            uint32_t node = moves[i].nodes[j];

            if (find_room(rooms, node) == rooms->n &&
                config->is_up(config->context, node)) {
                rooms->replies[rooms->n] = nullptr;
                rooms->nodes[rooms->n++] = node;
            }
        }
    }
    if (rooms->n > 0) {
        meta_space_query(config->space, rooms->nodes, rooms->n, rooms->replies);
    }
}

/* NULL: it is unknown. */
static const Gabion__RoomReply *room_of(const struct rooms *rooms,
                                        uint32_t node)
{
    size_t i = find_room(rooms, node);

    return i < rooms->n ? rooms->replies[i] : nullptr;
}

struct hand_over {
    uint32_t node; /* the target */
    bool is_begun; /* a transfer is in progress */
};

/* Transfer leadership to the replica on a node, if this replica leads and that
 * one is up to date. */
static int hand_over(struct raft_group *group, uint64_t now_ms, void *context)
{
    struct hand_over *to = context;
    struct raft_group_status status;
    uint64_t match;
    int rc = -ENOENT;

    raft_group_get_status(group, &status);
    if (status.role != GROUP_LEADER) {
        return 0;
    }
    for (size_t i = 0; i < status.members.n; i++) {
        const struct raft_member *member = &status.members.member[i];

        if (member->node == to->node && member->role == MEMBER_VOTER) {
            rc = raft_group_get_match(group, member->id, &match);
            if (rc == 0 && match + LAG_MAX >= status.last) {
                rc = raft_group_transfer(group, now_ms, member->id);
                to->is_begun = rc == 0 || rc == -EAGAIN;
            }
        }
    }
    return rc == -ENOENT || rc == -EAGAIN ? 0 : rc;
}

static bool has_room(const struct rooms *rooms,
                     const struct move *move,
                     uint32_t node)
{
    const Gabion__RoomReply *room = room_of(rooms, node);

    return room != nullptr && room->available >= move->room;
}

/* Whether a node has space, and links that justify the move. A slow leader is
 * better than a full one. */
static bool is_fit(const struct rooms *rooms,
                   const struct move *move,
                   uint32_t node)
{
    const Gabion__RoomReply *room = room_of(rooms, node);
    struct bad_links links;
    unsigned handicap;

    if (room == nullptr || room->available < move->room) {
        return false;
    }
    if (!move->is_resignation &&
        id_list_has32(room->lagging, room->n_lagging, move->shard)) {
        return false;
    }
    links = (struct bad_links){ room->badly_linked, room->n_badly_linked };
    handicap = link_view_handicap(&links, move->map, move->shard);
    return move->is_resignation || handicap == 0 || handicap < move->handicap;
}

/* Count the candidates that have enough space, and those whose space is
 * unknown. */
static size_t count_rooms(const struct rooms *rooms,
                          const struct move *move,
                          size_t *ret_n_unknown)
{
    size_t n = 0;

    *ret_n_unknown = 0;
    for (size_t i = 0; i < move->n_nodes; i++) {
        n += has_room(rooms, move, move->nodes[i]);
        *ret_n_unknown += room_of(rooms, move->nodes[i]) == nullptr;
    }
    return n;
}

/* Transfer leadership to the first candidate that is fit and up to date. */
static void try_nodes(struct leader_balance *balance,
                      const struct move *move,
                      const struct rooms *rooms)
{
    struct hand_over to = { .is_begun = false };

    for (size_t i = 0; i < move->n_nodes && !to.is_begun; i++) {
        to.node = move->nodes[i];
        if (is_fit(rooms, move, to.node)) {
            int rc = raft_node_call(balance->config.raft, move->shard,
                                    hand_over, &to);

            (void)rc; /* a failed replica logs its own error */
        }
    }
    if (to.is_begun && move->is_resignation) {
        log_info(
            "transferring leadership to a node with free space shard=%" PRIu32
            " node=%" PRIu32,
            move->shard, to.node);
    } else if (to.is_begun && move->handicap > 0) {
        log_info("transferring leadership to a node with better links or disks "
                 "shard=%" PRIu32 " node=%" PRIu32,
                 move->shard, to.node);
    }
}

static void make_move(struct leader_balance *balance,
                      const struct move *move,
                      const struct rooms *rooms)
{
    size_t n_unknown;
    size_t n = count_rooms(rooms, move, &n_unknown);

    if (n >= move->n_with_room) {
        try_nodes(balance, move, rooms);
    }
    if (move->is_resignation) {
        expire_resignation(balance, move->shard,
                           n + n_unknown < move->n_with_room);
    }
}

static int64_t balance_step(void *context)
{
    struct leader_balance *balance = context;
    struct cluster_map *map = balance->config.map(balance->config.context);
    uint32_t badly_linked[PLACEMENT_NODES_MAX];
    const struct bad_links links = {
        badly_linked, link_view_list(balance->config.links, badly_linked)
    };
    struct move moves[META_SHARDS_MAX];
    struct rooms rooms;
    bool is_resignation = false; /* check the outcome soon */
    size_t n = 0;

    for (uint32_t i = 0; i < map->n_shards && i < META_SHARDS_MAX; i++) {
        n += find_move(balance, map, &links, i, &moves[n]);
    }
    query_rooms(balance, moves, n, &rooms);
    for (size_t i = 0; i < n; i++) {
        make_move(balance, &moves[i], &rooms);
        is_resignation |= moves[i].is_resignation;
    }
    for (size_t i = 0; i < rooms.n; i++) {
        gabion__room_reply__free_unpacked(rooms.replies[i], nullptr);
    }
    cluster_map_unref(map);
    return is_resignation ? RETRY_MS : LEADER_BALANCE_PERIOD_MS;
}

/* --------------------------------------------------------------- life cycle */

int leader_balance_new(const struct leader_balance_config *config,
                       struct leader_balance **ret_balance)
{
    struct leader_balance *balance = calloc(1, sizeof *balance);

    if (balance == nullptr) {
        return -ENOMEM;
    }
    balance->config = *config;
    (void)pthread_mutex_init(&balance->lock, nullptr);
    *ret_balance = balance;
    return 0;
}

int leader_balance_start(struct leader_balance *balance)
{
    return worker_start_shared(&balance->worker, "leader-balance", balance_step,
                               balance, RETRY_MS);
}

void leader_balance_stop(struct leader_balance *balance)
{
    worker_stop(&balance->worker);
}

void leader_balance_free(struct leader_balance *balance)
{
    if (balance != nullptr) {
        (void)pthread_mutex_destroy(&balance->lock);
        free(balance);
    }
}
