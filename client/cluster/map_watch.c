#include "client/cluster/map_watch.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/calls/map_follow.h"
#include "cluster/map/link_faults.h"
#include "cluster/time/agreed_time.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/memory/arena.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"

#include "client/cluster/mount_identity.h"

/* Delay before a map that could not be applied is tried again. */
constexpr int REFUSED_MS = 3000;

/* How long map_watch_sync() waits, and how often. */
constexpr int CONFIRM_MS = 5000;
constexpr int CONFIRM_PERIOD_MS = 10000;

/* How long map_watch_refresh() waits for each node. */
constexpr int REFRESH_MS = 300;

/* How long the nodes must be unresponsive before the seeds are queried, and how
 * long each query may take. */
constexpr int SEEDS_AFTER_MS = 3000;
constexpr int SEED_MS = 1000;

/* A refusal counts once no node has replied for this long, because one node may
 * merely have an old map. */
constexpr int REFUSAL_AFTER_MS = 3000;

/* How long the watch relies on map_watch_announce() after a call: longer
 * than the time between heartbeats. */
constexpr int ANNOUNCED_MS = 7000;

/* The longest pause after a failure while a newer map is known to exist. */
constexpr int BEHIND_MS = 100;

/* How often the identity is checked for a change or a due renewal. */
constexpr int IDENTITY_MS = 1000;

struct map_watch {
    struct rpc_client *rpc CACHED; /* borrowed */
    map_watch_follow apply;
    void *context CACHED; /* borrowed, for apply */
    struct worker worker;
    struct worker identity_worker;    /* runs only with an identity */
    struct mount_identity own CACHED; /* used by `identity_worker` only */
    struct agreed_time *time CACHED;  /* owned */

    /* Used by the worker only. */
    struct map_follow follow CACHED;
    struct cluster_map *map CACHED; /* counted: the last one applied */
    uint64_t refused CACHED;        /* version that could not be applied */
    int64_t replied_ms CACHED;      /* when a node last replied */
    size_t seed_turn CACHED;

    pthread_mutex_t lock;              /* guards all below */
    struct cluster_map *newest CACHED; /* counted */
    uint64_t n_requests CACHED;        /* map requests begun */
    uint64_t last_replied CACHED;      /* the latest of them that got a reply */
    int64_t confirm_ms CACHED; /* when map_watch_sync() may wait again */
    unsigned n_waiting CACHED; /* threads in map_watch_sync() */
    uint64_t announced CACHED; /* the highest version announced */
    int64_t announced_until_ms CACHED; /* see ANNOUNCED_MS */
    pthread_cond_t replied; /* signaled when last_replied grows, and on stop */
    struct errmsg refusal CACHED; /* see map_watch_is_refused() */
    struct arena arena CACHED;
    const char **seeds CACHED; /* in the arena */
    size_t n_seeds CACHED;
};

static bool may_wait_long(struct map_watch *watch)
{
    LOCK_GUARD(&watch->lock);
    return watch->n_waiting == 0 && watch->announced <= watch->map->version &&
           clock_mono_ms() < watch->announced_until_ms;
}

static bool is_behind_locked(const struct map_watch *watch)
{
    return watch->announced > watch->newest->version &&
           clock_mono_ms() < watch->announced_until_ms;
}

/* map_follow.should_abort */
static bool should_abort(void *context)
{
    struct map_watch *watch = context;

    return worker_is_stopping(&watch->worker) ||
           (watch->follow.waits_long && !may_wait_long(watch));
}

void map_watch_announce(struct map_watch *watch, uint64_t version)
{
    LOCK_GUARD(&watch->lock);
    if (version > watch->announced) {
        watch->announced = version;
        rpc_client_check_long_polls(watch->rpc);
    }
    watch->announced_until_ms = clock_mono_ms() + ANNOUNCED_MS;
    if (is_behind_locked(watch)) {
        worker_wake(&watch->worker);
    }
}

static void keep_if_newest(struct map_watch *watch, struct cluster_map *map)
{
    link_faults_watch(watch->rpc, map, 0);
    LOCK_GUARD(&watch->lock);
    if (map->version > watch->newest->version) {
        cluster_map_unref(watch->newest);
        watch->newest = cluster_map_ref(map);
    }
}

/* Apply the newer map, taking over its reference. A failure is logged once per
 * version. Returns the delay until the next request. */
static int64_t apply_map(struct map_watch *watch,
                         struct cluster_map *newer,
                         int64_t delay_ms)
{
    int rc = watch->apply(watch->context, newer);

    if (rc == 0) {
        log_info("cluster map updated version=%llu",
                 (unsigned long long)newer->version);
        cluster_map_unref(watch->map);
        watch->map = newer;
        return delay_ms;
    }
    if (newer->version != watch->refused) {
        log_warn(
            "cannot apply the new cluster map, retrying version=%llu error=%s",
            (unsigned long long)newer->version, err_text(rc));
        watch->refused = newer->version;
    }
    cluster_map_unref(newer);
    return REFUSED_MS;
}

void map_watch_set_seeds(struct map_watch *watch, char *const *seeds, size_t n)
{
    LOCK_GUARD(&watch->lock);
    watch->seeds = ARENA_NEW(&watch->arena, const char *, n);
    watch->n_seeds = n;
    for (size_t i = 0; i < n; i++) {
        watch->seeds[i] = arena_strdup(&watch->arena, seeds[i]);
    }
}

static bool has_address(const struct cluster_map *map, const char *address)
{
    for (size_t i = 0; i < map->n_nodes; i++) {
        if (strcmp(map->nodes[i].address, address) == 0) {
            return true;
        }
    }
    return false;
}

/* The next seed that the map lacks, or NULL. */
static const char *next_seed(struct map_watch *watch)
{
    LOCK_GUARD(&watch->lock);
    for (size_t i = 0; i < watch->n_seeds; i++) {
        const char *seed = watch->seeds[watch->seed_turn++ % watch->n_seeds];

        if (!has_address(watch->map, seed)) {
            return seed;
        }
    }
    return nullptr;
}

/* Returns whether the next seed has a newer map, which the caller then owns. */
static bool query_seed(struct map_watch *watch, struct cluster_map **ret_newer)
{
    const char *seed = next_seed(watch);
    const struct cluster_query query = {
        .seeds = &seed,
        .n_seeds = 1,
        .cluster = watch->map->id,
        .deadline_ms = clock_mono_ms() + SEED_MS,
    };
    struct cluster_map *map = nullptr;

    if (seed == nullptr ||
        cluster_client_get_map(watch->rpc, &query, &map, nullptr) != 0 ||
        map->version <= watch->map->version) {
        cluster_map_unref(map);
        return false;
    }
    *ret_newer = map;
    return true;
}

/* A worker_step. */
static int64_t poll_map(void *context)
{
    struct map_watch *watch = context;
    struct cluster_map *newer;
    int64_t delay_ms;
    int rc;

    watch->follow.waits_long = may_wait_long(watch);
    (void)pthread_mutex_lock(&watch->lock);
    watch->n_requests++;
    (void)pthread_mutex_unlock(&watch->lock);
    rc = map_follow_step(&watch->follow, watch->map, &newer, &delay_ms);
    if (rc == 0 || rc == -EAGAIN) {
        watch->replied_ms = clock_mono_ms();
    } else if (rc != -ECANCELED &&
               clock_mono_ms() - watch->replied_ms >= SEEDS_AFTER_MS &&
               query_seed(watch, &newer)) {
        rc = 0;
    }
    if (rc == 0) {
        keep_if_newest(watch, newer);
        delay_ms = apply_map(watch, newer, delay_ms);
    } else if (rc == -ECANCELED) {
        delay_ms = 0;
    }
    LOCK_GUARD(&watch->lock);
    if (rc == 0 || rc == -EAGAIN) {
        watch->last_replied = watch->n_requests;
        watch->refusal.text[0] = '\0';
        (void)pthread_cond_broadcast(&watch->replied);
    } else if (rc == -EACCES &&
               clock_mono_ms() - watch->replied_ms >= REFUSAL_AFTER_MS) {
        watch->refusal = watch->follow.refusal;
    }
    return rc != 0 && rc != -EAGAIN && is_behind_locked(watch)
               ? MIN(delay_ms, BEHIND_MS)
               : delay_ms;
}

/* A worker_step. */
static int64_t refresh_identity(void *context)
{
    struct map_watch *watch = context;
    struct cluster_map *map = map_watch_newest(watch);

    mount_identity_refresh(&watch->own, map);
    cluster_map_unref(map);
    return IDENTITY_MS;
}

const struct expiry *map_watch_expiry(const struct map_watch *watch)
{
    return &watch->own.expiry;
}

bool map_watch_has_bad_identity(const struct map_watch *watch)
{
    return watch->own.has_bad_file;
}

bool map_watch_is_refused(struct map_watch *watch, struct errmsg *msg)
{
    LOCK_GUARD(&watch->lock);
    *msg = watch->refusal;
    return msg->text[0] != '\0';
}

Gabion__SavedIdentity *map_watch_save_identity(struct map_watch *watch,
                                               struct arena *arena)
{
    return mount_identity_save(&watch->own, arena);
}

struct agreed_time *map_watch_time(const struct map_watch *watch)
{
    return watch->time;
}

void map_watch_sync(struct map_watch *watch)
{
    int64_t now_ms = clock_mono_ms();
    LOCK_GUARD(&watch->lock);
    uint64_t n_requests = watch->n_requests;

    if (now_ms >= watch->confirm_ms) {
        watch->n_waiting++;
        rpc_client_check_long_polls(watch->rpc);
        while (watch->last_replied <= n_requests &&
               !worker_is_stopping(&watch->worker) &&
               clock_cond_wait(&watch->replied, &watch->lock,
                               now_ms + CONFIRM_MS)) {
        }
        watch->n_waiting--;
        watch->confirm_ms = clock_mono_ms() + CONFIRM_PERIOD_MS;
    }
}

struct cluster_map *map_watch_newest(struct map_watch *watch)
{
    LOCK_GUARD(&watch->lock);
    return cluster_map_ref(watch->newest);
}

void map_watch_refresh(struct map_watch *watch)
{
    struct cluster_map *known = map_watch_newest(watch);
    const struct cluster_shard *shard = &known->shards[0];

    for (size_t i = 0; i < shard->n_replicas; i++) {
        const struct cluster_query query = {
            .nodes = cluster_map_node(known, shard->replicas[i]),
            .n_seeds = 1,
            .cluster = known->id,
            .deadline_ms = clock_mono_ms() + REFRESH_MS,
        };
        struct cluster_map *map;

        if (cluster_client_get_map(watch->rpc, &query, &map, nullptr) == 0) {
            keep_if_newest(watch, map);
            cluster_map_unref(map);
        }
    }
    cluster_map_unref(known);
}

/* agreed_time_config.map */
static struct cluster_map *get_newest(void *context)
{
    return map_watch_newest(context);
}

static int start_time(struct map_watch *watch)
{
    const struct agreed_time_config config = { .rpc = watch->rpc,
                                               .map = get_newest,
                                               .context = watch };
    int rc = agreed_time_new(&config, &watch->time);

    return rc != 0 ? rc : agreed_time_start(watch->time);
}

int map_watch_new(struct rpc_client *rpc,
                  struct cluster_map *map,
                  struct identity_origin identity,
                  map_watch_follow follow,
                  void *context,
                  struct map_watch **ret_watch)
{
    struct map_watch *watch = calloc(1, sizeof *watch);
    int rc;

    if (watch == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&watch->lock, nullptr);
    clock_cond_init(&watch->replied);
    watch->rpc = rpc;
    watch->apply = follow;
    watch->context = context;
    mount_identity_init(&watch->own, identity, rpc, &watch->worker);
    watch->map = cluster_map_ref(map);
    watch->newest = cluster_map_ref(map);
    watch->replied_ms = clock_mono_ms();
    watch->follow.rpc = rpc;
    watch->follow.should_abort = should_abort;
    watch->follow.context = watch;
    link_faults_watch(rpc, map, 0); /* it may be from the ledger */
    rc = worker_start(&watch->worker, "map-watch", poll_map, watch, 0);
    if (rc == 0) {
        rc = start_time(watch);
    }
    if (rc == 0 && identity.path != nullptr) {
        rc = worker_start(&watch->identity_worker, "identity", refresh_identity,
                          watch, 0);
    }
    if (rc != 0) {
        map_watch_free(watch);
        return rc;
    }
    *ret_watch = watch;
    return 0;
}

void map_watch_free(struct map_watch *watch)
{
    if (watch == nullptr) {
        return;
    }
    worker_request_stop(&watch->worker);
    rpc_client_check_long_polls(watch->rpc);
    (void)pthread_mutex_lock(&watch->lock);
    (void)pthread_cond_broadcast(&watch->replied);
    (void)pthread_mutex_unlock(&watch->lock);
    worker_stop(&watch->worker);
    worker_stop(&watch->identity_worker);
    agreed_time_free(watch->time);
    mount_identity_close(&watch->own);
    cluster_map_unref(watch->map);
    cluster_map_unref(watch->newest);
    arena_close(&watch->arena);
    (void)pthread_cond_destroy(&watch->replied);
    (void)pthread_mutex_destroy(&watch->lock);
    free(watch);
}
