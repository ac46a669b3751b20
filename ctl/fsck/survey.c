#include "ctl/fsck/survey.h"

#include <assert.h>

#include "ctl/util/shard_ask.h"
#include "proto/block.pb-c.h"

/* One request, which is sent to all nodes. */
struct survey {
    Gabion__CheckObjectsRequest request;
    Gabion__StoredObject objects[SURVEY_MAX];
    Gabion__StoredObject *pointers[SURVEY_MAX];
    uint8_t ids[SURVEY_MAX][OBJECT_ID_SIZE];
    uint32_t
        found[SURVEY_MAX]; /* bit i: some node has block i of each stripe */
};

static void fill(struct survey *survey,
                 const struct cluster_map *map,
                 const struct checked_object *objects,
                 size_t n)
{
    survey->request =
        (Gabion__CheckObjectsRequest)GABION__CHECK_OBJECTS_REQUEST__INIT;
    survey->request.cluster = map->id;
    survey->request.layout = map->layout;
    survey->request.object = survey->pointers;
    survey->request.n_object = n;
    for (size_t i = 0; i < n; i++) {
        const struct object_info *info = &objects[i].info;
        Gabion__StoredObject *object = &survey->objects[i];

        gabion__stored_object__init(object);
        object_id_encode(&info->id, survey->ids[i]);
        object->id = (ProtobufCBinaryData){ OBJECT_ID_SIZE, survey->ids[i] };
        object->size = info->size;
        object->k = info->k;
        object->m = info->m;
        object->unit = info->unit;
        survey->pointers[i] = object;
        survey->found[i] = 0;
    }
}

/* Returns false if the node is unreachable or has a different map. */
static bool query_node(struct survey *survey,
                       struct rpc_client *rpc,
                       const struct cluster_node *node)
{
    const Gabion__CheckObjectsReply *reply;
    ProtobufCMessage *message;
    bool is_good;

    if (node_ask(rpc, node,
                 &(struct shard_question){
                     .method = "/gabion.Block/CheckObjects",
                     .request = &survey->request.base,
                     .reply_type = &gabion__check_objects_reply__descriptor },
                 &message) != 0) {
        return false;
    }
    reply = (const Gabion__CheckObjectsReply *)message;
    is_good = reply->error == 0 && reply->n_held == survey->request.n_object;
    for (size_t i = 0; is_good && i < reply->n_held; i++) {
        survey->found[i] |= reply->held[i];
    }
    protobuf_c_message_free_unpacked(message, NULL);
    return is_good;
}

void survey_objects(struct rpc_client *rpc,
                    const struct cluster_map *map,
                    struct checked_object *objects,
                    size_t n)
{
    struct survey survey;
    bool any_unreachable = false;

    assert(n <= SURVEY_MAX);
    fill(&survey, map, objects, n);
    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];

        any_unreachable |= !node->is_dead && !query_node(&survey, rpc, node);
    }
    for (size_t i = 0; i < n; i++) {
        const struct object_info *info = &objects[i].info;
        uint32_t all = (uint32_t)((1ull << (info->k + info->m)) - 1);

        objects[i].state = object_check_judge(info->k, info->k + info->m,
                                              survey.found[i] & all,
                                              any_unreachable ? all : 0);
        objects[i].is_wanted = objects[i].state > DATA_UNCHECKED;
    }
}
