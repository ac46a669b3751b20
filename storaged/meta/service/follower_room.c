#include "storaged/meta/service/follower_room.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/map/cluster_map.h"
#include "common/clock.h"
#include "common/sorted.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"
#include "storaged/meta/service/meta_router.h"
#include "storaged/meta/service/meta_space.h"
#include "storaged/raft/raft_node.h"

/* Blocks fill the same disks. An op therefore causes a query after this time,
 * or once ops have taken this fraction of the reserve. */
constexpr int REFRESH_MS = 1000;
constexpr unsigned REFRESH_DIVISOR = 8;

/* After an op has found too little room, the followers are polled for longer
 * than a client waits between its attempts. */
constexpr int SHORTAGE_MS = 3000;
constexpr int POLL_MS = 100;

/* An op waits this long for a follower that stalls, restarts or is yet to be
 * added, if that one may have room for it. */
constexpr int PATIENCE_MS = 8000;

/* A follower that lacks entries of this age does not count, because the others
 * would have to commit without it. */
constexpr int LAG_MS = 1000;

constexpr int PAUSE_MS = 10;

/* A follower stores an op in its log, in its WAL and in its database. */
constexpr unsigned COPIES = 3;

struct room_size {
    uint64_t known;
    /* If the followers that have not replied are empty, the backlogs take no
     * space, or replicas move. */
    uint64_t hoped;
};

static const struct room_size unlimited = { UINT64_MAX, UINT64_MAX };

struct account {
    struct room_size room; /* at the last query */
    uint64_t taken;        /* since that query began */
    int64_t queried_ms;
    int64_t shortage_begin_ms;
    int64_t shortage_end_ms;
    bool is_due;
};

/* Earlier commit indexes of a shard. */
struct progress {
    uint64_t old; /* from at least LAG_MS ago */
    uint64_t recent;
    int64_t recent_ms;
};

struct follower_room {
    struct follower_room_config config;
    struct worker worker;
    struct progress progress[META_SHARDS_MAX]; /* only the worker uses it */
    pthread_mutex_t lock;                      /* guards what follows */
    struct account accounts[META_SHARDS_MAX];
};

/* ---------------------------------------------------------------- admission */

/* Space may have been freed since an older query, so that refuses no op. */
static int refuse(struct account *account, uint64_t size, int64_t now_ms)
{
    uint64_t room;

    if (now_ms >= account->shortage_end_ms) {
        account->shortage_begin_ms = now_ms;
    }
    account->shortage_end_ms = now_ms + SHORTAGE_MS;
    room = now_ms - account->shortage_begin_ms < PATIENCE_MS
               ? account->room.hoped
               : account->room.known;
    return size > room && account->queried_ms > account->shortage_begin_ms
               ? -ENOSPC
               : -EAGAIN;
}

int follower_room_take(struct follower_room *room,
                       uint32_t shard,
                       uint64_t size,
                       uint64_t granted_size)
{
    struct account *account = &room->accounts[shard];
    int64_t now_ms = clock_mono_ms();
    int rc = 0;

    assert(shard < META_SHARDS_MAX);
    LOCK_GUARD(&room->lock);
    if (size > 0 && account->taken + size > account->room.known) {
        rc = refuse(account, size, now_ms);
    } else {
        account->taken += COPIES * (size + granted_size);
    }
    if (!account->is_due &&
        (rc == -EAGAIN || now_ms - account->queried_ms >= REFRESH_MS ||
         account->taken > room->config.reserve / REFRESH_DIVISOR)) {
        account->is_due = true;
        worker_wake(&room->worker);
    }
    return rc;
}

uint64_t follower_room_get(struct follower_room *room, uint32_t shard)
{
    assert(shard < META_SHARDS_MAX);
    LOCK_GUARD(&room->lock);
    return room->accounts[shard].room.known;
}

/* ------------------------------------------------------------------ queries */

struct followers {
    const struct raft_view *view;       /* borrowed */
    uint64_t matches[RAFT_MEMBERS_MAX]; /* the last entry of each voter */
};

/* For raft_node_call(). */
static int read_matches(struct raft_group *group, uint64_t, void *context)
{
    struct followers *followers = context;

    for (size_t i = 0; i < followers->view->n_voters; i++) {
        if (raft_group_get_match(group, followers->view->voters[i].id,
                                 &followers->matches[i]) != 0) {
            followers->matches[i] = 0;
        }
    }
    return 0;
}

/* List the nodes of the voters that keep up. If those are too few for a
 * majority, list all that run, which may lag because they are nearly full.
 * Returns their number. */
static size_t list_current(struct follower_room *room,
                           uint32_t shard,
                           const struct raft_view *view,
                           uint32_t ret_nodes[RAFT_MEMBERS_MAX])
{
    const struct follower_room_config *config = &room->config;
    struct progress *progress = &room->progress[shard];
    struct followers followers = { .view = view };
    int64_t now_ms = clock_mono_ms();
    size_t n = 0;

    if (now_ms - progress->recent_ms >= LAG_MS) {
        *progress =
            (struct progress){ progress->recent, view->committed, now_ms };
    }
    if (raft_node_call(config->raft, shard, read_matches, &followers) != 0) {
        return 0;
    }
    for (int pass = 0; pass < 2 && n < view->n_needed; pass++) {
        n = 0;
        for (size_t i = 0; i < view->n_voters; i++) {
            if ((pass > 0 || followers.matches[i] >= progress->old) &&
                config->is_up(config->context, view->voters[i].node)) {
                ret_nodes[n++] = view->voters[i].node;
            }
        }
    }
    return n;
}

static uint64_t certain_room(const Gabion__RoomReply *reply)
{
    return reply->available - MIN(reply->owed, reply->available);
}

/* The room that a majority of the replicas in the map may have. While replicas
 * move, the old ones can be a majority of the voters. Ops must not fill the
 * disks of the new ones then, which other shards may need too. */
static uint64_t find_listed_room(const struct follower_room *room,
                                 uint32_t shard,
                                 const uint32_t *nodes,
                                 Gabion__RoomReply *const *replies,
                                 size_t n_nodes)
{
    struct cluster_map *map = room->config.map(room->config.context);
    uint64_t sizes[RAFT_MEMBERS_MAX];
    size_t n_spare = 0;
    size_t n = 0;

    for (size_t i = 0; i < n_nodes && shard < map->n_shards; i++) {
        n_spare = (map->shards[shard].n_replicas - 1) / 2;
        if (replies[i] != nullptr &&
            cluster_shard_replica_on(&map->shards[shard], nodes[i]) != 0) {
            sizes[n++] = certain_room(replies[i]);
        }
    }
    cluster_map_unref(map);
    SORT(sizes, n, by_u64);
    return n > n_spare ? sizes[n_spare] : UINT64_MAX;
}

/* Without the replies of a majority the room is unknown. Ops must then wait for
 * the nodes, and not fail. */
static struct room_size query(struct follower_room *room, uint32_t shard)
{
    Gabion__RoomReply *replies[RAFT_MEMBERS_MAX];
    uint64_t certain[RAFT_MEMBERS_MAX] = { 0 };
    uint64_t sizes[RAFT_MEMBERS_MAX] = { 0 };
    uint32_t nodes[RAFT_MEMBERS_MAX];
    struct raft_view view;
    uint64_t listed_size;
    size_t n_nodes;
    size_t n = 0;

    if (raft_node_view(room->config.raft, shard, &view) != 0 ||
        !view.is_leader || view.n_needed == 0) {
        return unlimited;
    }
    n_nodes = list_current(room, shard, &view, nodes);
    if (n_nodes < view.n_needed) {
        return unlimited;
    }
    meta_space_query(room->config.space, nodes, n_nodes, replies);
    listed_size = find_listed_room(room, shard, nodes, replies, n_nodes);
    for (size_t i = 0; i < n_nodes; i++) {
        if (replies[i] != nullptr) {
            certain[n] = certain_room(replies[i]);
            sizes[n++] = replies[i]->available;
            gabion__room_reply__free_unpacked(replies[i], nullptr);
        }
    }
    if (n < view.n_needed) {
        return unlimited;
    }
    SORT(certain, n, by_u64);
    SORT(sizes, n, by_u64);
    for (size_t i = n; i < view.n_voters; i++) {
        sizes[i] = UINT64_MAX;
    }
    return (
        struct room_size){ MIN(certain[n - view.n_needed], listed_size),
                           room->config.has_refuge(room->config.context, &view)
                               ? UINT64_MAX
                               : sizes[view.n_voters - view.n_needed] };
}

/* Advance `*shard` to the next one for which a query is due, if there is any.
 * `*ret_taken` is what its ops have taken so far. */
static bool find_due(struct follower_room *room,
                     uint32_t *shard,
                     uint64_t *ret_taken)
{
    int64_t now_ms = clock_mono_ms();

    LOCK_GUARD(&room->lock);
    for (; *shard < META_SHARDS_MAX; ++*shard) {
        const struct account *account = &room->accounts[*shard];

        if (account->is_due || now_ms < account->shortage_end_ms) {
            *ret_taken = account->taken;
            return true;
        }
    }
    return false;
}

static int64_t step(void *context)
{
    struct follower_room *room = context;
    int64_t wait_ms = WORKER_NO_TIMER;
    uint64_t taken;

    for (uint32_t shard = 0; find_due(room, &shard, &taken); shard++) {
        struct account *account = &room->accounts[shard];
        int64_t begin_ms = clock_mono_ms();
        struct room_size size = query(room, shard);

        LOCK_GUARD(&room->lock);
        assert(account->taken >= taken);
        account->room = size;
        account->taken -= taken;
        account->queried_ms = begin_ms;
        account->is_due = false;
        wait_ms = begin_ms < account->shortage_end_ms ? POLL_MS : wait_ms;
    }
    return wait_ms;
}

/* --------------------------------------------------------------- life cycle */

int follower_room_new(const struct follower_room_config *config,
                      struct follower_room **ret_room)
{
    struct follower_room *room = calloc(1, sizeof *room);

    if (room == nullptr) {
        return -ENOMEM;
    }
    room->config = *config;
    (void)pthread_mutex_init(&room->lock, nullptr);
    for (size_t i = 0; i < META_SHARDS_MAX; i++) {
        room->accounts[i].room = unlimited;
    }
    *ret_room = room;
    return 0;
}

int follower_room_start(struct follower_room *room)
{
    return worker_start_shared(&room->worker, "follower-room", step, room,
                               PAUSE_MS);
}

void follower_room_stop(struct follower_room *room)
{
    if (room != nullptr) {
        worker_stop(&room->worker);
    }
}

void follower_room_free(struct follower_room *room)
{
    if (room != nullptr) {
        (void)pthread_mutex_destroy(&room->lock);
        free(room);
    }
}
