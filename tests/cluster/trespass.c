/* Ask a cluster by numbers, as no mount would: for tests of what a client can
 * reach that speaks the protocol itself. It is who the file in GABION_IDENTITY
 * says.
 *
 *     trespass ADDRESS name DIRECTORY NAME    the inode number behind a name
 *     trespass ADDRESS layout INO             the id of a file's first object
 *     trespass ADDRESS block OBJECT           the size of its first block
 *
 * ADDRESS is that of any node. A refusal is one line on stderr. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/calls/routes.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/object_id.h"
#include "proto/block.pb-c.h"
#include "proto/metadata.pb-c.h"
#include "proto/services.pb-c.h"

#define MAP_MS 10000

struct cluster {
    struct rpc_client *rpc;  /* owned */
    struct cluster_map *map; /* counted */
};

static int ask_name(const struct cluster *cluster,
                    uint64_t parent,
                    char *name,
                    struct errmsg *msg)
{
    Gabion__AttrReply *reply;
    int rc = CALL_LOOKUP(
        TO_SHARD(cluster->rpc, cluster->map,
                 cluster->map->slot_shard[ino_slot(parent)], msg),
        &reply, .parent = parent, .name = { strlen(name), (uint8_t *)name });

    if (rc == 0) {
        (void)printf("%" PRIu64 "\n", reply->attr->ino);
        protobuf_c_message_free_unpacked(&reply->base, NULL);
    }
    return rc;
}

static int ask_layout(const struct cluster *cluster,
                      uint64_t ino,
                      struct errmsg *msg)
{
    Gabion__GetLayoutReply *reply;
    int rc =
        CALL_GET_LAYOUT(TO_SHARD(cluster->rpc, cluster->map,
                                 cluster->map->slot_shard[ino_slot(ino)], msg),
                        &reply, .ino = ino, .limit = 1);

    if (rc == 0) {
        const ProtobufCBinaryData *id = &reply->object[0]->id;

        for (size_t i = 0; i < id->len; i++) {
            (void)printf("%02x", id->data[i]);
        }
        (void)printf("\n");
        protobuf_c_message_free_unpacked(&reply->base, NULL);
    }
    return rc;
}

/* From the first node that has it. */
static int ask_block(const struct cluster *cluster,
                     const char *text,
                     struct errmsg *msg)
{
    uint8_t id[OBJECT_ID_SIZE];
    Gabion__BlockKey key = GABION__BLOCK_KEY__INIT;
    int rc = -ENOENT;

    for (size_t i = 0; i < sizeof id; i++) {
        (void)sscanf(text + 2 * i, "%2" SCNx8, &id[i]);
    }
    key.object = (ProtobufCBinaryData){ sizeof id, id };
    for (size_t i = 0; i < cluster->map->n_nodes && rc == -ENOENT; i++) {
        Gabion__GetBlockReply *reply;

        rc = CALL_GET_BLOCK(TO_NODE(cluster->rpc, cluster->map->id,
                                    &cluster->map->nodes[i], ROUTE_COMMAND_MS),
                            &reply, .key = &key, .length = 1);
        if (rc == 0) {
            (void)printf("%" PRIu32 "\n", reply->block_length);
            protobuf_c_message_free_unpacked(&reply->base, NULL);
        }
    }
    errmsg_set(msg, "%s", err_text(rc));
    return rc;
}

static int ask(const struct cluster *cluster, char **words, struct errmsg *msg)
{
    if (words[1] != NULL && strcmp(words[0], "name") == 0 && words[2] != NULL) {
        return ask_name(cluster, strtoull(words[1], NULL, 10), words[2], msg);
    }
    if (words[1] != NULL && strcmp(words[0], "layout") == 0) {
        return ask_layout(cluster, strtoull(words[1], NULL, 10), msg);
    }
    if (words[1] != NULL && strcmp(words[0], "block") == 0 &&
        strlen(words[1]) == (size_t)2 * OBJECT_ID_SIZE) {
        return ask_block(cluster, words[1], msg);
    }
    errmsg_set(msg, "ask for name, layout or block");
    return -EINVAL;
}

int main(int argc, char **argv)
{
    const struct cluster_query query = {
        .seeds = (const char *const *)&argv[1],
        .n_seeds = 1,
        .deadline_ms = clock_mono_ms() + MAP_MS,
    };
    struct cluster cluster = { NULL };
    struct errmsg msg = { "usage: trespass ADDRESS name|layout|block ..." };
    int rc = argc >= 3 ? cluster_client_new(getenv("GABION_IDENTITY"),
                                            &cluster.rpc, &msg)
                       : -EINVAL;

    if (rc == 0) {
        rc = cluster_client_get_map(cluster.rpc, &query, &cluster.map, &msg);
    }
    if (rc == 0) {
        rc = ask(&cluster, &argv[2], &msg);
    }
    cluster_map_unref(cluster.map);
    rpc_client_free(cluster.rpc);
    if (rc != 0) {
        (void)fprintf(stderr, "%s\n", msg.text);
    }
    return rc == 0 ? 0 : 1;
}
