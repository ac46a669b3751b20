/* Leaders leave nodes whose disk is full, and come back. The disks are fakes:
 * the test says how much is free below a node's directory. */
#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "proto/services.pb-c.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/replicas/leader_balance.h"
#include "tests/lib/metadata_mounts.h"
#include "tests/run_suite.h"

#define PATIENCE_MS 30000
#define MUCH        ((uint64_t)1 << 40)
#define LITTLE      (LEADER_BALANCE_SPACE_MIN - 4096)

static struct metadata_world world;
static uint64_t n_free[WORLD_NODES_MAX + 1]; /* bytes, by node; atomic */

/* ------------------------------------------------------------- faked disks */

int __real_fstatvfs64(int fd, struct statvfs *ret_fs);
int __wrap_fstatvfs64(int fd, struct statvfs *ret_fs);

/* The node below whose directory the file is; 0: none. */
static uint32_t node_of(int fd)
{
    char link[64];
    char path[256];
    const char *found;
    ssize_t n;

    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    n = readlink(link, path, sizeof path - 1);
    path[n < 0 ? 0 : n] = '\0';
    found = strstr(path, "/node");
    return found == NULL ? 0
                         : (uint32_t)strtoul(found + strlen("/node"), NULL, 10);
}

int __wrap_fstatvfs64(int fd, struct statvfs *ret_fs)
{
    int rc = __real_fstatvfs64(fd, ret_fs);
    uint32_t node = node_of(fd);

    if (rc == 0 && node > 0 && node <= WORLD_NODES_MAX) {
        ret_fs->f_frsize = 1;
        ret_fs->f_blocks = MUCH;
        ret_fs->f_bavail = __atomic_load_n(&n_free[node], __ATOMIC_SEQ_CST);
    }
    return rc;
}

static void set_free(uint32_t node, uint64_t bytes)
{
    __atomic_store_n(&n_free[node], bytes, __ATOMIC_SEQ_CST);
}

static void set_all_free(uint64_t bytes)
{
    for (uint32_t i = 1; i <= WORLD_NODES_MAX; i++) {
        set_free(i, bytes);
    }
}

/* ------------------------------------------------------------------- helpers
 */

static void setup(void)
{
    set_all_free(MUCH);
}

static void teardown(void)
{
    metadata_world_close(&world);
}

static void wait_for_leader(uint32_t shard, uint32_t node)
{
    int64_t end_ms = clock_mono_ms() + PATIENCE_MS;

    while (metadata_world_leader(&world, shard) != node) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        pause_ms(5);
    }
}

/* Nodes, one shard, and node 1 leads it, as the map prefers. */
static struct mount start_led_by_first(unsigned n_nodes)
{
    start_world(&world, n_nodes, 1);
    wait_for_leader(0, 1);
    return mount_open(&world);
}

static int create(struct mount *mount)
{
    static unsigned n;
    char name[32];

    (void)snprintf(name, sizeof name, "f%u", n++);
    return mount_create(mount, name);
}

/* Until it is answered with `rc`; meanwhile with `other`. */
static void wait_for_answer(struct mount *mount, int rc, int other)
{
    int64_t end_ms = clock_mono_ms() + PATIENCE_MS;

    for (;;) {
        int answer = create(mount);

        if (answer == rc) {
            return;
        }
        ck_assert_int_eq(answer, other);
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        pause_ms(5);
    }
}

/* --------------------------------------------------------------------- tests
 */

START_TEST(a_full_leader_hands_over_and_no_call_fails)
{
    struct mount mount = start_led_by_first(3);
    int64_t end_ms;

    set_free(1, 0);
    pause_ms(300); /* what it believed to be free is old */
    ck_assert_int_eq(create(&mount), 0);
    end_ms = clock_mono_ms() + 3 * LEADER_BALANCE_PERIOD_MS;
    while (clock_mono_ms() < end_ms) { /* it does not get the lead back */
        ck_assert_uint_ne(metadata_world_leader(&world, 0), 1);
        pause_ms(5);
    }
    ck_assert_int_eq(create(&mount), 0);
}
END_TEST

START_TEST(a_node_with_room_again_gets_its_lead_back)
{
    struct mount mount = start_led_by_first(3);

    set_free(1, 0);
    while (metadata_world_leader(&world, 0) == 1) {
        ck_assert_int_eq(create(&mount), 0);
    }
    set_free(1, LEADER_BALANCE_SPACE_RETURN);
    wait_for_leader(0, 1);
    ck_assert_int_eq(create(&mount), 0);
}
END_TEST

/* So many further queries find a replica lagging. */
static _Atomic int n_lagging;

bool __wrap_shard_is_lagging(struct shard *shard);
bool __wrap_shard_is_lagging(struct shard *shard)
{
    (void)shard;
    return atomic_fetch_sub(&n_lagging, 1) > 0;
}

START_TEST(the_lead_returns_only_once_the_log_is_applied)
{
    struct mount mount = start_led_by_first(3);
    unsigned n_elections = 0;

    do {
        ck_assert_uint_lt(n_elections++, 3);
        set_free(1, 0);
        while (metadata_world_leader(&world, 0) == 1) {
            ck_assert_int_eq(create(&mount), 0);
        }
        atomic_store(&n_lagging, 4);
        set_free(1, MUCH);
        wait_for_leader(0, 1);
    } while (atomic_load(&n_lagging) > 0); /* elected, on a busy machine */
}
END_TEST

/* Fill node 1, which leads, and tell who leads then. */
static uint32_t next_leader(struct mount *mount, uint32_t with_little_room)
{
    uint32_t leader;

    wait_for_leader(0, 1);
    set_free(with_little_room, LITTLE);
    set_free(1, 0);
    while ((leader = metadata_world_leader(&world, 0)) == 1) {
        ck_assert_int_eq(create(mount), 0);
    }
    set_all_free(MUCH);
    return leader;
}

START_TEST(the_lead_does_not_go_to_a_node_with_little_room)
{
    struct mount mount = start_led_by_first(5);

    for (uint32_t i = 2; i <= 5; i++) {
        unsigned n_elections = 0;

        while (next_leader(&mount, i) == i) { /* elected, on a busy machine */
            ck_assert_uint_lt(n_elections++, 3);
        }
    }
}
END_TEST

START_TEST(when_all_are_full_that_is_said_soon_until_one_has_room)
{
    struct mount mount = start_led_by_first(3);
    int64_t begin_ms;

    set_all_free(0);
    pause_ms(300); /* what it believed to be free is old */
    begin_ms = clock_mono_ms();
    ck_assert_int_eq(create(&mount), -ENOSPC);
    ck_assert_int_lt(clock_mono_ms() - begin_ms, LEADER_BALANCE_RESIGN_MS);
    ck_assert_int_eq(create(&mount), -ENOSPC);
    set_all_free(MUCH);
    wait_for_answer(&mount, 0, -ENOSPC);
    ck_assert_uint_eq(metadata_world_leader(&world, 0), 1);
}
END_TEST

/* Two disks of three are full, one of them the leader's, whoever that is. The
 * third one must not lead: the others would fill up by what it commits, and
 * then nothing could be committed any more. */
START_TEST(a_minority_with_room_does_not_take_the_lead)
{
    struct mount mount = start_led_by_first(3);
    unsigned n_elections = 0;
    uint32_t leader;
    int rc;

    do {
        ck_assert_uint_lt(n_elections++, 5);
        leader = metadata_world_leader(&world, 0);
        set_all_free(0);
        set_free(leader % 3 + 1, MUCH);
        pause_ms(300); /* what it believed to be free is old */
        rc = create(&mount);
    } while (rc == 0); /* elected meanwhile */
    ck_assert_int_eq(rc, -ENOSPC);
    set_free((leader + 1) % 3 + 1, MUCH);
    wait_for_answer(&mount, 0, -ENOSPC);
}
END_TEST

/* One follower is full, and then the other fills up or stops. */
START_TEST(a_leader_with_room_does_not_fill_its_majority)
{
    struct mount mount = start_led_by_first(3);

    set_free(2, 0);
    for (unsigned i = 0; i < 15; i++) {
        ck_assert_int_eq(create(&mount), 0);
        pause_ms(100);
    }
    if (_i == 0) {
        set_free(3, 0);
    } else {
        metadata_world_stop(&world, 3);
    }
    wait_for_answer(&mount, -ENOSPC, 0);
    set_free(2, MUCH);
    wait_for_answer(&mount, 0, -ENOSPC);
}
END_TEST

/* The error of a create that only this node is asked for. */
static int try_create(struct mount *mount, uint32_t node)
{
    Gabion__SubmitRequest request = GABION__SUBMIT_REQUEST__INIT;
    ProtobufCMessage *message;
    struct op_box box;
    Gabion__Op *op = &box.op;
    int error;

    op_create(&box, mount->session, mount->sequence + 1, "t", mount->next_ino);
    request.cluster = WORLD_CLUSTER;
    request.op = &op;
    request.n_op = 1;
    world.call_ms = PATIENCE_MS; /* this call is not retried */
    ck_assert_int_eq(metadata_world_call(&world, node, &rpc_meta_submit,
                                         &request.base, &message),
                     0);
    world.call_ms = 0;
    error = ((const Gabion__SubmitReply *)message)->error;
    protobuf_c_message_free_unpacked(message, NULL);
    return error;
}

START_TEST(nobody_is_refused_while_a_node_that_may_have_room_is_awaited)
{
    struct mount mount = start_led_by_first(3);
    uint32_t leader = metadata_world_leader(&world, 0);
    uint32_t other = leader % 3 + 1;

    metadata_world_stop(&world, other);
    set_free(leader, 0);
    pause_ms(300); /* what it believed to be free is old */
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_int_eq(try_create(&mount, leader), EREMCHG);
        pause_ms(300); /* more than a step of the keeper */
    }
    metadata_world_start(&world, other);
    wait_for_answer(&mount, 0, -ENOSPC);
}
END_TEST

START_TEST(a_full_follower_does_not_decide_while_another_restarts)
{
    struct mount mount = start_led_by_first(3);
    int64_t end_ms;

    set_free(2, 0);
    metadata_world_stop(&world, 3);
    end_ms = clock_mono_ms() + PATIENCE_MS;
    while (try_create(&mount, 1) != EREMCHG) { /* until the next query */
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        mount.sequence++;
        pause_ms(100);
    }
    for (unsigned i = 0; i < 3; i++) {
        pause_ms(300); /* more than a poll of the followers */
        ck_assert_int_eq(try_create(&mount, 1), EREMCHG);
    }
}
END_TEST

START_TEST(a_lone_replica_without_room_says_so)
{
    struct mount mount = start_led_by_first(1);

    set_free(1, 0);
    wait_for_answer(&mount, -ENOSPC, 0);
    set_free(1, MUCH);
    ck_assert_int_eq(create(&mount), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("leader_balance");
    TCase *tcase = tcase_create("leader_balance");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 90);
    tcase_add_test(tcase, a_full_leader_hands_over_and_no_call_fails);
    tcase_add_test(tcase, a_node_with_room_again_gets_its_lead_back);
    tcase_add_test(tcase, the_lead_returns_only_once_the_log_is_applied);
    tcase_add_test(tcase, the_lead_does_not_go_to_a_node_with_little_room);
    tcase_add_test(tcase,
                   when_all_are_full_that_is_said_soon_until_one_has_room);
    tcase_add_test(tcase, a_minority_with_room_does_not_take_the_lead);
    tcase_add_test(
        tcase, nobody_is_refused_while_a_node_that_may_have_room_is_awaited);
    tcase_add_loop_test(tcase, a_leader_with_room_does_not_fill_its_majority, 0,
                        2);
    tcase_add_test(tcase,
                   a_full_follower_does_not_decide_while_another_restarts);
    tcase_add_test(tcase, a_lone_replica_without_room_says_so);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
