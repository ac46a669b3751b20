/* Real replicas, one of which has other rows than the rest although its
 * database file is well formed. */
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include <check.h>

#include "common/clock.h"
#include "ctl/fsck/scrub_replicas.h"
#include "proto/block.pb-c.h"
#include "proto/services.pb-c.h"
#include "tests/lib/metadata_mounts.h"
#include "tests/run_suite.h"

constexpr int PATIENCE_MS = 60000;

static struct metadata_world world;
static unsigned deleted; /* atomic; bit i: nodes were told to delete serial i */

/* The linker chooses these names. NOLINTBEGIN(readability-identifier-naming) */
void __real_rpc_call_start(struct rpc_queue *queue,
                           struct rpc_peer *peer,
                           struct rpc_call *call);
void __wrap_rpc_call_start(struct rpc_queue *queue,
                           struct rpc_peer *peer,
                           struct rpc_call *call);
/* NOLINTEND(readability-identifier-naming) */

void __wrap_rpc_call_start(struct rpc_queue *queue,
                           struct rpc_peer *peer,
                           struct rpc_call *call)
{
    if (call->method == &rpc_block_delete_objects) {
        const Gabion__DeleteObjectsRequest *request =
            (const Gabion__DeleteObjectsRequest *)call->request;

        for (size_t i = 0; i < request->n_object; i++) {
            struct object_id id;

            object_id_decode(request->object[i].data, &id);
            (void)__atomic_or_fetch(&deleted, 1u << id.serial,
                                    __ATOMIC_SEQ_CST);
        }
    }
    __real_rpc_call_start(queue, peer, call);
}

static void setup(void)
{
    deleted = 0;
    start_world(&world, 3, 1);
}

static void teardown(void)
{
    metadata_world_close(&world);
}

static void wait_before(int64_t deadline_ms)
{
    ck_assert_int_lt(clock_mono_ms(), deadline_ms);
    pause_ms(20);
}

/* Replace the file's content by the object with that serial. */
static void write_file(struct mount *mount, uint64_t ino, uint64_t serial)
{
    const struct object_id id = { mount->session, serial };
    struct op_box box;

    op_commit(&box, mount->session, ++mount->sequence, ino, &id);
    ck_assert_int_eq(metadata_world_submit(&world, 0, &box.op, nullptr), 0);
}

/* Create a file with the object of that serial; returns its inode. */
static uint64_t create_file(struct mount *mount,
                            const char *name,
                            uint64_t serial)
{
    uint64_t ino = mount->next_ino;

    ck_assert_int_eq(mount_create(mount, name), 0);
    write_file(mount, ino, serial);
    return ino;
}

/* Run an UPDATE on one replica. It is repeated until `check` finds its effect,
 * because the replica may hold the write lock or not have the row yet. */
static void alter(uint32_t node, const char *update, const char *check)
{
    int64_t deadline_ms = clock_mono_ms() + PATIENCE_MS;

    while (query(&world, node, 0, check) == 0) {
        wait_before(deadline_ms);
        (void)query(&world, node, 0, update);
    }
}

START_TEST(garbage_that_only_the_leader_sees_is_not_deleted)
{
    int64_t deadline_ms = clock_mono_ms() + PATIENCE_MS;
    struct mount mount = mount_open(&world);
    uint64_t overwritten;

    (void)create_file(&mount, "live", 1);
    overwritten = create_file(&mount, "overwritten", 2);
    alter(metadata_world_leader(&world, 0),
          "UPDATE object SET live = 0 WHERE serial = 1",
          "SELECT count(*) FROM object WHERE live = 0");
    write_file(&mount, overwritten, 3);
    while ((__atomic_load_n(&deleted, __ATOMIC_SEQ_CST) & 1u << 2) == 0) {
        wait_before(deadline_ms);
    }
    pause_ms(100); /* the calls to other nodes start in the same loop */
    ck_assert_uint_eq(__atomic_load_n(&deleted, __ATOMIC_SEQ_CST), 1u << 2);
}
END_TEST

/* Compare the replicas. Bit i of the result is set when node i differs. */
static unsigned differing_nodes(void)
{
    const bool is_up[3] = { true, true, true };
    struct differing_replicas differing[3] = {};

    (void)metadata_world_leader(&world, 0);
    scrub_replicas(world.client, world.map, is_up, differing);
    return differing[0].n << 1 | differing[1].n << 2 | differing[2].n << 3;
}

/* The node's part in its latest comparison. */
struct outcome {
    uint64_t comparison;
    uint64_t index;
    bool is_equal; /* to a majority */
};

static struct outcome outcome_of(uint32_t node)
{
    Gabion__CompareReplicasRequest request =
        GABION__COMPARE_REPLICAS_REQUEST__INIT;
    const Gabion__CompareReplicasReply *reply;
    ProtobufCMessage *message;
    struct outcome outcome;

    request.cluster = WORLD_CLUSTER;
    world.call_ms = PATIENCE_MS; /* this call is not retried */
    ck_assert_int_eq(metadata_world_call(&world, node,
                                         &rpc_meta_compare_replicas,
                                         &request.base, &message),
                     0);
    world.call_ms = 0;
    reply = (const Gabion__CompareReplicasReply *)message;
    outcome = (struct outcome){ reply->comparison, reply->index,
                                reply->state ==
                                    GABION__COMPARE_STATE__COMPARE_EQUAL };
    protobuf_c_message_free_unpacked(message, nullptr);
    return outcome;
}

static bool is_equal(uint32_t node)
{
    return outcome_of(node).is_equal;
}

/* Compare until all replicas are found equal. None may be found different, or
 * take its digest at another log index. */
static void check_all_equal(void)
{
    int64_t deadline_ms = clock_mono_ms() + PATIENCE_MS;

    do {
        struct outcome first;

        wait_before(deadline_ms);
        ck_assert_uint_eq(differing_nodes(), 0);
        first = outcome_of(1);
        for (uint32_t node = 2; node <= 3; node++) {
            struct outcome other = outcome_of(node);

            ck_assert(other.comparison != first.comparison ||
                      other.index == first.index);
        }
    } while (!is_equal(1) || !is_equal(2) || !is_equal(3));
}

static bool is_over; /* atomic */

static void *create_files(void *context)
{
    for (unsigned i = 0; !__atomic_load_n(&is_over, __ATOMIC_SEQ_CST); i++) {
        char name[16];

        (void)snprintf(name, sizeof name, "%u", i);
        (void)mount_create(context, name);
    }
    return nullptr;
}

/* Followers apply many entries in one transaction, the leader few. */
START_TEST(intact_replicas_are_equal_under_writes)
{
    struct mount mount = mount_open(&world);
    pthread_t writer;

    is_over = false;
    ck_assert_int_eq(pthread_create(&writer, nullptr, create_files, &mount), 0);
    for (int i = 0; i < 5; i++) {
        check_all_equal();
    }
    __atomic_store_n(&is_over, true, __ATOMIC_SEQ_CST);
    (void)pthread_join(writer, nullptr);
}
END_TEST

static const char is_altered[] = "SELECT count(*) FROM inode WHERE uid = 77";

/* Give the node's replica another owner of a file. */
static void alter_owner(uint32_t node)
{
    struct mount mount = mount_open(&world);

    (void)create_file(&mount, "file", 1);
    alter(node, "UPDATE inode SET uid = 77 WHERE size > 0", is_altered);
}

static void wait_for_repair(uint32_t node)
{
    int64_t deadline_ms = clock_mono_ms() + PATIENCE_MS;

    while (!is_equal(node)) {
        wait_before(deadline_ms);
        (void)differing_nodes();
    }
    check_replicas_are_equal(&world, 0);
    ck_assert_int_eq(query(&world, node, 0, is_altered), 0);
}

START_TEST(a_differing_leader_or_follower_is_fetched_again)
{
    int64_t deadline_ms = clock_mono_ms() + PATIENCE_MS;
    uint32_t node = (metadata_world_leader(&world, 0) + 2 + _i) % 3 + 1;

    alter_owner(node);
    while ((differing_nodes() & 1u << node) == 0) { /* the leader may change */
        wait_before(deadline_ms);
    }
    wait_for_repair(node);
}
END_TEST

START_TEST(replicas_are_compared_without_a_request)
{
    int64_t deadline_ms = clock_mono_ms() + PATIENCE_MS;

    metadata_world_close(&world);
    metadata_world_init(&world, nullptr, 3, 1);
    world.map->scrub_period_s = 1;
    for (uint32_t node = 1; node <= 3; node++) {
        metadata_world_start(&world, node);
    }
    while (!is_equal(1) || !is_equal(2) || !is_equal(3)) {
        wait_before(deadline_ms);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("replica_divergence");
    TCase *tcase = tcase_create("replica_divergence");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 200);
    tcase_add_test(tcase, garbage_that_only_the_leader_sees_is_not_deleted);
    tcase_add_test(tcase, intact_replicas_are_equal_under_writes);
    tcase_add_loop_test(tcase, a_differing_leader_or_follower_is_fetched_again,
                        0, 2);
    tcase_add_test(tcase, replicas_are_compared_without_a_request);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
