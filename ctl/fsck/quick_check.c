#include "ctl/fsck/quick_check.h"

#include <assert.h>

#include "cluster/calls/routes.h"

/* One request, which is sent to all nodes. */
struct query {
    Gabion__CheckObjectsRequest request;
    Gabion__StoredObject objects[QUICK_CHECK_MAX];
    Gabion__StoredObject *pointers[QUICK_CHECK_MAX];
    uint8_t ids[QUICK_CHECK_MAX][OBJECT_ID_SIZE];
    uint32_t found[QUICK_CHECK_MAX]; /* bit i: some node has block i of each
                                        stripe */
};

static void fill(struct query *query,
                 const struct cluster_map *map,
                 const struct checked_object *objects,
                 size_t n)
{
    query->request =
        CHECK_OBJECTS_REQUEST(.cluster = map->id, .layout = map->layout,
                              .object = query->pointers, .n_object = n);
    for (size_t i = 0; i < n; i++) {
        const struct object_info *info = &objects[i].info;
        Gabion__StoredObject *object = &query->objects[i];

        gabion__stored_object__init(object);
        object_id_encode(&info->id, query->ids[i]);
        object->id = (ProtobufCBinaryData){ OBJECT_ID_SIZE, query->ids[i] };
        object->size = info->size;
        object->k = info->k;
        object->m = info->m;
        object->unit = info->unit;
        query->pointers[i] = object;
        query->found[i] = 0;
    }
}

/* Returns false if the node is unreachable or has a different map. */
static bool query_node(struct query *query,
                       struct rpc_client *rpc,
                       const struct cluster_node *node)
{
    Gabion__CheckObjectsReply *reply;
    int rc = call_check_objects(
        TO_NODE(rpc, query->request.cluster, node, ROUTE_COMMAND_MS),
        &query->request, &reply);
    bool is_good = rc == 0 && reply->n_held == query->request.n_object;

    for (size_t i = 0; is_good && i < reply->n_held; i++) {
        query->found[i] |= reply->held[i];
    }
    gabion__check_objects_reply__free_unpacked(reply, nullptr);
    return is_good;
}

void quick_check_objects(struct rpc_client *rpc,
                         const struct cluster_map *map,
                         struct checked_object *objects,
                         size_t n)
{
    struct query query;
    bool any_unreachable = false;

    assert(n <= QUICK_CHECK_MAX);
    fill(&query, map, objects, n);
    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];

        any_unreachable |= !node->is_dead && !query_node(&query, rpc, node);
    }
    for (size_t i = 0; i < n; i++) {
        const struct object_info *info = &objects[i].info;
        uint32_t all = (uint32_t)((1ull << (info->k + info->m)) - 1);

        objects[i].state = object_check_classify(info->k, info->k + info->m,
                                                 query.found[i] & all,
                                                 any_unreachable ? all : 0);
        objects[i].needs_check = objects[i].state > DATA_UNCHECKED;
    }
}
