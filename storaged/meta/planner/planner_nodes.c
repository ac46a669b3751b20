#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/calls/routes.h"
#include "cluster/map/cluster_space.h"
#include "cluster/map/id_list.h"
#include "cluster/map/topology.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/object/policy.h"
#include "common/rpc/path/path_watch.h"
#include "storaged/membership/map_edit.h"
#include "storaged/membership/map_place.h"
#include "storaged/membership/map_spread.h"
#include "storaged/membership/node_change.h"
#include "storaged/membership/node_usage.h"
#include "storaged/meta/planner/class_change.h"
#include "storaged/meta/planner/planner_internal.h"

constexpr int PROBE_MS = 1000; /* for the answer of a node that may be alive */

/* ---------------------------------------------------------------- announce */

/* Whether a process with this data directory answers at the address. */
static bool is_alive(struct planner *planner,
                     uint64_t cluster,
                     const Gabion__Node *node)
{
    Gabion__HelloReply *reply;
    int rc =
        CALL_HELLO(TO_NODE(planner->job.host->rpc, cluster, node, PROBE_MS),
                   &reply, .protocol = CLUSTER_PROTOCOL);
    bool is_alive = rc == 0 && reply->self != nullptr &&
                    reply->self->node == node->id &&
                    reply->self->incarnation == node->incarnation;

    gabion__hello_reply__free_unpacked(reply, nullptr);
    return is_alive;
}

/* The instance of the process that runs as the announced node at `address`; 0
 * if none replies. */
static uint64_t find_instance(struct planner *planner,
                              const Gabion__AnnounceRequest *announced,
                              const char *address)
{
    struct node_call call =
        NODE_CALL(planner->job.host->rpc, announced->cluster, announced->node,
                  address, PROBE_MS);
    Gabion__NodeStatsReply *reply;
    int rc = CALL_NODE_STATS(to_node(&call), &reply, .instance_only = true);
    uint64_t instance =
        rc == 0 && reply->node == announced->node ? reply->instance : 0;

    gabion__node_stats_reply__free_unpacked(reply, nullptr);
    return instance;
}

/* A running node keeps its place. It may change its address, and then replies
 * at both. Errors, described in `msg`: -EBUSY; -ENOTUNIQ */
static int check_vacant(struct planner *planner,
                        const Gabion__Node *node,
                        const Gabion__AnnounceRequest *request,
                        struct errmsg *msg)
{
    uint64_t present;
    uint64_t announcing;

    if (node->incarnation != request->incarnation) {
        if (node->incarnation == 0 ||
            !is_alive(planner, request->cluster, node)) {
            return 0;
        }
        errmsg_set(msg,
                   "another running process already uses node id %" PRIu32
                   ": keep this disk, and stop that process to use it",
                   node->id);
        return -EBUSY;
    }
    present = strcmp(node->address, request->address) != 0
                  ? find_instance(planner, request, node->address)
                  : 0;
    announcing =
        present != 0 ? find_instance(planner, request, request->address) : 0;
    if (announcing == present) {
        return 0;
    }
    if (announcing == 0) {
        errmsg_set(
            msg, "node %" PRIu32 " is running at %s, and does not reply at %s",
            node->id, node->address, request->address);
        return -EBUSY;
    }
    errmsg_set(msg,
               "node %" PRIu32 " is running at %s, and %s has a copy of its "
               "data directory: stop the copy",
               node->id, node->address, request->address);
    log_warn("refusing a clone node=%" PRIu32 " address=%s", node->id,
             request->address);
    return -ENOTUNIQ;
}

/* Reassign blocks and replicas in the same map version as a node change. */
static int rearrange(Gabion__ClusterMap *map)
{
    uint64_t version = map->version;
    int rc = map_rearrange(map);

    map->version = version;
    return rc == -EALREADY ? 0 : rc;
}

/* Change only the node's entry. `*ret_is_first`: it has never run before. */
static int enter_node(struct planner *planner,
                      Gabion__ClusterMap *map,
                      const Gabion__AnnounceRequest *request,
                      bool *ret_is_first,
                      struct errmsg *msg)
{
    int rc;

    *ret_is_first = false;
    if (request->feature_level < map->feature_level) {
        errmsg_set(msg,
                   "node %" PRIu32 " supports feature level %" PRIu32
                   ", the cluster is at level %" PRIu32 ": upgrade the node",
                   request->node, request->feature_level, map->feature_level);
        return -EPROTONOSUPPORT;
    }
    for (size_t i = 0; i < map->n_node; i++) {
        const Gabion__Node *node = map->node[i];

        *ret_is_first |= node->id == request->node && node->incarnation == 0;
        rc = node->id == request->node
                 ? check_vacant(planner, node, request, msg)
                 : 0;
        if (rc != 0) {
            return rc;
        }
    }
    return map_edit_announce(map, request->node, request->incarnation,
                             request->address);
}

/* planner_edit; the context is the request. */
static int edit_announce(struct planner *planner,
                         Gabion__ClusterMap *map,
                         const void *context,
                         struct errmsg *msg)
{
    const Gabion__AnnounceRequest *request = context;
    bool is_first;
    int rc = enter_node(planner, map, request, &is_first, msg);

    if (rc == 0) {
        rc = rearrange(map);
    }
    return rc == 0 && is_first ? map_spread_within_host(map, request->node)
                               : rc;
}

struct announcements {
    const Gabion__AnnounceRequest *items[PLANNER_BATCH_MAX]; /* borrowed */
    size_t n;
};

/* planner_edit; the context is a struct announcements. */
static int edit_announce_all(struct planner *planner,
                             Gabion__ClusterMap *map,
                             const void *context,
                             struct errmsg *msg)
{
    const struct announcements *all = context;
    uint64_t version = map->version;
    bool is_first[PLANNER_BATCH_MAX];
    int rc;

    for (size_t i = 0; i < all->n; i++) {
        rc = enter_node(planner, map, all->items[i], &is_first[i], msg);
        if (rc != 0 && rc != -EALREADY) {
            return rc;
        }
    }
    rc = map->version != version ? rearrange(map) : -EALREADY;
    for (size_t i = 0; i < all->n && rc == 0; i++) {
        rc = is_first[i] ? map_spread_within_host(map, all->items[i]->node) : 0;
    }
    map->version = version + 1;
    return rc;
}

size_t planner_nodes_announce_all(struct planner *planner,
                                  const struct shard_job_request *requests,
                                  size_t n)
{
    struct announcements all = { .n = 0 };
    struct errmsg msg = { "" };

    assert(n <= PLANNER_BATCH_MAX);
    for (size_t i = 0; i < n; i++) {
        const ProtobufCMessage *message = rpc_request_message(requests[i].rpc);
        const Gabion__AnnounceRequest *request = (const void *)message;

        if (message->descriptor == &gabion__announce_request__descriptor &&
            request->incarnation != 0) {
            all.items[all.n++] = request;
        }
    }
    if (all.n > 1 &&
        planner_change(planner, edit_announce_all, &all, &msg) != 0) {
        log_debug("registering nodes one at a time error=\"%s\"", msg.text);
    }
    return all.n;
}

void planner_nodes_announce(struct planner *planner, struct rpc_request *rpc)
{
    const Gabion__AnnounceRequest *request =
        (const Gabion__AnnounceRequest *)rpc_request_message(rpc);
    struct errmsg msg = { "" };
    int rc = request->incarnation == 0
                 ? -EINVAL
                 : planner_change(planner, edit_announce, request, &msg);

    if (rc == -ENOENT) {
        errmsg_set(&msg,
                   "the cluster has no node %" PRIu32
                   ": add it with 'gabion node add'",
                   request->node);
    }
    if (rc == 0) {
        log_info("node registered node=%" PRIu32 " incarnation=%016" PRIx64
                 " address=%s",
                 request->node, request->incarnation, request->address);
    }
    planner_reply(rpc, rc, &msg);
}

/* -------------------------------------------------------------- add a node */

struct addition {
    const Gabion__AddNodeRequest *request; /* borrowed */
    uint32_t *node;                        /* borrowed: its id */
};

/* planner_edit; the context is a struct addition. */
static int edit_add_node(struct planner *,
                         Gabion__ClusterMap *map,
                         const void *context,
                         struct errmsg *msg)
{
    const struct addition *addition = context;
    const Gabion__AddNodeRequest *request = addition->request;
    int rc = map_edit_add_node(map, request->address, request->zone,
                               request->weight, addition->node);

    if (rc == 0) {
        Gabion__Node *added = map->node[map->n_node - 1];

        added->weight_source = request->weighs_disk
                                   ? GABION__WEIGHT_SOURCE__WEIGHT_PENDING
                                   : GABION__WEIGHT_SOURCE__WEIGHT_FIXED;
        rc = cluster_map_name_zone(added, request->zone_name);
    } else if (rc == -EEXIST) {
        errmsg_set(msg, "a node with address %s already exists",
                   request->address);
    } else if (rc == -ENOSPC && map->n_node >= PLACEMENT_NODES_MAX) {
        errmsg_set(msg,
                   "cannot add %s: a cluster has at most %u nodes; remove dead "
                   "or drained nodes first",
                   request->address, PLACEMENT_NODES_MAX);
    } else if (rc == -ENOSPC) {
        errmsg_set(msg,
                   "cannot add %s: the node ids up to %u are used up; a "
                   "replacement can still take over the id of an existing node",
                   request->address, UINT16_MAX);
    }
    return rc;
}

void planner_nodes_add(struct planner *planner, struct rpc_request *rpc)
{
    uint32_t node = 0;
    struct addition addition = {
        .request = (const Gabion__AddNodeRequest *)rpc_request_message(rpc),
        .node = &node,
    };
    Gabion__AddNodeReply reply;
    struct errmsg msg = { "" };
    int rc = planner_change(planner, edit_add_node, &addition, &msg);

    if (rc != 0) {
        planner_reply(rpc, rc, &msg);
        return;
    }
    log_info("node added node=%" PRIu32 " address=%s", node,
             addition.request->address);
    gabion__add_node_reply__init(&reply);
    reply.node = node;
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

/* -------------------------------------------------------------- dead nodes */

struct deaths {
    const uint32_t *nodes; /* borrowed */
    size_t n;
    bool *ret_is_rebuilt; /* other nodes can take their blocks */
};

/* planner_edit; the context is a struct deaths. Their data moves at once, or as
 * soon as other nodes can take it. */
static int edit_dead(struct planner *,
                     Gabion__ClusterMap *map,
                     const void *context,
                     struct errmsg *msg)
{
    const struct deaths *deaths = context;
    uint64_t version = map->version;

    for (size_t i = 0; i < deaths->n; i++) {
        int rc = map_edit_declare_dead(map, deaths->nodes[i]);

        if (rc == -ENOENT) {
            errmsg_set(msg, "the cluster has no node %" PRIu32,
                       deaths->nodes[i]);
        }
        if (rc != 0 && rc != -EALREADY) {
            return rc;
        }
    }
    if (map->version == version) {
        return -EALREADY;
    }
    map->version = version + 1;
    *deaths->ret_is_rebuilt = map_place_has_enough(map);
    return rearrange(map);
}

int planner_nodes_mark_dead(struct planner *planner,
                            const uint32_t *nodes,
                            size_t n,
                            struct errmsg *msg)
{
    bool is_rebuilt = false;
    const struct deaths deaths = { nodes, n, &is_rebuilt };
    int rc = planner_change(planner, edit_dead, &deaths, msg);

    for (size_t i = 0; i < n && rc == 0; i++) {
        log_warn("node declared dead, %s node=%" PRIu32,
                 is_rebuilt ? "rebuilding its data on other nodes"
                            : "its data is rebuilt once there are enough nodes",
                 nodes[i]);
    }
    return rc;
}

bool planner_nodes_is_up(const struct planner *planner, uint32_t node)
{
    const struct cluster_view *view = planner->job.host->view;

    return node == planner->job.host->node || view->is_up(view->context, node);
}

/* In a large cluster, the report that a node has stopped takes some seconds. */
static bool is_still_up(struct planner *planner, uint32_t id)
{
    struct cluster_map *map = shard_job_map(&planner->job);
    const struct cluster_node *node = cluster_map_node(map, id);
    bool is_up = planner_nodes_is_up(planner, id);

    if (is_up && node != nullptr && topology_is_large(map)) {
        is_up = CALL_NODE_STATS(
                    TO_NODE(planner->job.host->rpc, map->id, node, PROBE_MS),
                    nullptr, .instance_only = true) != -EHOSTUNREACH ||
                path_watch_await_relay(planner->job.host->rpc, id,
                                       clock_mono_ms() + PROBE_MS / 2);
    }
    cluster_map_unref(map);
    return is_up;
}

void planner_nodes_declare_dead(struct planner *planner,
                                struct rpc_request *rpc)
{
    const Gabion__DeclareDeadRequest *request =
        (const Gabion__DeclareDeadRequest *)rpc_request_message(rpc);
    struct errmsg msg = { "" };
    int rc = -EBUSY;

    if (is_still_up(planner, request->node)) {
        errmsg_set(&msg, "node %" PRIu32 " is still up: stop it first",
                   request->node);
    } else {
        rc = planner_nodes_mark_dead(planner, &request->node, 1, &msg);
    }
    planner_reply(rpc, rc, &msg);
}

/* ----------------------------------------------------------- change a node */

/* Waiting does not help such files. Returns -EBUSY. */
static int refuse_for_lost_files(uint32_t id, struct errmsg *msg)
{
    errmsg_set(msg,
               "some files are unreadable, and node %" PRIu32
               " may have blocks of them: bring back all nodes that have their "
               "disks, or delete the files that 'gabion fsck' lists as lost",
               id);
    return -EBUSY;
}

/* Check that the node holds no data that is still needed. Errors include
 * -EAGAIN: its replicas are reassigned and about to be removed. */
static int check_empty(struct planner *planner,
                       const struct cluster_map *map,
                       uint32_t id,
                       struct errmsg *msg)
{
    const struct cluster_node *node = cluster_map_node(map, id);
    struct node_usage holdings;
    int rc;

    if (node == nullptr || node->incarnation == 0) {
        return 0;
    }
    if (node->is_dead) {
        rc = node_usage_check_placed(planner->job.host->rpc, map);
        if (rc != -EBUSY) {
            return rc == 0 ? 0 : refuse_for_lost_files(id, msg);
        }
        errmsg_set(msg,
                   "the data of node %" PRIu32
                   " is still being rebuilt on other nodes: wait until 'gabion "
                   "status' shows that repair has finished",
                   id);
        return -EBUSY;
    }
    rc = node_usage_query(planner->job.host->rpc, map, node, &holdings);
    if (rc != 0) {
        errmsg_set(msg,
                   "node %" PRIu32 " is unreachable (%s): if it is permanently "
                   "lost, run 'gabion node dead' first",
                   id, err_text(rc));
        return rc;
    }
    if (cluster_map_count_replicas(map, id) > 0) {
        rc = -EBUSY;
    } else if (holdings.n_blocks > 0) {
        rc = node_usage_check_placed(planner->job.host->rpc, map);
    }
    if (rc == -ENODATA) {
        return refuse_for_lost_files(id, msg);
    }
    if (rc != 0) {
        errmsg_set(msg,
                   "node %" PRIu32 " still has %" PRIu64 " blocks and %" PRIu32
                   " metadata replicas: drain it with 'gabion node drain' and "
                   "wait until "
                   "it is empty",
                   id, holdings.n_blocks, holdings.n_replicas);
        return -EBUSY;
    }
    if (holdings.n_replicas > 0) {
        errmsg_set(
            msg,
            "node %" PRIu32
            " is still removing its metadata replicas: retry in a few seconds",
            id);
        return -EAGAIN;
    }
    return 0;
}

static void describe_wider(const struct census *census, struct errmsg *msg)
{
    uint32_t k = policy_k(census->policy);
    uint32_t m = policy_m(census->policy);
    struct errmsg user = { "stored data or a snapshot" };
    char text[POLICY_TEXT_SIZE];

    if (census->ino != 0) {
        errmsg_set(&user, "inode %" PRIu64, ino_to_st_ino(census->ino));
    }
    policy_print_full(policy_shape(census->policy), text);
    errmsg_set(msg,
               "%s has the policy %s, which needs %" PRIu32
               " nodes, and %" PRIu32 " would be left: add a node, or convert "
               "the files with 'gabion policy -R'",
               user.text, text, k + m, census->width_max);
}

/* Errors: -ENOSPC a policy in use needs more nodes; -EAGAIN that is not known
 * yet */
static int check_policies(struct planner *planner,
                          uint32_t disk_class,
                          uint32_t n_nodes,
                          struct errmsg *msg)
{
    struct census *census = &planner->policies[disk_class];
    struct cluster_map *map;
    int rc = planner_read_map(planner, &map);

    if (rc != 0) {
        return rc;
    }
    if (census->width_max != n_nodes || census->disk_class != disk_class) {
        *census =
            (struct census){ .width_max = n_nodes, .disk_class = disk_class };
    }
    rc = census_continue(census, planner->job.host->rpc, map, msg);
    cluster_map_unref(map);
    if (rc == 0 && census->policy != 0) {
        describe_wider(census, msg);
        return -ENOSPC;
    }
    return rc == 0 ? 0 : -EAGAIN;
}

/* planner_edit; the context is the request. */
static int edit_change_node(struct planner *planner,
                            Gabion__ClusterMap *map,
                            const void *context,
                            struct errmsg *msg)
{
    uint32_t n_left[DISK_CLASSES] = { node_change_narrow(map, context) };
    bool is_narrowed[DISK_CLASSES] = { n_left[DISK_CLASS_ANY] != 0 };
    int rc;

    for (uint32_t i = DISK_CLASS_HDD; i < DISK_CLASSES; i++) {
        is_narrowed[i] = node_change_narrow_class(map, context, i, &n_left[i]);
    }
    rc = node_change_apply(map, context, msg);
    for (uint32_t i = 0; i < DISK_CLASSES && rc == 0; i++) {
        rc = is_narrowed[i] ? check_policies(planner, i, n_left[i], msg) : 0;
    }
    return rc;
}

/* Give the nodes of the request a class that is not DISK_CLASS_ANY. */
static int assign_class(struct planner *planner,
                        Gabion__ClusterMap *map,
                        const Gabion__ChangeNodeRequest *request,
                        struct errmsg *msg)
{
    struct cluster_map *before = nullptr;
    int rc = cluster_map_decode(map, &before, msg);

    if (rc == 0) {
        rc = edit_change_node(planner, map, request, msg);
    }
    if (rc == 0) {
        rc = class_change_check(planner->job.host->rpc, before, map, msg);
    }
    cluster_map_unref(before);
    return rc;
}

/* Query the disks of the request's nodes. Those that do not reply stay unknown.
 * The caller clears `*ret_disks`, also after an error. */
static int query_disks(struct planner *planner,
                       const Gabion__ChangeNodeRequest *request,
                       struct cluster_space *ret_disks)
{
    struct cluster_map *map = shard_job_map(&planner->job);
    int rc = -ENOMEM;

    ret_disks->n = 0;
    ret_disks->nodes = calloc(map->n_nodes, sizeof *ret_disks->nodes);
    if (ret_disks->nodes != nullptr) {
        for (size_t i = 0; i < map->n_nodes; i++) {
            if (id_list_has32(request->zoned, request->n_zoned,
                              map->nodes[i].id)) {
                ret_disks->nodes[ret_disks->n++].node = map->nodes[i].id;
            }
        }
        rc = cluster_space_refresh(planner->job.host->rpc, map, ret_disks);
    }
    cluster_map_unref(map);
    return rc == -ENOMEM ? rc : 0;
}

/* planner_edit; the context is the request. Detected classes are first assigned
 * like any other, so that the same checks apply. */
static int edit_class(struct planner *planner,
                      Gabion__ClusterMap *map,
                      const void *context,
                      struct errmsg *msg)
{
    const Gabion__ChangeNodeRequest *request = context;
    uint64_t version = map->version;
    struct cluster_space disks;
    int rc;

    if (request->disk_class != DISK_CLASS_ANY) {
        return assign_class(planner, map, request, msg);
    }
    rc = query_disks(planner, request, &disks);
    for (uint32_t i = DISK_CLASS_HDD; i < DISK_CLASSES && rc == 0; i++) {
        uint32_t ids[PLACEMENT_NODES_MAX];
        Gabion__ChangeNodeRequest part =
            CHANGE_NODE_REQUEST(.change = request->change, .disk_class = i,
                                .zoned = ids);

        for (size_t j = 0; j < disks.n; j++) {
            if (disks.nodes[j].detected_class == i) {
                ids[part.n_zoned++] = disks.nodes[j].node;
            }
        }
        rc = part.n_zoned > 0 ? assign_class(planner, map, &part, msg) : 0;
    }
    cluster_space_clear(&disks);
    map->version = version;
    return rc != 0 ? rc : node_change_apply(map, request, msg);
}

int planner_nodes_detect_class(struct planner *planner,
                               uint32_t node,
                               struct errmsg *msg)
{
    const Gabion__ChangeNodeRequest request =
        CHANGE_NODE_REQUEST(.change = GABION__NODE_CHANGE__NODE_CLASS,
                            .zoned = &node, .n_zoned = 1);

    return planner_change(planner, edit_class, &request, msg);
}

static int change_node(struct planner *planner,
                       const Gabion__ChangeNodeRequest *request,
                       struct errmsg *msg)
{
    struct cluster_map *map = nullptr;
    int rc = 0;

    if (request->change == GABION__NODE_CHANGE__NODE_CLASS) {
        return planner_change(planner, edit_class, request, msg);
    }
    if (request->change == GABION__NODE_CHANGE__NODE_REMOVE) {
        rc = planner_read_map(planner, &map);
        if (rc == 0) {
            rc = check_empty(planner, map, request->node, msg);
        }
        cluster_map_unref(map);
    }
    return rc == 0 ? planner_change(planner, edit_change_node, request, msg)
                   : rc;
}

void planner_nodes_change(struct planner *planner, struct rpc_request *rpc)
{
    static const char *const words[] = {
        [GABION__NODE_CHANGE__NODE_DRAIN] = "drain started",
        [GABION__NODE_CHANGE__NODE_UNDRAIN] = "drain cancelled",
        [GABION__NODE_CHANGE__NODE_WEIGHT] = "weight changed",
        [GABION__NODE_CHANGE__NODE_REMOVE] = "removed",
        [GABION__NODE_CHANGE__NODE_WEIGH_DISK] = "weight follows its disk",
    };
    const Gabion__ChangeNodeRequest *request =
        (const Gabion__ChangeNodeRequest *)rpc_request_message(rpc);
    struct errmsg msg = { "" };
    int rc = change_node(planner, request, &msg);

    if (rc == 0 && request->change == GABION__NODE_CHANGE__NODE_SPREAD) {
        log_info("blocks and replicas are assigned by failure domain");
    } else if (rc == 0 && request->change == GABION__NODE_CHANGE__NODE_ZONE) {
        log_info("zone changed zone=%" PRIu32 " name=%s", request->zone,
                 request->zone_name);
    } else if (rc == 0 && request->change == GABION__NODE_CHANGE__NODE_CLASS) {
        log_info("class changed class=%s nodes=%zu",
                 disk_class_name(request->disk_class), request->n_zoned);
    } else if (rc == 0) {
        log_info("node %s node=%" PRIu32, words[request->change],
                 request->node);
    }
    planner_reply(rpc, rc, &msg);
}

/* ----------------------------------------------------------------- reclaim */

/* planner_edit; the context is the request. */
static int edit_reclaim(struct planner *,
                        Gabion__ClusterMap *map,
                        const void *context,
                        struct errmsg *)
{
    const Gabion__ReclaimRequest *request = context;

    return map_edit_reclaim(map, request->group, request->node,
                            request->replica_id);
}

void planner_nodes_reclaim(struct planner *planner, struct rpc_request *rpc)
{
    const Gabion__ReclaimRequest *request =
        (const Gabion__ReclaimRequest *)rpc_request_message(rpc);
    struct errmsg msg = { "" };
    int rc = planner_change(planner, edit_reclaim, request, &msg);

    if (rc == 0) {
        planner->recovery.is_reclaimed[request->group] = true;
        log_info("shard continues from one replica, which replaces the others "
                 "shard=%" PRIu32 " node=%" PRIu32,
                 request->group, request->node);
    }
    planner_reply(rpc, rc, &msg);
}
