/* The nodes refuse an evicted session, although its owner does not cooperate.
 */
#include <errno.h>

#include <check.h>

#include "cli/admin/map_change.h"
#include "cli/admin/mount_list.h"
#include "cluster/calls/routes.h"
#include "common/clock.h"
#include "proto/services.pb-c.h"
#include "tests/lib/bare_session.h"
#include "tests/lib/node_world.h"
#include "tests/run_suite.h"

#include "client/bulk/light_client.h"

constexpr unsigned N_NODES = 3;

static struct node_world world;
static struct cluster_map *map;
static struct errmsg msg;

static void setup(void)
{
    node_world_init(&world, N_NODES, 2, "");
    map = node_world_get_map(&world);
}

static void teardown(void)
{
    cluster_map_unref(map);
    node_world_close(&world);
}

static struct bare_session session_at(uint32_t shard, uint64_t number)
{
    return (struct bare_session){
        .rpc = world.rpc, .map = map, .shard = shard, .number = number
    };
}

static int reserve(struct bare_session *session)
{
    Gabion__ReserveInodes body = GABION__RESERVE_INODES__INIT;
    Gabion__Op op = GABION__OP__INIT;
    uint64_t ino;

    body.count = 1;
    op.body_case = GABION__OP__BODY_RESERVE_INODES;
    op.reserve_inodes = &body;
    return bare_session_submit(session, &op, &ino, &msg);
}

static int beat(uint32_t shard, uint64_t session)
{
    return CALL_HEARTBEAT(TO_SHARD(world.rpc, map, shard, &msg), nullptr,
                          .session = session);
}

static void evict(uint64_t session)
{
    Gabion__AdministerRequest request = GABION__ADMINISTER_REQUEST__INIT;
    Gabion__EvictSessions body = GABION__EVICT_SESSIONS__INIT;
    int64_t deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;

    body.session = &session;
    body.n_session = 1;
    request.body_case = GABION__ADMINISTER_REQUEST__BODY_EVICT;
    request.evict = &body;
    ck_assert_msg(map_change_administer(world.rpc, map, &request, &msg) == 0,
                  "%s", msg.text);
    /* The new map reaches the shards a moment later. */
    while (beat(0, session) != -EACCES || beat(1, session) != -EACCES) {
        ck_assert_int_lt(clock_mono_ms(), deadline_ms);
    }
}

static bool is_listed(uint64_t session)
{
    Gabion__ListMountsReply *list;
    bool is_found = false;

    ck_assert_int_eq(mount_list_fetch(world.rpc, map,
                                      clock_mono_ms() + NODE_WORLD_PATIENCE_MS,
                                      &list, &msg),
                     0);
    for (size_t i = 0; i < list->n_mount; i++) {
        is_found = is_found || list->mount[i]->session == session;
    }
    gabion__list_mounts_reply__free_unpacked(list, nullptr);
    return is_found;
}

/* ESTALE would make a mount open a new session and replay its changes. */
START_TEST(an_evicted_session_is_refused_also_after_its_end_and_a_restart)
{
    struct bare_session victim = session_at(0, 0);
    struct bare_session other = session_at(0, 0);
    struct bare_session elsewhere;

    ck_assert_int_eq(bare_session_open(&victim, &msg), 0);
    ck_assert_int_eq(reserve(&victim), 0);
    ck_assert(is_listed(victim.number));
    evict(victim.number);
    ck_assert_int_eq(reserve(&victim), -EACCES);
    elsewhere = session_at(1, victim.number);
    ck_assert_int_eq(bare_session_open(&elsewhere, &msg), -EACCES);
    ck_assert_int_eq(bare_session_open(&other, &msg), 0);
    ck_assert_int_eq(reserve(&other), 0);

    bare_session_close(&victim);
    ck_assert(!is_listed(victim.number));
    for (uint32_t node = 1; node <= N_NODES; node++) {
        node_world_stop(&world, node);
        node_world_start(&world, node);
    }
    ck_assert_int_eq(beat(0, victim.number), -EACCES);
    ck_assert_int_eq(reserve(&victim), -EACCES);
}
END_TEST

/* A session whose heartbeats have no report keeps slots from moving. */
START_TEST(a_command_is_not_taken_for_a_mount_of_the_first_release)
{
    struct light_client light = { .rpc = world.rpc, .map = map, .msg = &msg };
    int64_t deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;
    struct op_queue queue = { 0 };
    bool has_heartbeat = false;

    ck_assert_int_eq(light_client_begin(&light, &queue), 0);
    while (!has_heartbeat) {
        Gabion__ListMountsReply *list;

        ck_assert_int_eq(
            mount_list_fetch(world.rpc, map, deadline_ms, &list, &msg), 0);
        for (size_t i = 0; i < list->n_mount; i++) {
            if (list->mount[i]->address[0] != '\0') {
                has_heartbeat = true;
                ck_assert_uint_ne(list->mount[i]->report->pid, 0);
            }
        }
        gabion__list_mounts_reply__free_unpacked(list, nullptr);
    }
    ck_assert_int_eq(light_client_end(&light, &queue, 0, "test"), 0);
    light_client_close(&light);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_mounts");
    TCase *tcase = tcase_create("meta_mounts");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 180);
    tcase_add_test(
        tcase, an_evicted_session_is_refused_also_after_its_end_and_a_restart);
    tcase_add_test(tcase,
                   a_command_is_not_taken_for_a_mount_of_the_first_release);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
