#include "ctl/node/node.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cli/admin/cluster_time.h"
#include "cli/admin/map_change.h"
#include "cli/local_cluster.h"
#include "cli/output/json.h"
#include "cluster/map/cluster_space.h"
#include "ctl/node/join.h"
#include "ctl/status/change_check.h"
#include "ctl/status/status_disks.h"
#include "ctl/util/host_alias.h"
#include "ctl/util/node_name.h"

static void print_changed(const struct tree_call *call,
                          uint32_t node,
                          const char *text)
{
    if (call->json) {
        json_print(json_pack("{s:o}", "node", json_uint(node)), call->file);
    } else {
        (void)fprintf(call->file, "node %" PRIu32 " %s.\n", node, text);
    }
}

static int query_space(struct rpc_client *rpc,
                       const struct cluster_map *map,
                       struct cluster_space *space,
                       struct errmsg *msg)
{
    int rc = cluster_space_query(rpc, map, space);

    if (rc != 0) {
        errmsg_set(msg, "cannot get the free space of any node: %s",
                   err_text(rc));
    }
    return rc;
}

/* Convert a size to the weight that a disk of that size would get.
 * `*ret_number` is 0 if the disk itself decides. */
static int resolve_weight(struct rpc_client *rpc,
                          const struct cluster_map *map,
                          const struct weight *weight,
                          uint32_t *ret_number,
                          struct errmsg *msg)
{
    struct cluster_space space = { 0 };
    int rc = weight->bytes != 0 ? query_space(rpc, map, &space, msg) : 0;

    *ret_number = rc == 0 && weight->bytes != 0
                      ? cluster_space_weigh(&space, map, weight->bytes)
                      : weight->number;
    cluster_space_clear(&space);
    return rc;
}

/* -------------------------------------------------------------------- add */

int node_address_at(const char *address,
                    uint32_t port,
                    char ret_address[RPC_TARGET_SIZE_MAX],
                    struct errmsg *msg)
{
    size_t length;

    if (port == rpc_address_port(address)) {
        (void)snprintf(ret_address, RPC_TARGET_SIZE_MAX, "%s", address);
        return 0;
    }
    rpc_address_host(address, ret_address);
    length = strlen(ret_address);
    (void)snprintf(ret_address + length, RPC_TARGET_SIZE_MAX - length,
                   ":%" PRIu32, port);
    if (port > UINT16_MAX) {
        errmsg_set(msg,
                   "the ports after %s are too few for its disks: start "
                   "from a lower port",
                   address);
        return -EINVAL;
    }
    return 0;
}

/* The weight of a node until its disk has been measured. Sizes in cluster.conf
 * give weights far from the default. */
static uint32_t usual_weight(const struct cluster_map *map)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (map->nodes[i].weight == CLUSTER_WEIGHT_DEFAULT) {
            return CLUSTER_WEIGHT_DEFAULT;
        }
        sum += map->nodes[i].weight;
    }
    return map->n_nodes > 0 ? (uint32_t)(sum / map->n_nodes)
                            : CLUSTER_WEIGHT_DEFAULT;
}

int node_add_one(struct rpc_client *rpc,
                 const struct cluster_map *map,
                 const struct node_new *node,
                 uint32_t *ret_id,
                 struct errmsg *msg)
{
    Gabion__AddNodeReply *reply;
    struct zone zone = node->zone;
    char copy[RPC_TARGET_SIZE_MAX];
    int rc;

    (void)snprintf(copy, sizeof copy, "%s", node->address);
    rc = CALL_ADD_NODE(
        TO_PLANNER(rpc, map, msg), &reply, .address = copy, .zone = zone.number,
        .zone_name = zone.name, .weighs_disk = node->weight == 0,
        .weight = node->weight != 0 ? node->weight : usual_weight(map));
    if (rc == 0) {
        *ret_id = reply->node;
        gabion__add_node_reply__free_unpacked(reply, nullptr);
    }
    return rc;
}

/* `token` is NULL if the authority is elsewhere. */
static void print_next_steps(const struct tree_call *call,
                             uint32_t first,
                             uint32_t n,
                             const char *token)
{
    const struct node_request *wanted = call->request;
    FILE *file = call->file;
    const struct cluster_node *issuer =
        cluster_map_node(call->map, local_cluster_find_issuer());
    char ids[32];

    (void)snprintf(ids, sizeof ids, "%" PRIu32, first);
    if (n > 1) {
        (void)snprintf(ids, sizeof ids, "%" PRIu32 "-%" PRIu32, first,
                       first + n - 1);
    }
    (void)fprintf(file, "node%s %s added. ", n > 1 ? "s" : "", ids);
    if (token == nullptr) {
        (void)fprintf(file,
                      "On the machine that has authority.pem, create a token:\n"
                      "\n"
                      "    gabion node token %s\n"
                      "\n",
                      ids);
    }
    (void)fprintf(file, "%s, on %s, run:\n\n",
                  token != nullptr ? "Within a day" : "Then", wanted->address);
    issuer = issuer != nullptr ? issuer : &call->map->nodes[0];
    join_print_command(token != nullptr ? token : "TOKEN", issuer->address, n,
                       true, nullptr, file);
    (void)fputs("\nAdd --metadata DIR to keep the metadata on a faster disk.",
                file);
    (void)fputs("\nOnce a node is up, data moves to it, and it takes over any "
                "missing metadata\nreplicas.\n",
                file);
}

static int print_added(const struct tree_call *call,
                       uint32_t first,
                       uint32_t n,
                       struct errmsg *msg)
{
    char token[JOIN_TOKEN_SIZE] = "";
    int rc = 0;

    if (call->authority != nullptr) {
        cluster_time_try(call->identity, call->seeds, call->n_seeds);
        rc = join_make_token(call->authority, first, n, JOIN_VALID_S, token,
                             msg);
    }
    if (rc == 0 && call->json) {
        json_t *object = json_pack("{s:o, s:o}", "node", json_uint(first),
                                   "disks", json_uint(n));

        if (call->authority != nullptr) {
            json_put(&object, "token", json_text(token));
        }
        json_print(object, call->file);
    } else if (rc == 0) {
        print_next_steps(call, first, n,
                         call->authority != nullptr ? token : nullptr);
    }
    return rc;
}

static int check_spelling(const struct cluster_map *map,
                          const struct cluster_node *added,
                          struct errmsg *msg)
{
    struct cluster_node *nodes = calloc(map->n_nodes + 1, sizeof *nodes);
    int rc;

    if (nodes == nullptr) {
        errmsg_set(msg, "out of memory");
        return -ENOMEM;
    }
    memcpy(nodes, map->nodes, map->n_nodes * sizeof *nodes);
    nodes[map->n_nodes] = *added;
    rc = host_alias_check(nodes, map->n_nodes, map->n_nodes + 1, msg);
    free(nodes);
    return rc;
}

int node_add(const struct tree_call *call, struct errmsg *msg)
{
    const struct node_request *wanted = call->request;
    uint32_t n = wanted->n_disks != 0 ? wanted->n_disks : 1;
    uint32_t port = rpc_address_port(wanted->address);
    char address[RPC_TARGET_SIZE_MAX];
    struct node_new node = { .address = address, .zone = wanted->zone };
    uint32_t first = 0;
    int rc = node_address_at(wanted->address, port + n - 1, address, msg);

    if (rc == 0) {
        const struct cluster_node added = { .address = address,
                                            .zone = node.zone.number };

        rc = check_spelling(call->map, &added, msg);
    }
    if (rc == 0) {
        rc = resolve_weight(call->rpc, call->map, &wanted->weight, &node.weight,
                            msg);
    }
    for (uint32_t i = 0; i < n && rc == 0; i++) {
        uint32_t id = 0;

        rc = node_address_at(wanted->address, port + i, address, msg);
        if (rc == 0) {
            rc = node_add_one(call->rpc, call->map, &node, &id, msg);
        }
        first = i == 0 ? id : first;
        if (rc == 0 && id != first + i) {
            errmsg_set(msg,
                       "another node was added meanwhile, so one token cannot "
                       "join this host: remove its nodes, and add it again");
            rc = -EAGAIN;
        }
    }
    return rc == 0 ? print_added(call, first, n, msg) : rc;
}

int node_declare_dead(struct rpc_client *rpc,
                      const struct cluster_map *map,
                      uint32_t node,
                      struct errmsg *msg)
{
    return CALL_DECLARE_DEAD(TO_PLANNER(rpc, map, msg), nullptr, .node = node);
}

int node_dead(const struct tree_call *call, struct errmsg *msg)
{
    const struct node_request *wanted = call->request;
    int rc = node_declare_dead(call->rpc, call->map, wanted->node, msg);

    if (rc == 0) {
        print_changed(call, wanted->node,
                      "is declared dead. Its data is rebuilt on other nodes, "
                      "if there are\nenough. If it starts again, it rejoins "
                      "the cluster");
    }
    return rc;
}

/* ------------------------------------------------------------------ change */

/* Whether the rest of the node's class has the space, if a policy names it. */
static bool fits_in_class(struct cluster_space *space,
                          const struct cluster_map *map,
                          uint32_t id)
{
    const struct cluster_node *node = cluster_map_node(map, id);
    const struct objio_policy widest = {
        .k = node != nullptr ? map->classes[node->disk_class].n_assigned : 0
    };

    if (widest.k == 0) {
        return true;
    }
    cluster_space_keep_class(space, map, node->disk_class);
    return space->n <= widest.k ||
           cluster_space_fits_without(space, &widest, id);
}

/* Check that the other nodes have space for this node's data. The cluster
 * itself refuses the drain if they are too few. */
static int check_room(struct rpc_client *rpc,
                      const struct cluster_map *map,
                      uint32_t node,
                      struct errmsg *msg)
{
    struct cluster_space space = { 0 };
    int rc = query_space(rpc, map, &space, msg);

    if (rc == 0 && space.n > map->policy.k + map->policy.m &&
        (!cluster_space_fits_without(&space, &map->policy, node) ||
         !fits_in_class(&space, map, node))) {
        errmsg_set(msg,
                   "the other nodes have too little space for the data of node "
                   "%" PRIu32 ": add a node or delete files first",
                   node);
        rc = -ENOSPC;
    }
    cluster_space_clear(&space);
    return rc;
}

/* Change the node of the call, and print `text` about it. */
static int change_node(const struct tree_call *call,
                       Gabion__NodeChange change,
                       uint32_t weight,
                       const char *text,
                       struct errmsg *msg)
{
    const struct node_request *wanted = call->request;
    int rc = CALL_CHANGE_NODE(
        TO_PLANNER(call->rpc, call->map, msg), nullptr, .node = wanted->node,
        .change = change, .weight = weight,
        .allows_pair = status_disks_are_served(call->map, wanted->node));

    if (rc == 0) {
        print_changed(call, wanted->node, text);
    }
    return rc;
}

static int check_drain(const struct tree_call *call,
                       uint32_t node,
                       struct errmsg *msg)
{
    const struct change change = { .kind = CHANGE_DRAIN, .node = node };
    struct cluster_status status;
    int rc = check_room(call->rpc, call->map, node, msg);

    /* The cluster refuses a drain that leaves too few nodes, and says why. */
    if (rc != 0 || cluster_map_node(call->map, node) == nullptr ||
        change_check_count_usable(call->map, node) <
            call->map->policy.k + call->map->policy.m) {
        return rc;
    }
    rc = change_check_collect(call->rpc, call->map, &status, msg);
    if (rc == 0) {
        rc = change_check_run(&status, &change, tree_call_has(call, "yes"),
                              call->json ? nullptr : call->file, msg);
        status_clear(&status);
    }
    return rc;
}

int node_drain(const struct tree_call *call, struct errmsg *msg)
{
    const struct node_request *wanted = call->request;
    int rc;

    if (tree_call_has(call, "cancel")) {
        return change_node(call, GABION__NODE_CHANGE__NODE_UNDRAIN, 0,
                           "is no longer draining: data moves back to it", msg);
    }
    rc = check_drain(call, wanted->node, msg);
    if (rc != 0) {
        return rc;
    }
    return change_node(
        call, GABION__NODE_CHANGE__NODE_DRAIN, 0,
        "is draining: it keeps serving while its data and metadata move "
        "away.\nRemove it when 'gabion node list' shows it as empty",
        msg);
}

int node_weight(const struct tree_call *call, struct errmsg *msg)
{
    const struct node_request *wanted = call->request;
    uint32_t weight;
    int rc =
        resolve_weight(call->rpc, call->map, &wanted->weight, &weight, msg);

    if (rc != 0) {
        return rc;
    }
    return change_node(
        call,
        weight != 0 ? GABION__NODE_CHANGE__NODE_WEIGHT
                    : GABION__NODE_CHANGE__NODE_WEIGH_DISK,
        weight, "has a new weight: data is rebalanced in the background", msg);
}

int node_measure_again(struct rpc_client *rpc,
                       const struct cluster_map *map,
                       uint32_t id,
                       struct errmsg *msg)
{
    const struct cluster_node *node = cluster_map_node(map, id);
    int rc = 0;

    if (node != nullptr &&
        node->weight_source == GABION__WEIGHT_SOURCE__WEIGHT_MEASURED) {
        rc = CALL_CHANGE_NODE(TO_PLANNER(rpc, map, msg), nullptr, .node = id,
                              .change = GABION__NODE_CHANGE__NODE_WEIGH_DISK);
    }
    if (rc == 0 && node != nullptr &&
        node->class_source == GABION__CLASS_SOURCE__CLASS_DETECTED) {
        rc = CALL_CHANGE_NODE(TO_PLANNER(rpc, map, msg), nullptr, .zoned = &id,
                              .n_zoned = 1,
                              .change = GABION__NODE_CHANGE__NODE_CLASS);
    }
    return rc;
}

int node_remove(const struct tree_call *call, struct errmsg *msg)
{
    return change_node(call, GABION__NODE_CHANGE__NODE_REMOVE, 0,
                       "is removed from the cluster: stop its service", msg);
}

int node_spread(const struct tree_call *call, struct errmsg *msg)
{
    int rc = CALL_CHANGE_NODE(TO_PLANNER(call->rpc, call->map, msg), nullptr,
                              .change = GABION__NODE_CHANGE__NODE_SPREAD);

    if (rc == 0 && call->json) {
        json_print(json_pack("{s:b}", "spread", true), call->file);
    } else if (rc == 0) {
        (void)fputs("Blocks and metadata replicas are assigned by host, and "
                    "move in the background.\n'gabion rebalance' waits until "
                    "all blocks have moved.\n",
                    call->file);
    }
    return rc;
}

/* -------------------------------------------------------------------- zone */

static void print_zone(const struct tree_call *call, const struct zone *zone)
{
    char text[ZONE_NAME_SIZE];

    (void)zone_print(zone->number, zone->name, text);
    if (call->json) {
        json_print(json_pack("{s:s}", "zone", text), call->file);
        return;
    }
    for (size_t i = 0; i + 1 < call->n_operands; i++) {
        (void)fprintf(call->file, "%s%s", i > 0 ? ", " : "", call->operands[i]);
    }
    (void)fprintf(call->file,
                  ": now in %s%s. Data moves in the background, and\n"
                  "'gabion rebalance' waits for it.\n",
                  zone->number != 0 ? "zone " : "no zone", text);
}

/* Send the request for the nodes that all operands but the last one name. */
static int change_named(const struct tree_call *call,
                        Gabion__ChangeNodeRequest request,
                        struct errmsg *msg)
{
    const struct cluster_map *map = call->map;
    bool is_chosen[PLACEMENT_NODES_MAX] = { false };
    uint32_t nodes[PLACEMENT_NODES_MAX];
    int rc = 0;

    for (size_t i = 0; i + 1 < call->n_operands && rc == 0; i++) {
        rc = node_name_mark(map, call->operands[i], is_chosen, msg);
    }
    request.zoned = nodes;
    for (size_t i = 0; i < map->n_nodes; i++) {
        if (is_chosen[i]) {
            nodes[request.n_zoned++] = map->nodes[i].id;
        }
    }
    return rc != 0 ? rc
                   : call_change_node(TO_PLANNER(call->rpc, map, msg), &request,
                                      nullptr);
}

int node_zone(const struct tree_call *call, struct errmsg *msg)
{
    struct zone zone;
    int rc = zone_parse(call->operands[call->n_operands - 1], &zone, msg);

    if (rc == 0) {
        rc = change_named(
            call,
            CHANGE_NODE_REQUEST(.change = GABION__NODE_CHANGE__NODE_ZONE,
                                .zone = zone.number, .zone_name = zone.name),
            msg);
    }
    if (rc == 0) {
        print_zone(call, &zone);
    }
    return rc;
}

int node_class(const struct tree_call *call, struct errmsg *msg)
{
    uint32_t disk_class = disk_class_find(call->operands[call->n_operands - 1]);
    const char *name =
        disk_class != DISK_CLASS_ANY ? disk_class_name(disk_class) : "auto";
    int rc = change_named(
        call,
        CHANGE_NODE_REQUEST(.change = GABION__NODE_CHANGE__NODE_CLASS,
                            .disk_class = disk_class),
        msg);

    if (rc == 0 && call->json) {
        json_print(json_pack("{s:s}", "class", name), call->file);
    } else if (rc == 0) {
        (void)fprintf(call->file,
                      "The class is now %s. Data moves only if its policy "
                      "names a class.\n",
                      name);
    }
    return rc;
}
