/* Repair of an object whose stripes are on different nodes, as when disks fill
 * up while it is written. No node has a block of every stripe. */
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "cluster/calls/leader_call.h"
#include "common/checksum.h"
#include "common/clock.h"
#include "proto/block.pb-c.h"
#include "proto/services.pb-c.h"
#include "tests/lib/node_world.h"
#include "tests/run_suite.h"

constexpr unsigned N_NODES = 4;
constexpr unsigned N_COPIES = 3;
constexpr unsigned N_STRIPES = 70; /* more than one word of a bitmap */
constexpr unsigned UNIT = 4096;

static struct node_world world;
static struct cluster_map *map;
static struct object_id id;

static void set_up(void)
{
    node_world_init(&world, N_NODES, 1, "");
    map = node_world_get_map(&world);
    ck_assert_int_eq(node_world_create(&world, "file"), 0);
    id = (struct object_id){ world.session, 1 };
}

static void tear_down(void)
{
    cluster_map_unref(map);
    node_world_close(&world);
}

/* Call the node at this position in the object's list. */
static void call_node(uint32_t position, struct rpc_call *call)
{
    uint32_t node = placement_nodes(map->placement, &id)[position];
    struct rpc_peer *peer;

    call->deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;
    ck_assert_int_eq(rpc_client_peer(world.rpc, world.addresses[node], &peer),
                     0);
    ck_assert_int_eq(rpc_call_sync(world.rpc, peer, call), 0);
}

/* Store one copy of the stripe, on its assigned node or on the spare. */
static void put_stripe(uint32_t stripe)
{
    Gabion__PutBlockRequest request = GABION__PUT_BLOCK_REQUEST__INIT;
    Gabion__BlockKey key = GABION__BLOCK_KEY__INIT;
    struct rpc_call call = { RPC_CALL(rpc_block_put_block, &request),
                             .payload = buf_new(UNIT), .payload_size = UNIT };
    struct buf *buf = call.payload;
    uint8_t object[OBJECT_ID_SIZE];
    uint32_t checksum;

    memset(buf->data, (int)stripe, UNIT);
    checksum = checksum_crc32c(buf->data, UNIT);
    object_id_encode(&id, object);
    key.object = (ProtobufCBinaryData){ sizeof object, object };
    key.stripe = stripe;
    key.index = stripe % N_NODES % N_COPIES;
    request.cluster = NODE_WORLD_CLUSTER;
    request.key = &key;
    request.length = UNIT;
    request.checksum = &checksum;
    request.n_checksum = 1;
    call_node(stripe % N_NODES, &call);
    ck_assert_int_eq(((Gabion__PutBlockReply *)call.reply)->error, 0);
    rpc_call_clear(&call);
    buf_unref(buf);
}

/* Store the first `n` stripes, and commit the object. */
static void write_object(uint32_t n)
{
    struct op_box box;

    for (uint32_t i = 0; i < n; i++) {
        put_stripe(i);
    }
    op_commit(&box, world.session, ++world.sequence, world.next_ino - 1, &id);
    box.object.size = (uint64_t)N_STRIPES * UNIT;
    box.extent.length = box.file.end = box.object.size;
    box.object.k = 1;
    box.object.m = N_COPIES - 1;
    box.object.unit = UNIT;
    box.object.missing = (1u << N_COPIES) - 1;
    ck_assert_int_eq(node_world_submit(&world, &box.op), 0);
}

/* The numbers of objects that await repair, and that are lost. */
static uint64_t count_marked(uint64_t *ret_n_lost)
{
    Gabion__ShardStatsRequest request = GABION__SHARD_STATS_REQUEST__INIT;
    const struct leader_call call = {
        .rpc = world.rpc,
        .map = map,
        RPC_CALL(rpc_meta_shard_stats, &request),
        .deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS,
    };
    const Gabion__ShardStatsReply *reply;
    ProtobufCMessage *message;
    uint64_t n;

    request.cluster = NODE_WORLD_CLUSTER;
    ck_assert_int_eq(leader_call_run(&call, &message), 0);
    reply = (const Gabion__ShardStatsReply *)message;
    ck_assert_int_eq(reply->error, 0);
    /* A follower may not have applied the commit yet. */
    n = reply->n_objects > 0 ? reply->n_repair : 1;
    *ret_n_lost = reply->n_lost;
    protobuf_c_message_free_unpacked(message, nullptr);
    return n;
}

static void pause_before(int64_t deadline_ms)
{
    ck_assert_int_lt(clock_mono_ms(), deadline_ms);
    (void)usleep(10000);
}

START_TEST(a_readable_object_is_repaired_and_never_counts_as_lost)
{
    int64_t deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;
    uint64_t n_lost;

    write_object(N_STRIPES);
    while (count_marked(&n_lost) > 0) {
        ck_assert_uint_eq(n_lost, 0);
        pause_before(deadline_ms);
    }
}
END_TEST

START_TEST(an_object_is_lost_until_its_last_stripe_returns)
{
    int64_t deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;
    uint64_t n_lost;

    write_object(N_STRIPES - 1);
    while (count_marked(&n_lost) == 1 && n_lost == 0) {
        pause_before(deadline_ms);
    }
    ck_assert_uint_eq(n_lost, 1);
    put_stripe(N_STRIPES - 1);
    while (count_marked(&n_lost) > 0) {
        pause_before(deadline_ms);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("partial_blocks");
    TCase *tcase = tcase_create("partial_blocks");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_set_timeout(tcase, 200);
    tcase_add_test(tcase,
                   a_readable_object_is_repaired_and_never_counts_as_lost);
    tcase_add_test(tcase, an_object_is_lost_until_its_last_stripe_returns);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
