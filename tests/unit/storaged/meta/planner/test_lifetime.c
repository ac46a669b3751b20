/* What was removed makes room again, and leaves nothing to its successor. */
#include <errno.h>
#include <unistd.h>

#include <check.h>

#include "cluster/map/cluster_reuse.h"
#include "cluster/meta/ino.h"
#include "cluster/snapshot/snapshot_client.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "cluster/usage/usage_client.h"
#include "common/checksum.h"
#include "common/clock.h"
#include "proto/services.pb-c.h"
#include "storaged/meta/usage/quota_sweep.h"
#include "tests/lib/node_world.h"
#include "tests/run_suite.h"

constexpr unsigned BATCH = 64;       /* removed clients that start a census */
constexpr uint64_t ABSENT = 1000000; /* no inode from here on exists */

static struct node_world world;
static struct cluster_map *map;
static int64_t end_ms;
static char path[] = "/a";

static void setup(void)
{
    node_world_init(&world, 3, 1, "replicas=1");
    map = node_world_get_map(&world);
    end_ms = clock_mono_ms() + 3 * (int64_t)NODE_WORLD_PATIENCE_MS;
}

static void teardown(void)
{
    cluster_map_unref(map);
    node_world_close(&world);
}

static void rest(void)
{
    ck_assert_int_lt(clock_mono_ms(), end_ms);
    (void)usleep(20000);
    cluster_map_unref(map);
    map = node_world_get_map(&world);
}

static int call_leader(struct leader_call call)
{
    ProtobufCMessage *reply = nullptr;
    int rc;

    call.rpc = world.rpc;
    call.map = map;
    call.deadline_ms = end_ms;
    rc = leader_call_run(&call, &reply);
    rc = rc != 0 ? rc : -leader_call_error(reply, nullptr);
    protobuf_c_message_free_unpacked(reply, nullptr);
    return rc;
}

/* ------------------------------------------------------------------ volumes */

/* Add and remove a client, which gets the next number. */
static void churn(void)
{
    static uint64_t id = CLUSTER_CONFINED_BITS;
    Gabion__ChangeClientRequest request;
    const struct leader_call call = { RPC_CALL(rpc_cluster_change_client,
                                               &request) };
    Gabion__Confines confines;
    int rc;

    gabion__confines__init(&confines);
    confines.path = path;
    gabion__change_client_request__init(&request);
    request.cluster = NODE_WORLD_CLUSTER;
    request.name = path + 1;
    request.id = ++id;
    request.confines = &confines;
    ck_assert_int_eq(call_leader(call), 0);
    request.id = 0;
    request.confines = nullptr;
    rc = call_leader(call);
    ck_assert(rc == 0 || rc == -ENOENT); /* it may have been repeated */
}

static void churn_until_freed(void)
{
    uint64_t n = cluster_reuse_count(map);

    for (unsigned i = 0; i < BATCH; i++) {
        churn();
    }
    while (cluster_reuse_count(map) == n) {
        churn();
        rest();
    }
}

static void put_uncommitted(uint32_t node, uint32_t realm, uint32_t key_number)
{
    Gabion__PutBlockRequest request = GABION__PUT_BLOCK_REQUEST__INIT;
    Gabion__BlockKey key = GABION__BLOCK_KEY__INIT;
    struct buf *buf = buf_new(1);
    struct rpc_call call = { RPC_CALL(rpc_block_put_block, &request),
                             .payload = buf, .payload_size = 1,
                             .deadline_ms = end_ms };
    uint32_t checksum = checksum_crc32c("x", 1);
    struct object_id id = { 1, 1 };
    uint8_t object[OBJECT_ID_SIZE];
    struct rpc_peer *peer;

    buf->data[0] = 'x';
    object_id_set_realm(&id, realm);
    object_id_set_key(&id, key_number);
    object_id_encode(&id, object);
    key.object = (ProtobufCBinaryData){ sizeof object, object };
    request.cluster = NODE_WORLD_CLUSTER;
    request.key = &key;
    request.length = 1;
    request.checksum = &checksum;
    request.n_checksum = 1;
    ck_assert_int_eq(rpc_client_peer(world.rpc, world.addresses[node], &peer),
                     0);
    ck_assert_int_eq(rpc_call_sync(world.rpc, peer, &call), 0);
    ck_assert_int_eq(((Gabion__PutBlockReply *)call.reply)->error, 0);
    rpc_call_clear(&call);
    buf_unref(buf);
}

START_TEST(a_number_stays_while_a_node_may_have_its_blocks)
{
    Gabion__DeclareDeadRequest dead = GABION__DECLARE_DEAD_REQUEST__INIT;

    ck_assert_uint_ne(map->shards[0].replicas[0], 3);
    put_uncommitted(1, 1, 0);
    put_uncommitted(3, 3, 0);
    put_uncommitted(3, 4, 0);
    put_uncommitted(3, 2, OBJECT_KEYS_MAX);
    churn_until_freed();
    for (uint32_t realm = 1; realm <= BATCH; realm++) {
        ck_assert_uint_eq(cluster_reuse_generation(map, realm), realm > 4);
    }
    node_world_stop(&world, 3);
    dead.cluster = NODE_WORLD_CLUSTER;
    dead.node = 3;
    while (call_leader((struct leader_call){
               RPC_CALL(rpc_cluster_declare_dead, &dead) }) == -EBUSY) {
        rest();
    }
    rest();
    churn_until_freed();
    for (uint32_t realm = 1; realm <= 4; realm++) {
        ck_assert_uint_eq(cluster_reuse_generation(map, realm), 0);
    }
}
END_TEST

/* To a file of realm 1, with key 1. */
static int commit(uint32_t generation, bool is_inline)
{
    uint64_t version = generation << KEY_NUMBER_BITS | 1;
    struct object_id id = { world.session, ++world.sequence };
    struct op_box box;

    object_id_set_realm(&id, 1);
    object_id_set_key(&id, key_version_in_id((uint32_t)version));
    op_commit(&box, world.session, world.sequence, ino_in_realm(9, 1), &id);
    if (is_inline) {
        box.body.commit.n_object = box.extent.object = 0;
        box.extent.data = op_set_name(&box, "x");
        box.extent.length = 1;
        box.extent.stream = generation == 0
                                ? version << OBJECT_KEY_SHIFT
                                : (7u << KEY_VERSION_BITS | version)
                                      << (OBJECT_KEY_SHIFT - KEY_VERSION_BITS);
    } else if (generation != 0) {
        box.object.unit |= generation << OBJECT_GENERATION_SHIFT | 1u << 1;
    }
    return node_world_submit(&world, &box.op);
}

START_TEST(data_with_the_key_of_a_removed_volume_is_refused)
{
    ck_assert_int_eq(node_world_create(&world, "a"), 0);
    ck_assert_int_eq(commit(0, true), 0);
    churn_until_freed();
    ck_assert_int_eq(node_world_create(&world, "b"), 0);
    for (uint32_t generation = 0; generation <= 2; generation++) {
        ck_assert_int_eq(commit(generation, false),
                         generation == 0 ? -EINVAL : 0);
        ck_assert_int_eq(commit(generation, true),
                         generation == 0 ? -EINVAL : 0);
    }
}
END_TEST

/* ----------------------------------------------------- quotas and schedules */

static int change_snapshot(Gabion__ChangeSnapshotRequest *request)
{
    const struct snapshot_client client = { .rpc = world.rpc, .map = map };
    struct errmsg msg = { "" };

    return snapshot_client_change(&client, request, nullptr, &msg);
}

/* Returns an inode that only a snapshot has. */
static uint64_t leave_in_snapshot(void)
{
    Gabion__GetAttrRequest get = GABION__GET_ATTR_REQUEST__INIT;
    Gabion__ChangeSnapshotRequest request;
    struct op_box box;

    ck_assert_int_eq(node_world_create(&world, "a"), 0);
    get.cluster = NODE_WORLD_CLUSTER;
    get.ino = world.next_ino - 1;
    gabion__change_snapshot_request__init(&request);
    request.action = GABION__SNAPSHOT_ACTION__SNAPSHOT_CREATE;
    request.directory = FILESYSTEM_ROOT;
    request.path = path;
    ck_assert_int_eq(change_snapshot(&request), 0);
    op_unlink(&box, world.session, ++world.sequence, "a");
    ck_assert_int_eq(node_world_submit(&world, &box.op), 0);
    op_close(&box, world.session, ++world.sequence);
    ck_assert_int_eq(node_world_submit(&world, &box.op), 0);
    while (call_leader((struct leader_call){
               RPC_CALL(rpc_meta_get_attr, &get) }) != -ENOENT) {
        rest();
    }
    return get.ino;
}

START_TEST(quotas_end_once_their_directories_cannot_return)
{
    const uint64_t kept[] = { FILESYSTEM_ROOT, leave_in_snapshot() };
    struct usage_client client = { .rpc = world.rpc,
                                   .map = map,
                                   .timeout_ms = NODE_WORLD_PATIENCE_MS };
    Gabion__ChangeUsage op = GABION__CHANGE_USAGE__INIT;
    Gabion__Quota quota = GABION__QUOTA__INIT;
    Gabion__ListQuotasReply *list = nullptr;

    op.action = GABION__USAGE_ACTION__USAGE_SET_QUOTA;
    op.quota = &quota;
    quota.files_max = 100;
    for (unsigned i = 0; i < 2 * QUOTA_SWEEP_MIN; i++) {
        quota.id = i < 2 ? kept[i] : ABSENT + i;
        ck_assert_int_eq(usage_client_change(&client, 0, &op, nullptr), 0);
    }
    ck_assert_int_eq(usage_client_list_quotas(&client, false, &list), 0);
    ck_assert_uint_le(list->n_quota, QUOTA_SWEEP_MIN + 8);
    ck_assert_uint_eq(list->quota[0]->id, kept[0]);
    ck_assert_uint_eq(list->quota[1]->id, kept[1]);
    gabion__list_quotas_reply__free_unpacked(list, nullptr);
}
END_TEST

/* That of a mirror takes no snapshots, and is therefore cheap. */
static int add_schedule(uint64_t directory, bool is_mirror)
{
    Gabion__ChangeSnapshotRequest request;
    Gabion__SnapshotSchedule schedule;
    Gabion__Mirror mirror;

    gabion__mirror__init(&mirror);
    gabion__snapshot_schedule__init(&schedule);
    schedule.directory = directory;
    schedule.path = path;
    schedule.every_s = 3600;
    schedule.last = 1;
    schedule.mirror = is_mirror ? &mirror : nullptr;
    gabion__change_snapshot_request__init(&request);
    request.action = GABION__SNAPSHOT_ACTION__SNAPSHOT_SCHEDULE;
    request.schedule = &schedule;
    return change_snapshot(&request);
}

START_TEST(the_schedule_of_a_removed_directory_makes_room)
{
    ck_assert_int_eq(add_schedule(FILESYSTEM_ROOT, false), 0);
    for (unsigned i = 0; i < SNAPSHOT_SCHEDULES_MAX; i++) {
        ck_assert_int_eq(add_schedule(ABSENT + i, i > 0), 0);
    }
    ck_assert_int_eq(add_schedule(2 * ABSENT, false), -EDQUOT);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("lifetime");
    TCase *tcase = tcase_create("lifetime");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 240);
    tcase_add_test(tcase, a_number_stays_while_a_node_may_have_its_blocks);
    tcase_add_test(tcase, data_with_the_key_of_a_removed_volume_is_refused);
    tcase_add_test(tcase, quotas_end_once_their_directories_cannot_return);
    tcase_add_test(tcase, the_schedule_of_a_removed_directory_makes_room);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
