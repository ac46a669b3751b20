#include "storaged/reuse_guard.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "cluster/map/cluster_reuse.h"
#include "cluster/meta/session_number.h"
#include "common/mix64.h"
#include "common/rpc/rpc_caller.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"
#include "proto/services.pb-c.h"
#include "storaged/scrub/object_query.h"
#include "storaged/state/map_tracker.h"

/* The server accepts 256 calls at a time, and other clients need some. */
constexpr unsigned WAITING_MAX = 128;
constexpr unsigned CACHE_SIZE = 1024;
constexpr unsigned KEYS_MAX = 16; /* of a valid request */

/* An object that a shard has recorded. */
struct recorded {
    struct object_id id;
    uint32_t reuses; /* of its realm at that time */
};

struct reuse_guard {
    struct map_tracker *maps; /* borrowed */
    struct rpc_client *rpc;   /* borrowed */
    struct rpc_binding inner;
    struct worker worker;
    pthread_mutex_t lock; /* guards what follows */
    bool is_stopped;
    struct rpc_request *waiting[WAITING_MAX]; /* owned: a ring */
    size_t first;
    size_t n_waiting;
    struct recorded cache[CACHE_SIZE];
};

static uint32_t reuses_of(const struct cluster_map *map,
                          const struct object_id *id)
{
    uint32_t realm = object_id_realm(id);

    return realm != 0 && realm <= MAP_CLIENTS_MAX ? map->n_reuses[realm] : 0;
}

static struct recorded *cache_slot(struct reuse_guard *guard,
                                   const struct object_id *id)
{
    return &guard->cache[mix64(mix64(id->session) + id->serial) % CACHE_SIZE];
}

static bool is_cached(struct reuse_guard *guard,
                      const struct object_id *id,
                      uint32_t reuses)
{
    const struct recorded *slot = cache_slot(guard, id);

    LOCK_GUARD(&guard->lock);
    return slot->reuses == reuses && object_id_compare(&slot->id, id) == 0;
}

/* Whether the caller is confined to a directory, and has not made the object.
 */
static bool is_foreign(const struct cluster_map *map,
                       const struct rpc_request *request,
                       const struct object_id *id)
{
    uint64_t session = object_id_session(id);
    const struct cluster_client_entry *client;
    struct rpc_caller caller;

    if (rpc_request_caller(request, &caller) != 0 ||
        caller.role.kind != ROLE_CLIENT) {
        return false;
    }
    client = cluster_map_client(map, caller.role.id);
    return client != nullptr && client->confines.path[0] != '\0' &&
           (client->confines.number != session_number_client(session) ||
            cluster_reuse_predates(map, session, client->confines.number));
}

/* Return the next encoded object id from the key `*index` on that needs a
 * query, or NULL. Malformed requests are left for the service to reject. */
static uint8_t *next_doubtful(struct reuse_guard *guard,
                              const struct cluster_map *map,
                              const struct rpc_request *request,
                              size_t *index)
{
    const Gabion__GetBlockRequest *get =
        (const void *)rpc_request_message(request);

    while (*index <= get->n_more) {
        size_t i = (*index)++;
        const Gabion__BlockKey *key = i == 0 ? get->key : get->more[i - 1]->key;
        struct object_id id;

        if (key == nullptr || key->object.len != OBJECT_ID_SIZE) {
            continue;
        }
        object_id_decode(key->object.data, &id);
        if (cluster_reuse_may_be_reused(map, object_id_realm(&id)) &&
            is_foreign(map, request, &id) &&
            !is_cached(guard, &id, reuses_of(map, &id))) {
            return key->object.data;
        }
    }
    return nullptr;
}

static bool should_abort(void *worker)
{
    return worker_is_stopping(worker);
}

/* Replace the id of an unrecorded object by one that no session reaches. A
 * mount with an outdated layout thus gets the usual reply for a deleted block.
 * Errors: -EAGAIN */
static int check_object(struct reuse_guard *guard,
                        const struct cluster_map *map,
                        uint8_t *encoded)
{
    const struct object_query query = { .rpc = guard->rpc,
                                        .map = map,
                                        .should_abort = should_abort,
                                        .context = &guard->worker };
    struct queried_object object = { 0 };

    object_id_decode(encoded, &object.id);
    if (object_query_run(&query, &object, 1) != 0 || object.verdict == 0) {
        return -EAGAIN;
    }
    if (object.verdict == OBJECT_UNKNOWN || object.verdict == OBJECT_REFUSED) {
        object.id.serial |= object_serial(1, 0) - 1;
        object_id_encode(&object.id, encoded);
    } else {
        LOCK_GUARD(&guard->lock);
        *cache_slot(guard, &object.id) =
            (struct recorded){ object.id, reuses_of(map, &object.id) };
    }
    return 0;
}

static bool enqueue(struct reuse_guard *guard, struct rpc_request *request)
{
    LOCK_GUARD(&guard->lock);
    if (guard->is_stopped || guard->n_waiting == WAITING_MAX) {
        return false;
    }
    guard->waiting[(guard->first + guard->n_waiting++) % WAITING_MAX] = request;
    worker_wake(&guard->worker);
    return true;
}

static struct rpc_request *dequeue(struct reuse_guard *guard)
{
    LOCK_GUARD(&guard->lock);
    if (guard->n_waiting == 0) {
        return nullptr;
    }
    guard->n_waiting--;
    return guard->waiting[guard->first++ % WAITING_MAX];
}

static void refuse(struct rpc_request *request)
{
    rpc_reject(request, -EAGAIN, "cannot check the object's volume now");
}

static void refuse_waiting(struct reuse_guard *guard)
{
    struct rpc_request *request;

    while ((request = dequeue(guard)) != nullptr) {
        refuse(request);
    }
}

static int64_t serve_next(void *context)
{
    struct reuse_guard *guard = context;
    struct rpc_request *request = dequeue(guard);
    struct cluster_map *map;
    uint8_t *encoded;
    size_t index = 0;
    int rc = 0;

    if (request == nullptr) {
        return WORKER_NO_TIMER;
    }
    map = map_tracker_get(guard->maps);
    while (rc == 0 &&
           (encoded = next_doubtful(guard, map, request, &index)) != nullptr) {
        rc = index <= KEYS_MAX ? check_object(guard, map, encoded) : -EINVAL;
    }
    cluster_map_unref(map);
    if (rc == 0) {
        guard->inner.handler(request, guard->inner.context);
    } else {
        rpc_reject(request, rc, "cannot check the object's volume");
    }
    if (rc == -EAGAIN) { /* each of them could take another timeout */
        refuse_waiting(guard);
    }
    return 0;
}

static void on_get(struct rpc_request *request, void *context)
{
    struct reuse_guard *guard = context;
    struct cluster_map *map = map_tracker_get(guard->maps);
    size_t index = 0;
    bool is_doubtful = map->has_confined &&
                       next_doubtful(guard, map, request, &index) != nullptr;

    cluster_map_unref(map);
    if (!is_doubtful) {
        guard->inner.handler(request, guard->inner.context);
    } else if (!enqueue(guard, request)) {
        refuse(request);
    }
}

int reuse_guard_new(struct map_tracker *maps,
                    struct rpc_client *rpc,
                    struct rpc_bindings *bindings,
                    struct reuse_guard **ret_guard)
{
    struct reuse_guard *guard = calloc(1, sizeof *guard);
    int rc;

    if (guard == nullptr) {
        return -ENOMEM;
    }
    guard->maps = maps;
    guard->rpc = rpc;
    (void)pthread_mutex_init(&guard->lock, nullptr);
    rc = worker_start_shared(&guard->worker, "reuse-guard", serve_next, guard,
                             0);
    if (rc != 0) {
        reuse_guard_free(guard);
        return rc;
    }
    for (size_t i = 0; i < bindings->n; i++) {
        if (bindings->items[i].method == &rpc_block_get_block) {
            guard->inner = bindings->items[i];
            bindings->items[i].handler = on_get;
            bindings->items[i].context = guard;
        }
    }
    assert(guard->inner.handler != nullptr);
    *ret_guard = guard;
    return 0;
}

void reuse_guard_stop(struct reuse_guard *guard)
{
    (void)pthread_mutex_lock(&guard->lock);
    guard->is_stopped = true;
    (void)pthread_mutex_unlock(&guard->lock);
    worker_stop(&guard->worker);
    refuse_waiting(guard);
}

void reuse_guard_free(struct reuse_guard *guard)
{
    if (guard != nullptr) {
        worker_stop(&guard->worker);
        (void)pthread_mutex_destroy(&guard->lock);
        free(guard);
    }
}
