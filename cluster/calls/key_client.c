#include "cluster/calls/key_client.h"

#include <errno.h>
#include <string.h>

#include "common/clock.h"
#include "common/thread/backoff.h"
#include "proto/services.pb-c.h"

/* The time limit for one node. */
#define NODE_MS 1000

/* The pause after all nodes have been tried. */
#define PAUSE_MS 200

/* `ret_key` is NULL if no key was requested. Errors: -EAGAIN the node does not
 * have the newest cluster map; -ENOKEY */
static int take_reply(Gabion__GetKeyReply *reply,
                      struct cipher_key *ret_key,
                      struct errmsg *msg)
{
    if (reply->error != 0 ||
        (ret_key != NULL && reply->key.len != CIPHER_KEY_SIZE)) {
        errmsg_set(msg, "%s",
                   reply->detail[0] != '\0' ? reply->detail
                                            : err_text(reply->error));
        if (ret_key == NULL && reply->error != ENOKEY) {
            return -EAGAIN; /* the node has not checked its file */
        }
        return reply->error == EAGAIN ? -EAGAIN : -ENOKEY;
    }
    if (ret_key != NULL) {
        memcpy(ret_key->bytes, reply->key.data, CIPHER_KEY_SIZE);
        explicit_bzero(reply->key.data, CIPHER_KEY_SIZE);
    }
    return 0;
}

/* Errors: those of take_reply(); those of the call */
static int ask(struct rpc_client *rpc,
               uint32_t node,
               const char *address,
               const Gabion__GetKeyRequest *request,
               struct cipher_key *ret_key,
               struct errmsg *msg)
{
    struct rpc_call call = { RPC_CALL(rpc_cluster_get_key, request),
                             .lane = RPC_CONTROL,
                             .deadline_ms = clock_mono_ms() + NODE_MS };
    struct rpc_peer *peer;
    int rc = rpc_client_node(rpc, node, address, &peer);

    if (rc != 0) {
        return rc;
    }
    rc = rpc_call_sync(rpc, peer, &call);
    if (rc == 0) {
        rc = take_reply((Gabion__GetKeyReply *)call.reply, ret_key, msg);
    } else {
        errmsg_set(msg, "%s: %s", address, err_text(rc));
    }
    rpc_call_clear(&call);
    return rc;
}

/* Query each node once, but stop at the deadline if none has replied.
 *
 * Errors: -ENOKEY no node has the key; -EAGAIN no node that replied has it;
 * -ETIMEDOUT, -EHOSTUNREACH no node replied */
static int ask_all(struct rpc_client *rpc,
                   const struct cluster_map *map,
                   const struct key_query *query,
                   struct cipher_key *ret_key,
                   struct errmsg *msg)
{
    Gabion__GetKeyRequest request = GABION__GET_KEY_REQUEST__INIT;
    size_t first = (size_t)clock_mono_ms(); /* spreads the load */
    size_t n_refusals = 0;
    bool has_answer = false;
    int rc = -EHOSTUNREACH;

    request.cluster = map->id;
    request.realm = query->realm;
    request.number = query->number;
    request.knows_generations = true;
    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node =
            &map->nodes[(first + i) % map->n_nodes];

        rc = ask(rpc, node->id, node->address, &request, ret_key, msg);
        if (rc == 0) {
            return 0;
        }
        n_refusals += rc == -ENOKEY;
        has_answer = has_answer || (rc != -ETIMEDOUT && rc != -EHOSTUNREACH);
        if (!has_answer && clock_mono_ms() >= query->deadline_ms) {
            return rc;
        }
    }
    return n_refusals == map->n_nodes ? -ENOKEY : has_answer ? -EAGAIN : rc;
}

int key_client_get(struct rpc_client *rpc,
                   const struct cluster_map *map,
                   const struct key_query *query,
                   struct cipher_key *ret_key,
                   struct errmsg *msg)
{
    struct backoff backoff = backoff_until(query->deadline_ms, PAUSE_MS);
    int rc = ask_all(rpc, map, query, ret_key, msg);

    while (rc != 0 && rc != -ENOKEY && backoff_wait(&backoff) == 0) {
        rc = ask_all(rpc, map, query, ret_key, msg);
    }
    return rc == -EAGAIN ? -ENOKEY : rc;
}

int key_client_confirm(struct rpc_client *rpc,
                       uint32_t node,
                       const char *address,
                       uint64_t cluster,
                       const Gabion__DataKey *key)
{
    Gabion__GetKeyRequest request = GABION__GET_KEY_REQUEST__INIT;
    struct errmsg msg;

    request.cluster = cluster;
    request.number = key->number;
    request.check = key->check;
    return ask(rpc, node, address, &request, NULL, &msg);
}
