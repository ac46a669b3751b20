/* Replicated metadata under faults: leaders that are cut off, stopped, started,
 * while mounts work. */
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>

#include <check.h>

#include "common/clock.h"
#include "proto/services.pb-c.h"
#include "tests/lib/metadata_mounts.h"
#include "tests/run_suite.h"

#define READERS 4u
#define MOUNTS  6u

static struct metadata_world world;

/* Files "f0", "f1", ...: those below n_acked have been acknowledged. */
static unsigned n_acked; /* atomic */
static bool is_over;     /* atomic */
static unsigned n_reads; /* atomic: answered with a state */

static void setup(void)
{
    __atomic_store_n(&n_acked, 0, __ATOMIC_SEQ_CST);
    __atomic_store_n(&n_reads, 0, __ATOMIC_SEQ_CST);
    __atomic_store_n(&is_over, false, __ATOMIC_SEQ_CST);
}

static void teardown(void)
{
    metadata_world_close(&world);
}

static void start_linked(unsigned n_nodes)
{
    metadata_world_init(&world, NULL, n_nodes, 1);
    metadata_world_link(&world);
    for (uint32_t i = 1; i <= n_nodes; i++) {
        metadata_world_start(&world, i);
    }
}

/* ------------------------------------------------------------- stale reads */

/* Whether the node says that the name is there. 0, -ENOENT, or another error
 * when it does not say. */
static int look_up(uint32_t node, unsigned number)
{
    Gabion__LookupRequest request = GABION__LOOKUP_REQUEST__INIT;
    ProtobufCMessage *message;
    char name[32];
    int rc;

    (void)snprintf(name, sizeof name, "f%u", number);
    request.cluster = WORLD_CLUSTER;
    request.parent = 1;
    request.name = (ProtobufCBinaryData){ strlen(name), (uint8_t *)name };
    rc = metadata_world_call(&world, node, &rpc_meta_lookup, &request.base,
                             &message);
    if (rc == 0) {
        rc = -((const Gabion__AttrReply *)message)->error;
        protobuf_c_message_free_unpacked(message, NULL);
    }
    return rc;
}

/* Ask each node in turn for the latest file. */
static void *read_latest(void *context)
{
    uint32_t node = (uint32_t)(uintptr_t)context % world.n_nodes;

    while (!__atomic_load_n(&is_over, __ATOMIC_SEQ_CST)) {
        unsigned n = __atomic_load_n(&n_acked, __ATOMIC_SEQ_CST);
        int rc = look_up(node + 1, n - 1);

        ck_assert_msg(rc != -ENOENT, "node %u does not know of file %u",
                      node + 1, n - 1);
        __atomic_add_fetch(&n_reads, rc == 0, __ATOMIC_SEQ_CST);
        node = (node + 1) % world.n_nodes;
    }
    return NULL;
}

static void create_next(struct mount *mount)
{
    char name[32];

    (void)snprintf(name, sizeof name, "f%u", n_acked);
    ck_assert_int_eq(mount_create(mount, name), 0);
    __atomic_add_fetch(&n_acked, 1, __ATOMIC_SEQ_CST);
}

/* While a leader is cut off, those who still reach it read from it what they
 * may, or nothing. */
START_TEST(no_read_is_stale_when_leaders_are_cut_off)
{
    pthread_t threads[READERS];
    struct mount mount;

    start_linked(3);
    mount = mount_open(&world);
    create_next(&mount);
    for (uintptr_t i = 0; i < READERS; i++) {
        ck_assert_int_eq(
            pthread_create(&threads[i], NULL, read_latest, (void *)i), 0);
    }
    for (unsigned round = 0; round < 6; round++) {
        uint32_t leader = metadata_world_leader(&world, 0);

        cut_links_set(world.links, leader, true);
        world.shunned = leader; /* it would only keep the writer */
        for (unsigned i = 0; i < 20; i++) {
            create_next(&mount);
        }
        world.shunned = 0;
        cut_links_set(world.links, leader, false);
        for (unsigned i = 0; i < 20; i++) {
            create_next(&mount);
        }
    }
    __atomic_store_n(&is_over, true, __ATOMIC_SEQ_CST);
    for (unsigned i = 0; i < READERS; i++) {
        (void)pthread_join(threads[i], NULL);
    }
    ck_assert_uint_gt(n_reads, 0);
    check_replicas_are_equal(&world, 0);
}
END_TEST

START_TEST(a_leader_that_is_cut_off_can_be_stopped)
{
    struct mount mount;
    uint32_t leader;

    start_linked(3);
    mount = mount_open(&world);
    create_next(&mount);
    leader = metadata_world_leader(&world, 0);
    cut_links_set(world.links, leader, true);
    create_next(&mount);
    metadata_world_stop(&world, leader);
    create_next(&mount);
    cut_links_set(world.links, leader, false);
    metadata_world_start(&world, leader);
    check_replicas_are_equal(&world, 0);
}
END_TEST

/* ------------------------------------------------------------------- churn */

struct churner {
    pthread_t thread;
    unsigned number;
    unsigned n; /* files created; atomic */
};

/* Create files, and rename every other one. Each op is sent until it is
 * answered, maybe by another leader: it must have been done once. */
static void *churn(void *context)
{
    struct churner *churner = context;
    struct mount mount = mount_open(&world);
    char name[32];
    char new_name[32];

    while (!__atomic_load_n(&is_over, __ATOMIC_SEQ_CST)) {
        (void)snprintf(name, sizeof name, "c%u-%u", churner->number,
                       churner->n);
        (void)snprintf(new_name, sizeof new_name, "r%u-%u", churner->number,
                       churner->n);
        ck_assert_int_eq(mount_create(&mount, name), 0);
        if (churner->n % 2 == 1) {
            ck_assert_int_eq(mount_rename(&mount, name, new_name), 0);
        }
        (void)__atomic_add_fetch(&churner->n, 1, __ATOMIC_SEQ_CST);
    }
    return NULL;
}

/* Wait until each churner has created another file, so that the next change of
 * leader interrupts ops in flight however slow the machine is. */
static void wait_for_progress(struct churner *churners)
{
    for (unsigned i = 0; i < MOUNTS; i++) {
        unsigned n = __atomic_load_n(&churners[i].n, __ATOMIC_SEQ_CST);

        while (__atomic_load_n(&churners[i].n, __ATOMIC_SEQ_CST) == n) {
            pause_ms(5);
        }
    }
}

static void check_files(const struct churner *churner)
{
    char sql[256];

    (void)snprintf(sql, sizeof sql,
                   "SELECT count(DISTINCT ino) FROM dentry WHERE parent = 1 "
                   "AND CAST(name AS TEXT) LIKE '%c%u-%%'",
                   'c', churner->number);
    ck_assert_int_eq(query(&world, 1, 0, sql), (churner->n + 1) / 2);
    (void)snprintf(sql, sizeof sql,
                   "SELECT count(DISTINCT ino) FROM dentry WHERE parent = 1 "
                   "AND CAST(name AS TEXT) LIKE '%c%u-%%'",
                   'r', churner->number);
    ck_assert_int_eq(query(&world, 1, 0, sql), churner->n / 2);
}

START_TEST(each_op_is_done_once_while_leaders_come_and_go)
{
    struct churner churners[MOUNTS];
    unsigned n = 0;

    metadata_world_init(&world, NULL, 3, 1);
    world.snapshot_entries = 200; /* some catch up by a copy */
    world.trailing = 20;
    for (uint32_t i = 1; i <= 3; i++) {
        metadata_world_start(&world, i);
    }
    for (unsigned i = 0; i < MOUNTS; i++) {
        churners[i] = (struct churner){ .number = i };
        ck_assert_int_eq(
            pthread_create(&churners[i].thread, NULL, churn, &churners[i]), 0);
    }
    for (unsigned round = 0; round < 8; round++) {
        uint32_t leader;

        wait_for_progress(churners);
        leader = metadata_world_leader(&world, 0);
        metadata_world_stop(&world, leader);
        (void)metadata_world_leader(&world, 0);
        pause_ms(300);
        metadata_world_start(&world, leader);
        pause_ms(300);
    }
    __atomic_store_n(&is_over, true, __ATOMIC_SEQ_CST);
    for (unsigned i = 0; i < MOUNTS; i++) {
        (void)pthread_join(churners[i].thread, NULL);
        n += churners[i].n;
    }
    check_replicas_are_equal(&world, 0);
    for (unsigned i = 0; i < MOUNTS; i++) {
        check_files(&churners[i]);
    }
    ck_assert_uint_gt(n, 0);
    ck_assert_int_eq(query(&world, 1, 0, "SELECT count(*) FROM dentry"), n);
    ck_assert_int_eq(query(&world, 1, 0, "SELECT count(*) FROM inode"), n + 1);
}
END_TEST

static void add(Suite *suite, const TTest *test)
{
    TCase *tcase = tcase_create(test->name);

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 110);
    tcase_add_test(tcase, test);
    suite_add_tcase(suite, tcase);
}

int main(void)
{
    Suite *suite = suite_create("metadata_faults");

    add(suite, no_read_is_stale_when_leaders_are_cut_off);
    add(suite, a_leader_that_is_cut_off_can_be_stopped);
    add(suite, each_op_is_done_once_while_leaders_come_and_go);
    return run_suite(suite);
}
