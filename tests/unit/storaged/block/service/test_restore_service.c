/* A node that restores its blocks from the one other node, which has a copy. */
#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "proto/block.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/block/service/block_service.h"
#include "storaged/block/service/restore_service.h"
#include "tests/lib/block_fixture.h"
#include "tests/run_suite.h"

#define CLUSTER 0x1234u
#define UNIT    65536u
#define SIZE    (2 * UNIT + 1000u) /* three stripes */
#define STRIPES 3u
#define SOON_MS 20000

/* A node's parts; 0 is the other one, 1 restores. */
static struct {
    char dir[80];
    struct block_store *store;
    struct block_service *blocks;
    struct rpc_server *server;
} nodes[2];
static struct fault_disk disks[2];
static struct restore_service *service;
static struct cluster_map *map;
static struct rpc_client *rpc;
static struct rpc_peer *peer; /* the node that restores */

static void open_store(size_t i)
{
    struct block_service_options options = { .cluster = CLUSTER };

    (void)snprintf(nodes[i].dir, sizeof nodes[i].dir, "%s/%zu", fixture_dir, i);
    ck_assert_int_eq(mkdir(nodes[i].dir, 0755), 0);
    fixture_options.dir = nodes[i].dir;
    memset(&disks[i], 0, sizeof disks[i]);
    fault_disk_init(&disks[i]);
    fixture_options.disk = &disks[i].disk;
    nodes[i].store = fixture_open();
    options.store = nodes[i].store;
    ck_assert_int_eq(block_service_new(&options, &nodes[i].blocks), 0);
}

static void start_server(size_t i, const struct rpc_binding *methods, size_t n)
{
    struct errmsg msg = { "" };

    ck_assert_int_eq(
        rpc_server_new(&(struct rpc_guard){ .listen = "127.0.0.1:0" }, methods,
                       n, 1, &nodes[i].server, &msg),
        0);
    ck_assert_int_eq(rpc_server_start(nodes[i].server), 0);
}

/* Node 1 is the other one; nobody needs the address of node 2. */
static void load_map(void)
{
    char path[] = "/tmp/gabion-test-restore-XXXXXX";
    FILE *file = fdopen(mkstemp(path), "w");
    struct errmsg msg = { "" };

    ck_assert_ptr_nonnull(file);
    (void)fprintf(file,
                  "[cluster]\nid=%016x\npolicy=copies:2\nunit=%u\nshards=1\n"
                  "[node 1]\naddress=127.0.0.1:%d\n"
                  "[node 2]\naddress=127.0.0.1:1\n",
                  CLUSTER, UNIT, rpc_server_port(nodes[0].server));
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_msg(cluster_map_load(path, &map, &msg) == 0, "%s", msg.text);
    (void)unlink(path);
}

/* The serial of an object that is deleted in the next request; or 0. */
static _Atomic uint64_t doomed;

static struct cluster_map *newest(void *context)
{
    const struct object_id id = { 7, atomic_exchange(&doomed, 0) };
    uint64_t n;

    if (id.serial != 0) {
        ck_assert_int_eq(block_store_delete_objects(nodes[1].store, &id, 1, &n),
                         0);
    }
    return cluster_map_ref(*(struct cluster_map **)context);
}

static void setup(void)
{
    struct restore_options options = { 0 };
    struct rpc_bindings bindings = { .n = 0 };
    char address[32];

    fixture_setup();
    open_store(0);
    open_store(1);
    block_service_bind(nodes[0].blocks, &bindings);
    start_server(0, bindings.items, bindings.n);
    load_map();
    ck_assert_int_eq(rpc_client_new(true, &rpc), 0);
    options.store = nodes[1].store;
    options.rpc = rpc;
    options.map = map;
    options.newest = newest;
    options.context = &map;
    ck_assert_int_eq(restore_service_new(&options, &service), 0);
    bindings.n = 0;
    restore_service_bind(service, &bindings);
    start_server(1, bindings.items, bindings.n);
    (void)snprintf(address, sizeof address, "127.0.0.1:%d",
                   rpc_server_port(nodes[1].server));
    ck_assert_int_eq(rpc_client_peer(rpc, address, &peer), 0);
}

static void teardown(void)
{
    restore_service_stop(service);
    for (size_t i = 0; i < 2; i++) {
        rpc_server_stop(nodes[i].server, 1000);
        rpc_server_free(nodes[i].server);
    }
    restore_service_free(service);
    for (size_t i = 0; i < 2; i++) {
        block_service_free(nodes[i].blocks);
        block_store_close(nodes[i].store);
    }
    rpc_client_free(rpc);
    cluster_map_unref(map);
    fixture_options.dir = fixture_dir;
    fixture_teardown();
}

/* -------------------------------------------------------------- messages */

/* An object as it travels. */
struct wire {
    Gabion__StoredObject message, *pointer;
    uint8_t id[OBJECT_ID_SIZE];
};

static void wire_init(struct wire *wire, uint64_t serial)
{
    struct object_id id = { 7, serial };

    object_id_encode(&id, wire->id);
    gabion__stored_object__init(&wire->message);
    wire->message.id = (ProtobufCBinaryData){ sizeof wire->id, wire->id };
    wire->message.size = SIZE;
    wire->message.k = 1;
    wire->message.m = 1;
    wire->message.unit = UNIT;
    wire->pointer = &wire->message;
}

static void call(struct rpc_call *call,
                 const struct rpc_method *method,
                 const ProtobufCMessage *request)
{
    call->method = method;
    call->request = request;
    call->deadline_ms = clock_mono_ms() + SOON_MS;
    ck_assert_int_eq(rpc_call_sync(rpc, peer, call), 0);
}

/* What the node has of an object; below 0: the error. */
static int check(const struct wire *wire, uint64_t cluster, uint64_t layout)
{
    Gabion__CheckObjectsRequest request = GABION__CHECK_OBJECTS_REQUEST__INIT;
    struct rpc_call c = { .lane = RPC_CONTROL };
    const Gabion__CheckObjectsReply *reply;
    Gabion__StoredObject *object = wire->pointer;
    int result;

    request.cluster = cluster;
    request.layout = layout;
    request.sync = true;
    request.n_object = 1;
    request.object = &object;
    call(&c, &rpc_block_check_objects, &request.base);
    reply = (const Gabion__CheckObjectsReply *)c.reply;
    ck_assert_uint_eq(reply->n_held, reply->error == 0);
    result = reply->error != 0 ? -reply->error : (int)reply->held[0];
    rpc_call_clear(&c);
    return result;
}

/* The errno of the one block, which belongs there by the layout. */
static int restore_by(uint64_t layout,
                      const struct wire *wire,
                      uint32_t index,
                      uint32_t source)
{
    Gabion__RestoreBlocksRequest request = GABION__RESTORE_BLOCKS_REQUEST__INIT;
    Gabion__RestoredBlock block = GABION__RESTORED_BLOCK__INIT;
    Gabion__RestoredBlock *blocks = &block;
    struct rpc_call c = { .lane = RPC_CONTROL };
    const Gabion__RestoreBlocksReply *reply;
    int result;

    block.object = wire->pointer;
    block.index = index;
    block.source = source;
    request.cluster = CLUSTER;
    request.layout = layout;
    request.n_block = 1;
    request.block = &blocks;
    call(&c, &rpc_block_restore_blocks, &request.base);
    reply = (const Gabion__RestoreBlocksReply *)c.reply;
    ck_assert_int_eq(reply->error, 0);
    ck_assert_uint_eq(reply->n_result, 1);
    result = reply->result[0];
    rpc_call_clear(&c);
    return result;
}

static int restore(const struct wire *wire, uint32_t index, uint32_t source)
{
    return restore_by(cluster_map_layout(map), wire, index, source);
}

/* ------------------------------------------------------------------- tests */

static uint32_t stripe_size(uint32_t stripe)
{
    return stripe < 2 ? UNIT : 1024; /* 1000, rounded up */
}

/* Which block of the object the other node is home of. */
static uint32_t other_index(uint64_t serial)
{
    struct object_id id = { 7, serial };

    return placement_nodes(map->placement, &id)[0] == 1 ? 0 : 1;
}

/* The bytes of a stripe, as both of its blocks have them. */
static void fill(uint64_t serial, uint32_t stripe, uint8_t *ret_bytes)
{
    struct block_key key = fixture_key(serial, stripe, 0);

    fixture_fill(&key, 0, stripe_size(stripe), ret_bytes);
    if (stripe == 2) {
        memset(ret_bytes + 1000, 0, 24);
    }
}

static void put(size_t node, const struct block_key *key)
{
    static uint8_t bytes[UNIT];
    uint32_t checksums[RECORD_UNITS_MAX];
    struct iovec iov = { bytes, stripe_size(key->stripe) };
    struct block_payload payload = { &iov, 1, stripe_size(key->stripe),
                                     checksums, 0 };

    fill(key->object.serial, key->stripe, bytes);
    checksum_compute(bytes, payload.length, checksums);
    ck_assert_int_eq(block_store_put(nodes[node].store, key, &payload), 0);
}

static void put_all(uint64_t serial)
{
    for (uint32_t i = 0; i < STRIPES; i++) {
        struct block_key key = fixture_key(serial, i, other_index(serial));

        put(0, &key);
    }
}

static void check_restored(uint64_t serial)
{
    static uint8_t bytes[UNIT];

    for (uint32_t i = 0; i < STRIPES; i++) {
        struct block_key key = fixture_key(serial, i, 1 - other_index(serial));
        struct block_piece piece;

        fill(serial, i, bytes);
        ck_assert_int_eq(
            block_store_get(nodes[1].store, &key, 0, UNIT, false, &piece), 0);
        ck_assert_uint_eq(piece.length, stripe_size(i));
        ck_assert_mem_eq(piece.buf->data, bytes, piece.length);
        buf_unref(piece.buf);
    }
}

START_TEST(missing_blocks_are_made_again)
{
    struct wire wire;

    for (uint64_t serial = 1; serial < 9; serial++) {
        uint32_t own = 1 - other_index(serial);
        struct block_key one = fixture_key(serial, 1, own);

        wire_init(&wire, serial);
        put_all(serial);
        if (serial % 2 == 0) {
            put(1, &one); /* a part is there */
        }
        ck_assert_int_eq(check(&wire, CLUSTER, cluster_map_layout(map)), 0);
        ck_assert_int_eq(restore(&wire, own, 0), 0);
        check_restored(serial);
        ck_assert_int_eq(check(&wire, CLUSTER, cluster_map_layout(map)),
                         1 << own);
        ck_assert_int_eq(restore(&wire, own, 1), 0); /* once more */
    }
}
END_TEST

START_TEST(a_deletion_during_the_repair_leaves_no_block)
{
    struct block_info block;
    struct wire wire;
    size_t n;

    put_all(1);
    wire_init(&wire, 1);
    doomed = 1;
    ck_assert_int_eq(restore(&wire, 1 - other_index(1), 0), EIO);
    ck_assert_int_eq(block_store_list(nodes[1].store, NULL, 1, &block, &n), 0);
    ck_assert_uint_eq(n, 0);

    /* Neither an earlier deletion nor that of another object is in the way. */
    doomed = 2;
    ck_assert_int_eq(restore(&wire, 1 - other_index(1), 0), 0);
    check_restored(1);
}
END_TEST

START_TEST(the_source_reads_ahead)
{
    struct block_info block;
    struct wire wire;
    size_t n;

    put_all(1);
    ck_assert_int_eq(block_store_list(nodes[0].store, NULL, 1, &block, &n), 0);
    wire_init(&wire, 1);
    wire.message.size = UNIT;
    ck_assert_int_eq(restore(&wire, 1 - other_index(1), 0), 0);
    ck_assert_int_gt(disks[0].expected_at + disks[0].expected_size, SIZE);
}
END_TEST

START_TEST(a_failed_sync_fails_the_blocks)
{
    struct wire wire;

    put_all(1);
    wire_init(&wire, 1);
    disks[1].fail_sync_in = 1;
    ck_assert_int_eq(restore(&wire, 1 - other_index(1), 0), EIO);
}
END_TEST

/* The limit allows a burst of one second, so these bytes need another half. */
START_TEST(restoring_keeps_to_the_repair_limit)
{
    struct wire wire;
    int64_t start_ms;

    put_all(1);
    put_all(2);
    wire_init(&wire, 1);
    ck_assert_int_eq(restore(&wire, 1 - other_index(1), 0), 0);
    map->repair_bytes_per_s = restore_service_bytes(service) * 2 / 3;
    ck_assert_int_eq(restore_service_set_map(service, map), 0);
    wire_init(&wire, 2);
    start_ms = clock_mono_ms();
    ck_assert_int_eq(restore(&wire, 1 - other_index(2), 0), 0);
    ck_assert_int_ge(clock_mono_ms() - start_ms, 450);
    check_restored(2);
}
END_TEST

/* By its own map the node may be about to delete what it has. */
START_TEST(a_block_does_not_count_as_restored_under_another_map)
{
    uint64_t layout = cluster_map_layout(map);
    uint32_t own = 1 - other_index(1);
    struct wire wire;

    wire_init(&wire, 1);
    put_all(1);
    ck_assert_int_eq(restore(&wire, own, 1), 0);
    ck_assert_int_eq(restore_by(layout + 1, &wire, own, 1), EAGAIN);
    ck_assert_int_eq(restore(&wire, own, 1), 0);
}
END_TEST

START_TEST(a_block_that_is_too_short_does_not_count)
{
    struct block_key key = fixture_key(1, 0, 0);
    struct wire wire;

    wire_init(&wire, 1);
    wire.message.size = UNIT;
    ck_assert_int_eq(fixture_put(nodes[1].store, &key, 0, 1024), 0);
    ck_assert_int_eq(check(&wire, CLUSTER, cluster_map_layout(map)), 0);
    wire.message.size = 1000;
    ck_assert_int_eq(check(&wire, CLUSTER, cluster_map_layout(map)), 1);
}
END_TEST

START_TEST(what_is_nowhere_is_not_made_up)
{
    struct wire wire;

    wire_init(&wire, 1);
    ck_assert_int_ne(restore(&wire, 0, 1), 0);
    ck_assert_int_eq(check(&wire, CLUSTER, cluster_map_layout(map)), 0);
}
END_TEST

START_TEST(wrong_questions_are_refused)
{
    uint64_t layout = cluster_map_layout(map);
    struct wire wire;

    wire_init(&wire, 1);
    ck_assert_int_eq(check(&wire, CLUSTER + 1, layout), -ESTALE);
    ck_assert_int_eq(check(&wire, CLUSTER, layout + 1), -EAGAIN);
    ck_assert_int_eq(restore(&wire, 2, 0), EINVAL);
    wire.message.unit = 5;
    ck_assert_int_eq(check(&wire, CLUSTER, layout), -EINVAL);
    ck_assert_int_eq(restore(&wire, 0, 0), EINVAL);
    wire_init(&wire, 1);
    wire.message.size = 0;
    ck_assert_int_eq(check(&wire, CLUSTER, layout), -EINVAL);
}
END_TEST

START_TEST(a_service_that_stops_restores_no_more)
{
    struct wire wire;

    wire_init(&wire, 1);
    put_all(1);
    restore_service_stop(service);
    ck_assert_int_eq(restore(&wire, 1 - other_index(1), 0), ECANCELED);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("restore_service");
    TCase *tcase = tcase_create("restore_service");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, missing_blocks_are_made_again);
    tcase_add_test(tcase, a_block_does_not_count_as_restored_under_another_map);
    tcase_add_test(tcase, a_block_that_is_too_short_does_not_count);
    tcase_add_test(tcase, what_is_nowhere_is_not_made_up);
    tcase_add_test(tcase, wrong_questions_are_refused);
    tcase_add_test(tcase, a_service_that_stops_restores_no_more);
    tcase_add_test(tcase, restoring_keeps_to_the_repair_limit);
    tcase_add_test(tcase, a_deletion_during_the_repair_leaves_no_block);
    tcase_add_test(tcase, the_source_reads_ahead);
    tcase_add_test(tcase, a_failed_sync_fails_the_blocks);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
