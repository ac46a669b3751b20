/* Object ids begin with the key number and the realm. The position is that
 * prefix, so the search skips all other blocks of a realm. */
#include "storaged/meta/planner/block_census.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "cluster/calls/routes.h"
#include "cluster/validate/validate.h"

constexpr int CALL_MS = 2000;
constexpr uint64_t POSITION_END =
    (uint64_t)(OBJECT_KEY_NONE + 1) * OBJECT_REALMS_MAX;

static int take_reply(const Gabion__ListBlocksReply *reply,
                      struct realm_set *unused,
                      uint64_t *position)
{
    struct errmsg msg = { "" };
    struct block_key key;

    if (reply->n_block == 0) {
        return 0;
    }
    if (validate_block_key(reply->block[0]->key, &key, &msg) != 0) {
        return -EIO;
    }
    realm_set_remove(unused, object_id_realm(&key.object));
    *position = MAX(*position, key.object.session >> OBJECT_REALM_SHIFT) + 1;
    return -EINPROGRESS;
}

int block_census_step(struct rpc_client *rpc,
                      uint64_t cluster,
                      const struct cluster_node *node,
                      struct realm_set *unused,
                      uint64_t *position)
{
    Gabion__BlockKey after = GABION__BLOCK_KEY__INIT;
    struct node_call call =
        NODE_CALL(rpc, cluster, node->id, node->address, CALL_MS);
    uint8_t id[OBJECT_ID_SIZE];
    Gabion__ListBlocksReply *reply;
    int rc;

    assert(!realm_set_has(unused, 0));
    while (*position < POSITION_END &&
           !realm_set_has(unused, object_realm_at(*position))) {
        ++*position;
    }
    if (*position >= POSITION_END) {
        return 0;
    }
    /* No session has the number 0. */
    object_id_encode(&(struct object_id){ *position << OBJECT_REALM_SHIFT, 1 },
                     id);
    after.object = (ProtobufCBinaryData){ sizeof id, id };
    rc = CALL_LIST_BLOCKS(to_node(&call), &reply, .after = &after, .limit = 1);
    if (rc == 0) {
        rc = take_reply(reply, unused, position);
    } else if (call.has_replied) {
        rc = -EIO;
    }
    gabion__list_blocks_reply__free_unpacked(reply, nullptr);
    return rc;
}
