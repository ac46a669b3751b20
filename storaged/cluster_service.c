#include "storaged/cluster_service.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/map/cluster_aliases.h"
#include "cluster/map/level_floor.h"
#include "cluster/map/map_delta.h"
#include "common/clock.h"
#include "common/container.h"
#include "common/rpc/rpc_caller.h"
#include "common/thread/lock_guard.h"
#include "proto/cluster.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/access/access.h"
#include "storaged/access/old_programs.h"

constexpr unsigned WAIT_MS_MAX = 60000; /* upper limit of a long poll */

/* A caller whose map is not among so many that this node has served gets the
 * whole map. */
constexpr unsigned N_BASES = 4;

/* A map that callers may have, and the last delta that was made from it. */
struct base {
    struct cluster_map *map;   /* counted; NULL: unused */
    ProtobufCBinaryData delta; /* owned */
    uint64_t version;          /* to which `delta` leads; 0: there is none */
    uint64_t client;           /* for which it was made: see find_client() */
};

struct cluster_service {
    uint64_t cluster;
    struct map_tracker *maps; /* borrowed */
    struct data_keys *keys;   /* borrowed */
    pthread_mutex_t lock;     /* guards what follows */
    struct base bases[N_BASES];
    size_t n_noted; /* maps so far */
};

/* A GetMap request that waits for a new map. */
struct long_poll {
    struct map_wait wait;
    struct cluster_service *service; /* borrowed */
    struct rpc_request *rpc;         /* owned */
};

/* Returns 0, or a positive errno for the reply, described in `msg`. */
static int check_request(const struct cluster_service *service,
                         const Gabion__GetMapRequest *request,
                         struct errmsg *msg)
{
    if (request->protocol != CLUSTER_PROTOCOL) {
        errmsg_set(msg,
                   "protocol version mismatch: this node uses version %u, the "
                   "caller version %u; upgrade the older side",
                   CLUSTER_PROTOCOL, request->protocol);
        return EPROTONOSUPPORT;
    }
    if (request->cluster != 0 && request->cluster != service->cluster) {
        errmsg_set(msg, "this node belongs to another cluster");
        return ESTALE;
    }
    return 0;
}

static void refuse(struct rpc_request *rpc, int error, char *detail)
{
    Gabion__GetMapReply reply;

    gabion__get_map_reply__init(&reply);
    reply.error = error;
    reply.detail = detail;
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

/* The id of the calling client, or 0 for a caller that may see the whole map.
 */
static uint64_t find_client(struct rpc_request *rpc)
{
    struct rpc_caller caller;

    return rpc_request_caller(rpc, &caller) == 0 &&
                   caller.role.kind == ROLE_CLIENT
               ? MAX(caller.role.id, 1)
               : 0;
}

/* Remove the other clients from a client's copy of the map, because their
 * entries contain directory names, and the administrators. A client for mirrors
 * and backups needs both. */
static void hide_clients(struct rpc_request *rpc,
                         const struct cluster_map *map,
                         Gabion__ClusterMap *message)
{
    struct rpc_caller caller;
    bool is_mirror;
    size_t n = 0;

    if (rpc_request_caller(rpc, &caller) != 0 ||
        caller.role.kind != ROLE_CLIENT) {
        return;
    }
    is_mirror = access_can_mirror(cluster_map_client(map, caller.role.id));
    if (!is_mirror) {
        cluster_aliases_remove(message, nullptr);
        message->n_forgotten = 0;
        gabion__removed_copies__free_unpacked(message->removed_copies, nullptr);
        message->removed_copies = nullptr;
    }
    for (size_t i = 0; i < message->n_client; i++) {
        if (is_mirror || message->client[i]->id == caller.role.id) {
            message->client[n++] = message->client[i];
        } else {
            gabion__client__free_unpacked(message->client[i], nullptr);
        }
    }
    message->n_client = n;
    while (!is_mirror && message->n_admin > 0) {
        gabion__admin_identity__free_unpacked(
            message->admin[--message->n_admin], nullptr);
    }
}

/* Without the other clients' entries, a client cannot find the realms below a
 * mirrored one. cluster_map_encode() has left room for all. */
static void list_nested_mirrored(const struct cluster_map *map,
                                 Gabion__ClusterMap *message)
{
    for (uint32_t realm = 1; realm <= MAP_CLIENTS_MAX; realm++) {
        if (!map->is_mirrored[realm] && cluster_map_is_mirrored(map, realm)) {
            message->mirrored[message->n_mirrored++] = realm;
        }
    }
}

/* The map as the caller may see it, or NULL when out of memory. */
static Gabion__ClusterMap *encode_for(struct rpc_request *rpc,
                                      const struct cluster_map *map)
{
    Gabion__ClusterMap *message = cluster_map_encode(map);

    if (message != nullptr) {
        hide_clients(rpc, map, message);
        if (message->n_client < map->n_clients) {
            list_nested_mirrored(map, message);
        }
    }
    return message;
}

static struct base *find_base_locked(struct cluster_service *service,
                                     uint64_t version)
{
    for (size_t i = 0; i < N_BASES; i++) {
        if (service->bases[i].map != nullptr &&
            service->bases[i].map->version == version) {
            return &service->bases[i];
        }
    }
    return nullptr;
}

static void clear_base(struct base *base)
{
    cluster_map_unref(base->map);
    free(base->delta.data);
    *base = (struct base){ .map = nullptr };
}

static void note_base(struct cluster_service *service, struct cluster_map *map)
{
    LOCK_GUARD(&service->lock);
    if (find_base_locked(service, map->version) == nullptr) {
        struct base *base = &service->bases[service->n_noted++ % N_BASES];

        clear_base(base);
        base->map = cluster_map_ref(map);
    }
}

/* Errors: -ENOMEM */
static int make_delta(struct base *base,
                      struct rpc_request *rpc,
                      const struct cluster_map *map)
{
    Gabion__ClusterMap *old = encode_for(rpc, base->map);
    Gabion__ClusterMap *new = encode_for(rpc, map);
    ProtobufCBinaryData delta;
    int rc = old != nullptr && new != nullptr ? map_delta_make(old, new, &delta)
                                              : -ENOMEM;

    if (rc == 0) {
        free(base->delta.data);
        *base =
            (struct base){ base->map, delta, map->version, find_client(rpc) };
    }
    gabion__cluster_map__free_unpacked(new, nullptr);
    gabion__cluster_map__free_unpacked(old, nullptr);
    return rc;
}

/* Returns whether it has replied. */
static bool reply_with_delta(struct cluster_service *service,
                             struct rpc_request *rpc,
                             uint64_t known,
                             const struct cluster_map *map)
{
    Gabion__GetMapReply reply;
    struct base *base;

    LOCK_GUARD(&service->lock);
    base = find_base_locked(service, known);
    if (base == nullptr ||
        ((base->version != map->version || base->client != find_client(rpc)) &&
         make_delta(base, rpc, map) != 0)) {
        return false;
    }
    gabion__get_map_reply__init(&reply);
    reply.version = map->version;
    reply.delta = base->delta;
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
    return true;
}

/* Reply with the map, or without it if the caller has this version. */
static void reply_with_map(struct cluster_service *service,
                           struct rpc_request *rpc,
                           struct cluster_map *map)
{
    const Gabion__GetMapRequest *request =
        (const Gabion__GetMapRequest *)rpc_request_message(rpc);
    bool needs_map = request->known < map->version && !request->version_only;
    Gabion__ClusterMap *message = nullptr;
    struct errmsg msg = { "" };
    Gabion__GetMapReply reply;

    /* Nodes must follow the map at any level. A program that starts repeats its
     * request after this error. */
    if (request->known == 0 && level_floor_is_pending(map)) {
        errmsg_set(&msg, "the cluster has not finished its upgrade: upgrade "
                         "and start all its nodes, and see their logs");
        refuse(rpc, ETIMEDOUT, msg.text);
        return;
    }
    if (request->takes_delta) {
        note_base(service, map);
        if (needs_map && reply_with_delta(service, rpc, request->known, map)) {
            return;
        }
    }
    gabion__get_map_reply__init(&reply);
    if (needs_map) {
        message = encode_for(rpc, map);
        if (message == nullptr) {
            rpc_reject(rpc, -ENOMEM, "out of memory");
            return;
        }
    }
    reply.version = map->version;
    reply.map = message;
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
    gabion__cluster_map__free_unpacked(message, nullptr);
}

/* map_wait.done. A node that is behind its caller notes each version on the
 * way, or it could not make the delta. */
static void finish_poll(struct map_wait *wait, struct cluster_map *map)
{
    struct long_poll *long_poll = CONTAINER_OF(wait, struct long_poll, wait);
    const Gabion__GetMapRequest *request =
        (const Gabion__GetMapRequest *)rpc_request_message(long_poll->rpc);

    if (wait->known < map->version && map->version <= request->known) {
        note_base(long_poll->service, map);
        wait->known = map->version;
        map_tracker_wait(long_poll->service->maps, wait);
        return;
    }
    reply_with_map(long_poll->service, long_poll->rpc, map);
    free(long_poll);
}

/* Reply once a newer map exists, or when the caller's timeout expires. */
static void start_poll(struct cluster_service *service,
                       struct rpc_request *rpc,
                       const Gabion__GetMapRequest *request)
{
    uint32_t wait_ms =
        request->wait_ms < WAIT_MS_MAX ? request->wait_ms : WAIT_MS_MAX;
    struct long_poll *long_poll = malloc(sizeof *long_poll);
    uint64_t known = request->known;

    if (long_poll == nullptr) {
        rpc_reject(rpc, -ENOMEM, "out of memory");
        return;
    }
    if (request->takes_delta) {
        struct cluster_map *map = map_tracker_get(service->maps);

        note_base(service, map);
        known = MIN(known, map->version);
        cluster_map_unref(map);
    }
    *long_poll =
        (struct long_poll){ .service = service,
                            .rpc = rpc,
                            .wait = { .known = known,
                                      .deadline_ms = clock_mono_ms() + wait_ms,
                                      .done = finish_poll } };
    map_tracker_wait(service->maps, &long_poll->wait);
}

/* A program that starts prints the detail of a reply. One that follows the map
 * logs only a denial of access. */
static void refuse_old(struct rpc_request *rpc,
                       const Gabion__GetMapRequest *request)
{
    if (request->known == 0) {
        refuse(rpc, EPROTONOSUPPORT, old_programs_refuse(rpc));
    } else {
        rpc_reject(rpc, -EACCES, old_programs_refuse(rpc));
    }
}

static void handle_get_map(struct rpc_request *rpc, void *context)
{
    const Gabion__GetMapRequest *request =
        (const Gabion__GetMapRequest *)rpc_request_message(rpc);
    struct cluster_service *service = context;
    struct errmsg msg = { "" };
    int error = check_request(service, request, &msg);

    if (error != 0) {
        refuse(rpc, error, msg.text);
    } else if (request->feature_level < FEATURE_LEVEL_FLOOR) {
        refuse_old(rpc, request);
    } else if (request->wait_ms > 0 && request->known > 0) {
        start_poll(service, rpc, request);
    } else {
        struct cluster_map *map = map_tracker_get(service->maps);

        reply_with_map(service, rpc, map);
        cluster_map_unref(map);
    }
}

/* This reads a file on the poller thread, which is acceptable because the file
 * is small and a mount requests each key once. Errors: -ESTALE, those of
 * data_keys_find() */
static int find_key(struct cluster_service *service,
                    const Gabion__GetKeyRequest *request,
                    struct cipher_key *ret_key,
                    struct errmsg *msg)
{
    if (request->cluster != service->cluster) {
        errmsg_set(msg, "this node belongs to another cluster");
        return -ESTALE;
    }
    return request->check != 0
               ? data_keys_confirm(service->keys, request->number,
                                   request->check, msg)
               : data_keys_find(service->keys, request->realm, request->number,
                                ret_key, msg);
}

static void handle_get_key(struct rpc_request *rpc, void *context)
{
    const Gabion__GetKeyRequest *request =
        (const Gabion__GetKeyRequest *)rpc_request_message(rpc);
    struct errmsg msg = { "" };
    struct cipher_key key;
    Gabion__GetKeyReply reply;
    int rc = find_key(context, request, &key, &msg);

    gabion__get_key_reply__init(&reply);
    if (rc == 0 && request->check == 0) {
        reply.key = (ProtobufCBinaryData){ sizeof key.bytes, key.bytes };
    }
    reply.error = -rc;
    reply.detail = msg.text;
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
    cipher_key_wipe(&key);
}

int cluster_service_new(uint64_t cluster,
                        struct map_tracker *maps,
                        struct data_keys *keys,
                        struct cluster_service **ret_service)
{
    struct cluster_service *service = calloc(1, sizeof *service);

    if (service == nullptr) {
        return -ENOMEM;
    }
    service->cluster = cluster;
    service->maps = maps;
    service->keys = keys;
    (void)pthread_mutex_init(&service->lock, nullptr);
    *ret_service = service;
    return 0;
}

void cluster_service_free(struct cluster_service *service)
{
    if (service == nullptr) {
        return;
    }
    for (size_t i = 0; i < N_BASES; i++) {
        clear_base(&service->bases[i]);
    }
    (void)pthread_mutex_destroy(&service->lock);
    free(service);
}

void cluster_service_bind(struct cluster_service *service,
                          struct rpc_bindings *bindings)
{
    RPC_BIND_ALL(bindings, RPCS_OF_CLUSTER_SERVICE, service);
}
