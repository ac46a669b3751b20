#include "storaged/meta/jobs/heal_parking.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/map/id_list.h"
#include "proto/stubs.pb-c.h"
#include "storaged/meta/query/meta_read_hold.h"

constexpr int DELETE_MS = 10000;

/* How many of the first `n` nodes of the list share a host, or else a zone,
 * with `node`. */
static uint32_t count_near(const struct placement *placement,
                           const uint32_t *list,
                           uint32_t n,
                           uint32_t node,
                           enum placement_overlap least)
{
    uint32_t n_near = 0;

    for (uint32_t i = 0; i < n; i++) {
        n_near += list[i] == node ||
                  placement_overlap(placement, list[i], node) >= least;
    }
    return n_near;
}

/* The most blocks that one failure domain may have. */
static uint32_t find_limit(const struct placement *placement,
                           const struct meta_stored_object *object,
                           enum placement_overlap least)
{
    const uint32_t *list = placement_nodes(placement, &object->id);
    uint32_t n = object->k + object->m;
    uint32_t limit = object->m;

    for (uint32_t i = 0; i < n; i++) {
        uint32_t n_near = count_near(placement, list, n, list[i], least);

        limit = MAX(limit, n_near);
    }
    return limit;
}

static bool is_slower(const struct cluster_map *map,
                      uint32_t id,
                      uint32_t disk_class)
{
    const struct cluster_node *node = cluster_map_node(map, id);

    return node != nullptr && !node->is_dead && !node->is_draining &&
           node->disk_class != DISK_CLASS_ANY && node->disk_class < disk_class;
}

bool heal_parking_list(const struct cluster_map *map,
                       const struct meta_stored_object *object,
                       uint32_t ret_list[PLACEMENT_WIDTH_MAX])
{
    const struct placement *placement = map->placement;
    const uint32_t *list = placement_nodes(placement, &object->id);
    uint32_t width = placement_n_listed(placement, &object->id);
    uint32_t n_blocks = object->k + object->m;
    uint32_t n = 0;

    if (width < n_blocks) {
        return false;
    }
    uint32_t per_host = find_limit(placement, object, PLACEMENT_SAME_HOST);
    uint32_t per_zone = find_limit(placement, object, PLACEMENT_SAME_ZONE);

    for (uint32_t i = 0; i < width && n < n_blocks; i++) {
        if (is_slower(map, list[i], object_id_class(&object->id)) &&
            count_near(placement, ret_list, n, list[i], PLACEMENT_SAME_HOST) <
                per_host &&
            count_near(placement, ret_list, n, list[i], PLACEMENT_SAME_ZONE) <
                per_zone) {
            ret_list[n++] = list[i];
        }
    }
    if (n < n_blocks) {
        return false;
    }
    for (uint32_t i = 0; i < width; i++) {
        if (!id_list_has32(ret_list, n_blocks, list[i])) {
            ret_list[n++] = list[i];
        }
    }
    assert(n == width);
    return true;
}

static int assign(struct meta_reader *reader,
                  const struct cluster_map *map,
                  struct heal_work *work)
{
    int rc = 0;

    for (size_t i = 0; i < work->n && rc == 0; i++) {
        struct heal_object *object = &work->objects[i];
        bool is_parked;

        rc = meta_read_is_parked(reader, &object->stored.id, &is_parked);
        if (rc == 0 && is_parked &&
            heal_parking_list(map, &object->stored, work->parked_lists[i])) {
            object->list = work->parked_lists[i];
            object->is_parked = true;
        }
    }
    return rc;
}

int heal_parking_assign(struct shard *shard,
                        const struct cluster_map *map,
                        struct heal_work *work)
{
    bool has_fast = false;

    for (size_t i = 0; i < work->n; i++) {
        has_fast |=
            object_id_class(&work->objects[i].stored.id) > DISK_CLASS_HDD;
    }
    return has_fast ? SHARD_QUERY(shard, assign, map, work) : 0;
}

/* heal_node.on_reply */
static int take_reply(struct heal_node *, const ProtobufCMessage *reply)
{
    return -((const Gabion__DeleteObjectsReply *)reply)->error;
}

static void evict_from(const struct cluster_map *map,
                       const struct heal_work *work,
                       struct heal_node *node)
{
    uint8_t ids[HEAL_BATCH][OBJECT_ID_SIZE];
    ProtobufCBinaryData objects[HEAL_BATCH];
    Gabion__DeleteObjectsRequest request =
        DELETE_OBJECTS_REQUEST(.cluster = map->id, .object = objects);

    for (size_t i = 0; i < work->n; i++) {
        const struct heal_object *object = &work->objects[i];
        const struct object_id *id = &object->stored.id;

        if (object->is_parked && object->home == heal_object_all(object) &&
            cluster_map_node(map, node->id)->disk_class ==
                object_id_class(id) &&
            id_list_has32(object->list, placement_n_listed(map->placement, id),
                          node->id)) {
            assert(!id_list_has32(
                object->list, object->stored.k + object->stored.m, node->id));
            object_id_encode(id, ids[i]);
            objects[request.n_object++] =
                (ProtobufCBinaryData){ sizeof ids[i], ids[i] };
        }
    }
    if (request.n_object > 0 && heal_node_is_ready(node)) {
        node->on_reply = take_reply;
        heal_node_call(node, &rpc_block_delete_objects, &request.base,
                       DELETE_MS);
    }
}

void heal_parking_evict(const struct cluster_map *map, struct heal_work *work)
{
    size_t n_nodes;
    struct heal_node *nodes = heal_nodes_all(work->nodes, &n_nodes);
    bool has_parked = false;

    for (size_t i = 0; i < work->n; i++) {
        has_parked |= work->objects[i].is_parked;
    }
    for (size_t i = 0; i < n_nodes && has_parked; i++) {
        evict_from(map, work, &nodes[i]);
    }
    while (heal_nodes_are_calling(work->nodes) &&
           !work->is_stopping(work->context)) {
        heal_nodes_wait(work->nodes);
    }
    heal_nodes_cancel(work->nodes);
}
