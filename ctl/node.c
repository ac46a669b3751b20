#include "ctl/node.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "ctl/util/map_change.h"
#include "proto/cluster_space.h"

static void print_json(uint32_t node, FILE *file)
{
    (void)fprintf(file, "{\"node\":%" PRIu32 "}\n", node);
}

/* -------------------------------------------------------------------- add */

static void print_next_steps(const struct cluster_map *map,
                             uint32_t node,
                             const char *address,
                             FILE *file)
{
    (void)fprintf(file,
                  "node %" PRIu32 " added. Make a token for it where the "
                  "cluster's authority is:\n"
                  "\n"
                  "    gabion node token %" PRIu32
                  " --authority /etc/gabion/authority.pem\n"
                  "\n"
                  "and on the machine %s:\n"
                  "\n"
                  "    gabion node join TOKEN %s\n"
                  "    systemctl enable --now gabion-storaged@%" PRIu32 "\n"
                  "\n"
                  "As soon as it is there it gets its share of the data, and "
                  "replicas of the\nmetadata as far as the shards lack some.\n",
                  node, node, address, map->nodes[0].address, node);
}

int node_add(struct rpc_client *rpc,
             const struct cluster_map *map,
             const struct node_new *node,
             bool json,
             FILE *file,
             struct errmsg *msg)
{
    Gabion__AddNodeRequest request;
    struct leader_call call = { .rpc = rpc,
                                .map = map,
                                .method = "/gabion.Cluster/AddNode",
                                .request = &request.base,
                                .reply_type =
                                    &gabion__add_node_reply__descriptor };
    ProtobufCMessage *reply = NULL;
    char copy[256];
    int rc;

    gabion__add_node_request__init(&request);
    (void)snprintf(copy, sizeof copy, "%s", node->address);
    request.cluster = map->id;
    request.address = copy;
    request.zone = node->zone;
    request.weight = node->weight;
    rc = map_change(&call, &reply, msg);
    if (rc == 0) {
        uint32_t id = ((const Gabion__AddNodeReply *)reply)->node;

        if (json) {
            print_json(id, file);
        } else {
            print_next_steps(map, id, node->address, file);
        }
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return rc;
}

int node_dead(struct rpc_client *rpc,
              const struct cluster_map *map,
              uint32_t node,
              bool json,
              FILE *file,
              struct errmsg *msg)
{
    Gabion__DeclareDeadRequest request = GABION__DECLARE_DEAD_REQUEST__INIT;
    struct leader_call call = { .rpc = rpc,
                                .map = map,
                                .method = "/gabion.Cluster/DeclareDead",
                                .request = &request.base,
                                .reply_type =
                                    &gabion__declare_dead_reply__descriptor };
    ProtobufCMessage *reply = NULL;
    int rc;

    request.cluster = map->id;
    request.node = node;
    rc = map_change(&call, &reply, msg);
    if (rc == 0) {
        if (json) {
            print_json(node, file);
        } else {
            (void)fprintf(file,
                          "node %" PRIu32
                          " is given up: what it had is rebuilt "
                          "on others, as far as there are\nany. "
                          "Should it start again it is taken back.\n",
                          node);
        }
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return rc;
}

/* ------------------------------------------------------------------ change */

/* Whether the other nodes have room for what this one has. If they are too few
 * the cluster says so. */
static int check_room(struct rpc_client *rpc,
                      const struct cluster_map *map,
                      uint32_t node,
                      struct errmsg *msg)
{
    struct cluster_space space = { 0 };
    int rc = cluster_space_ask(rpc, map, &space);

    if (rc != 0) {
        errmsg_set(msg, "no node says how much space it has: %s", err_text(rc));
    } else if (space.n > map->n_homes &&
               !cluster_space_can_spare(&space, &map->policy, node)) {
        errmsg_set(msg,
                   "the other nodes have no room for what node %" PRIu32
                   " has: add one first, or delete something",
                   node);
        rc = -ENOSPC;
    }
    cluster_space_clear(&space);
    return rc;
}

static const char *changed_text(Gabion__NodeChange change)
{
    switch (change) {
    case GABION__NODE_CHANGE__NODE_DRAIN:
        return "is being drained: it serves on while its data and metadata "
               "move to "
               "others.\n'gabion node list' shows it as empty when that is "
               "done; then remove it";
    case GABION__NODE_CHANGE__NODE_UNDRAIN:
        return "gets its share again";
    case GABION__NODE_CHANGE__NODE_WEIGHT:
        return "has another weight: data moves to where it belongs now";
    default:
        return "is no part of the cluster any more: stop it";
    }
}

static void print_changed(const struct node_wish *wish, bool json, FILE *file)
{
    if (wish->change == GABION__NODE_CHANGE__NODE_SPREAD) {
        (void)fputs(json ? "{\"spread\":true}\n"
                         : "Blocks and metadata replicas are assigned by host, "
                           "and move in the background.\n'gabion rebalance' "
                           "waits until all blocks have moved.\n",
                    file);
    } else if (json) {
        print_json(wish->node, file);
    } else {
        (void)fprintf(file, "node %" PRIu32 " %s.\n", wish->node,
                      changed_text(wish->change));
    }
}

int node_change(struct rpc_client *rpc,
                const struct cluster_map *map,
                const struct node_wish *wish,
                bool json,
                FILE *file,
                struct errmsg *msg)
{
    Gabion__ChangeNodeRequest request = GABION__CHANGE_NODE_REQUEST__INIT;
    struct leader_call call = { .rpc = rpc,
                                .map = map,
                                .method = "/gabion.Cluster/ChangeNode",
                                .request = &request.base,
                                .reply_type =
                                    &gabion__change_node_reply__descriptor };
    ProtobufCMessage *reply = NULL;
    int rc = 0;

    request.cluster = map->id;
    request.node = wish->node;
    request.change = wish->change;
    request.weight = wish->weight;
    if (wish->change == GABION__NODE_CHANGE__NODE_DRAIN) {
        rc = check_room(rpc, map, wish->node, msg);
    }
    if (rc == 0) {
        rc = map_change(&call, &reply, msg);
    }
    if (rc == 0) {
        print_changed(wish, json, file);
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return rc;
}
