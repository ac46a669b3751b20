/* Real replicas, one of which has other rows than the rest although its
 * database file is well formed. */
#include <errno.h>
#include <string.h>

#include <check.h>

#include "common/clock.h"
#include "proto/block.pb-c.h"
#include "tests/run_suite.h"
#include "tests/unit/metadata_mounts.h"

#define PATIENCE_MS 60000

static struct metadata_world world;
static unsigned deleted; /* atomic; bit i: nodes were told to delete serial i */

void __real_rpc_call_start(struct rpc_queue *queue,
                           struct rpc_peer *peer,
                           struct rpc_call *call);
void __wrap_rpc_call_start(struct rpc_queue *queue,
                           struct rpc_peer *peer,
                           struct rpc_call *call);

void __wrap_rpc_call_start(struct rpc_queue *queue,
                           struct rpc_peer *peer,
                           struct rpc_call *call)
{
    if (strcmp(call->method, "/gabion.Block/DeleteObjects") == 0) {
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
    ck_assert_int_eq(metadata_world_submit(&world, 0, &box.op, NULL), 0);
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

int main(void)
{
    Suite *suite = suite_create("replica_divergence");
    TCase *tcase = tcase_create("replica_divergence");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 200);
    tcase_add_test(tcase, garbage_that_only_the_leader_sees_is_not_deleted);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
