#include "storaged/cluster_service.h"

#include <errno.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/container.h"
#include "common/rpc/rpc_caller.h"
#include "proto/cluster.pb-c.h"

#define PROTOCOL 1u /* major version of the wire */

#define WAIT_MS_MAX 60000u /* however long a caller wants to wait */

struct cluster_service {
    uint64_t cluster;
    struct map_keeper *maps; /* borrowed */
    struct data_keys *keys;  /* borrowed */
    struct rpc_method methods[2];
};

/* A question that waits for a new map. */
struct held {
    struct map_wait wait;
    struct rpc_request *rpc; /* owned */
};

/* What is wrong with the question: a positive errno, with words in `msg`. */
static int judge(const struct cluster_service *service,
                 const Gabion__GetMapRequest *request,
                 struct errmsg *msg)
{
    if (request->protocol != PROTOCOL) {
        errmsg_set(msg,
                   "this node speaks version %u of the protocol, not %u: "
                   "upgrade the older side",
                   PROTOCOL, request->protocol);
        return EPROTONOSUPPORT;
    }
    if (request->cluster != 0 && request->cluster != service->cluster) {
        errmsg_set(msg, "this node is of another cluster");
        return ESTALE;
    }
    return 0;
}

static void refuse(struct rpc_request *rpc, int error, struct errmsg *msg)
{
    Gabion__GetMapReply reply;

    gabion__get_map_reply__init(&reply);
    reply.error = error;
    reply.detail = msg->text;
    rpc_reply(rpc, &reply.base, NULL, 0, 0);
}

/* A client hears of no other one: the map names directories, too. */
static void hide_clients(struct rpc_request *rpc, Gabion__ClusterMap *message)
{
    struct rpc_caller caller;
    size_t n = 0;

    if (rpc_request_caller(rpc, &caller) != 0 ||
        caller.role.kind != ROLE_CLIENT) {
        return;
    }
    for (size_t i = 0; i < message->n_client; i++) {
        if (message->client[i]->id == caller.role.id) {
            message->client[n++] = message->client[i];
        } else {
            gabion__client__free_unpacked(message->client[i], NULL);
        }
    }
    message->n_client = n;
}

/* Answer with the map, unless the caller knows it. */
static void answer(struct rpc_request *rpc, const struct cluster_map *map)
{
    const Gabion__GetMapRequest *request =
        (const Gabion__GetMapRequest *)rpc_request_message(rpc);
    Gabion__ClusterMap *message = NULL;
    Gabion__GetMapReply reply;

    gabion__get_map_reply__init(&reply);
    if (request->known < map->version) {
        message = cluster_map_encode(map);
        if (message == NULL) {
            rpc_refuse(rpc, -ENOMEM, "out of memory");
            return;
        }
        hide_clients(rpc, message);
    }
    reply.map = message;
    rpc_reply(rpc, &reply.base, NULL, 0, 0);
    if (message != NULL) {
        gabion__cluster_map__free_unpacked(message, NULL);
    }
}

/* map_wait.done */
static void answer_held(struct map_wait *wait, struct cluster_map *map)
{
    struct held *held = CONTAINER_OF(wait, struct held, wait);

    answer(held->rpc, map);
    free(held);
}

/* Answer when there is a newer map, or when the time is over. */
static void hold(struct cluster_service *service,
                 struct rpc_request *rpc,
                 const Gabion__GetMapRequest *request)
{
    uint32_t wait_ms =
        request->wait_ms < WAIT_MS_MAX ? request->wait_ms : WAIT_MS_MAX;
    struct held *held = malloc(sizeof *held);

    if (held == NULL) {
        rpc_refuse(rpc, -ENOMEM, "out of memory");
        return;
    }
    *held = (struct held){ .rpc = rpc,
                           .wait = { .known = request->known,
                                     .deadline_ms = clock_mono_ms() + wait_ms,
                                     .done = answer_held } };
    map_keeper_wait(service->maps, &held->wait);
}

static void handle_get_map(struct rpc_request *rpc, void *context)
{
    const Gabion__GetMapRequest *request =
        (const Gabion__GetMapRequest *)rpc_request_message(rpc);
    struct cluster_service *service = context;
    struct errmsg msg = { "" };
    int error = judge(service, request, &msg);

    if (error != 0) {
        refuse(rpc, error, &msg);
    } else if (request->wait_ms > 0 && request->known > 0) {
        hold(service, rpc, request);
    } else {
        struct cluster_map *map = map_keeper_get(service->maps);

        answer(rpc, map);
        cluster_map_unref(map);
    }
}

/* A mount asks once for each key, and the file is a small one: so the poller
 * may read it. Errors: -ESTALE, those of data_keys_find() */
static int find_key(struct cluster_service *service,
                    const Gabion__GetKeyRequest *request,
                    struct cipher_key *ret_key,
                    struct errmsg *msg)
{
    if (request->cluster != service->cluster) {
        errmsg_set(msg, "this node is of another cluster");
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
    rpc_reply(rpc, &reply.base, NULL, 0, 0);
    cipher_forget(&key);
}

int cluster_service_new(uint64_t cluster,
                        struct map_keeper *maps,
                        struct data_keys *keys,
                        struct cluster_service **ret_service)
{
    struct cluster_service *service = calloc(1, sizeof *service);

    if (service == NULL) {
        return -ENOMEM;
    }
    service->cluster = cluster;
    service->maps = maps;
    service->keys = keys;
    service->methods[0] = (struct rpc_method){
        .path = "/gabion.Cluster/GetMap",
        .request_type = &gabion__get_map_request__descriptor,
        .handler = handle_get_map,
        .context = service,
    };
    service->methods[1] = (struct rpc_method){
        .path = "/gabion.Cluster/GetKey",
        .request_type = &gabion__get_key_request__descriptor,
        .handler = handle_get_key,
        .context = service,
    };
    *ret_service = service;
    return 0;
}

void cluster_service_free(struct cluster_service *service)
{
    free(service);
}

const struct rpc_method *cluster_service_methods(
    struct cluster_service *service,
    size_t *ret_n)
{
    *ret_n = sizeof service->methods / sizeof *service->methods;
    return service->methods;
}
