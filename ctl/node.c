#include "ctl/node.h"

#include <errno.h>
#include <inttypes.h>

#include "ctl/util/json.h"
#include "ctl/util/map_change.h"
#include "proto/cluster_space.h"

static void print_json(uint32_t node, FILE *file)
{
    json_print(json_pack("{s:o}", "node", json_uint(node)), file);
}

/* -------------------------------------------------------------------- add */

static void print_next_steps(const struct cluster_map *map,
                             uint32_t node,
                             const char *address,
                             FILE *file)
{
    (void)fprintf(
        file,
        "node %" PRIu32
        " added. On the machine that has authority.pem, create a token:\n"
        "\n"
        "    gabion node token %" PRIu32
        " --authority /etc/gabion/authority.pem\n"
        "\n"
        "Then, on %s, run:\n"
        "\n"
        "    gabion node join TOKEN %s\n"
        "    systemctl enable --now gabion-storaged@%" PRIu32 "\n"
        "\n"
        "Once the node is up, data moves to it, and it takes over any missing "
        "metadata\nreplicas.\n",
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
                          " is declared dead. Its data is rebuilt on other "
                          "nodes, if there are\nenough. If it starts again, it "
                          "rejoins the cluster.\n",
                          node);
        }
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return rc;
}

/* ------------------------------------------------------------------ change */

/* Check that the other nodes have space for this node's data. The cluster
 * itself refuses the drain if they are too few. */
static int check_room(struct rpc_client *rpc,
                      const struct cluster_map *map,
                      uint32_t node,
                      struct errmsg *msg)
{
    struct cluster_space space = { 0 };
    int rc = cluster_space_query(rpc, map, &space);

    if (rc != 0) {
        errmsg_set(msg, "cannot get the free space of any node: %s",
                   err_text(rc));
    } else if (space.n > map->n_assigned &&
               !cluster_space_fits_without(&space, &map->policy, node)) {
        errmsg_set(msg,
                   "the other nodes have too little space for the data of node "
                   "%" PRIu32 ": add a node or delete files first",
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
        return "is draining: it keeps serving while its data and metadata move "
               "away.\nRemove it when 'gabion node list' shows it as empty";
    case GABION__NODE_CHANGE__NODE_UNDRAIN:
        return "is no longer draining: data moves back to it";
    case GABION__NODE_CHANGE__NODE_WEIGHT:
        return "has a new weight: data is rebalanced in the background";
    default:
        return "is removed from the cluster: stop its service";
    }
}

static void print_changed(const struct node_change_request *wanted,
                          bool json,
                          FILE *file)
{
    if (wanted->change == GABION__NODE_CHANGE__NODE_SPREAD && json) {
        json_print(json_pack("{s:b}", "spread", true), file);
    } else if (wanted->change == GABION__NODE_CHANGE__NODE_SPREAD) {
        (void)fputs("Blocks and metadata replicas are assigned by host, and "
                    "move in the background.\n'gabion rebalance' waits until "
                    "all blocks have moved.\n",
                    file);
    } else if (json) {
        print_json(wanted->node, file);
    } else {
        (void)fprintf(file, "node %" PRIu32 " %s.\n", wanted->node,
                      changed_text(wanted->change));
    }
}

int node_change(struct rpc_client *rpc,
                const struct cluster_map *map,
                const struct node_change_request *wanted,
                bool json,
                FILE *file,
                struct errmsg *msg)
{
    Gabion__ChangeNodeRequest request;
    struct leader_call call = { .rpc = rpc,
                                .map = map,
                                .method = "/gabion.Cluster/ChangeNode",
                                .request = &request.base,
                                .reply_type =
                                    &gabion__change_node_reply__descriptor };
    ProtobufCMessage *reply = NULL;
    int rc = 0;

    gabion__change_node_request__init(&request);
    request.cluster = map->id;
    request.node = wanted->node;
    request.change = wanted->change;
    request.weight = wanted->weight;
    if (wanted->change == GABION__NODE_CHANGE__NODE_DRAIN) {
        rc = check_room(rpc, map, wanted->node, msg);
    }
    if (rc == 0) {
        rc = map_change(&call, &reply, msg);
    }
    if (rc == 0) {
        print_changed(wanted, json, file);
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return rc;
}
