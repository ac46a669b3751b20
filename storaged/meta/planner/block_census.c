/* Object ids begin with the key number and the realm. The position is that
 * prefix, so the search skips all other blocks of a realm. */
#include "storaged/meta/planner/block_census.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "cluster/validate/validate.h"
#include "common/clock.h"
#include "proto/services.pb-c.h"

#define CALL_MS      2000
#define POSITION_END ((uint64_t)(OBJECT_KEYS_MAX + 1) * OBJECT_REALMS_MAX)

static int take_reply(const Gabion__ListBlocksReply *reply,
                      struct realm_set *unused,
                      uint64_t *position)
{
    struct errmsg msg = { "" };
    struct block_key key;

    if (reply->error == 0 && reply->n_block == 0) {
        return 0;
    }
    if (reply->error != 0 ||
        validate_block_key(reply->block[0]->key, &key, &msg) != 0) {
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
    Gabion__ListBlocksRequest request = GABION__LIST_BLOCKS_REQUEST__INIT;
    Gabion__BlockKey after = GABION__BLOCK_KEY__INIT;
    struct rpc_call call = { RPC_CALL(rpc_block_list_blocks, &request),
                             .lane = RPC_CONTROL,
                             .deadline_ms = clock_mono_ms() + CALL_MS };
    uint8_t id[OBJECT_ID_SIZE];
    struct rpc_peer *peer;
    int rc;

    assert(!realm_set_has(unused, 0));
    while (*position < POSITION_END &&
           !realm_set_has(unused, (uint32_t)(*position % OBJECT_REALMS_MAX))) {
        ++*position;
    }
    if (*position >= POSITION_END) {
        return 0;
    }
    /* No session has the number 0. */
    object_id_encode(&(struct object_id){ *position << OBJECT_REALM_SHIFT, 1 },
                     id);
    after.object = (ProtobufCBinaryData){ sizeof id, id };
    request.cluster = cluster;
    request.after = &after;
    request.limit = 1;
    rc = rpc_client_node(rpc, node->id, node->address, &peer);
    if (rc != 0) {
        return rc;
    }
    rc = rpc_call_sync(rpc, peer, &call);
    if (rc == 0) {
        rc = take_reply((const Gabion__ListBlocksReply *)call.reply, unused,
                        position);
    }
    rpc_call_clear(&call);
    return rc;
}
