#include "cluster/calls/key_client.h"

#include <errno.h>
#include <string.h>

#include "cluster/calls/routes.h"
#include "common/clock.h"
#include "common/thread/backoff.h"

/* The time limit for one node. */
constexpr int NODE_MS = 1000;

/* The pause after all nodes have been tried. */
constexpr int PAUSE_MS = 200;

/* `ret_key` is NULL if no key was requested. Errors: -EAGAIN the node does not
 * have the newest cluster map; -ENOKEY; -EKEYREJECTED; those of to_node() */
static int ask(struct rpc_client *rpc,
               uint32_t node,
               const char *address,
               Gabion__GetKeyRequest *request,
               struct cipher_key *ret_key,
               struct errmsg *msg)
{
    struct node_call call =
        NODE_CALL(rpc, request->cluster, node, address, NODE_MS);
    Gabion__GetKeyReply *reply;
    int rc = call_get_key(to_node(&call), request, &reply);

    if (!call.has_replied) {
        errmsg_set(msg, "%s: %s", address, call.why.text);
    } else if (rc != 0) {
        bool is_unchecked =
            ret_key == nullptr && rc != -ENOKEY; /* its key file */

        errmsg_set(msg, "%s", call.why.text);
        if (rc != -EKEYREJECTED) {
            rc = rc == -EAGAIN || is_unchecked ? -EAGAIN : -ENOKEY;
        }
    } else if (ret_key != nullptr && reply->key.len != CIPHER_KEY_SIZE) {
        errmsg_set(msg, "%s: %s", address, err_text(EPROTO));
        rc = -ENOKEY;
    } else if (ret_key != nullptr) {
        memcpy(ret_key->bytes, reply->key.data, CIPHER_KEY_SIZE);
        explicit_bzero(reply->key.data, CIPHER_KEY_SIZE);
    }
    gabion__get_key_reply__free_unpacked(reply, nullptr);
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
    Gabion__GetKeyRequest request =
        GET_KEY_REQUEST(.cluster = map->id, .realm = query->realm,
                        .number = query->number, .knows_generations = true);
    size_t first = (size_t)clock_mono_ms(); /* spreads the load */
    size_t n_refusals = 0;
    bool has_answer = false;
    int rc = -EHOSTUNREACH;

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
    struct errmsg msg;

    return ask(rpc, node, address,
               &GET_KEY_REQUEST(.cluster = cluster, .number = key->number,
                                .check = key->check),
               nullptr, &msg);
}

/* No key has number 0. Release 0.6.0 therefore replies with ENOKEY. */
int key_client_check_unexposed(struct rpc_client *rpc,
                               uint32_t node,
                               const char *address,
                               uint64_t cluster,
                               struct errmsg *msg)
{
    int rc =
        ask(rpc, node, address,
            &GET_KEY_REQUEST(.cluster = cluster, .check = 1), nullptr, msg);

    return rc == -ENOKEY ? 0 : rc;
}
