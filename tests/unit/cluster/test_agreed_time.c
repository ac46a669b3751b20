/* The vote of the hosts' clocks, and its measurement over RPC. */
#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>

#include <check.h>

#include "cluster/map/topology.h"
#include "cluster/time/agreed_time.h"
#include "cluster/time/clock_poll.h"
#include "cluster/time/clock_vote.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/rpc/rpc_server.h"
#include "proto/block.pb-c.h"
#include "proto/services.pb-c.h"
#include "tests/lib/host_dirs.h"
#include "tests/run_suite.h"

constexpr int64_t NS_PER_S = 1000000000;
constexpr int DAY = 86400;
constexpr unsigned NODES = 3;

/* In place of an offset: why a node has not replied. */
enum {
    DOWN = 1000001,
    DEAD,
    UNBORN
};

static const struct {
    const char *hosts; /* a letter for each node */
    int offsets_s[6];
    int rc;
    int agreed_s;
} votes[] = {
    { "a", { 7 }, 0, 7 },
    { "ab", { 9, 3 }, 0, 3 },
    { "ab", { 0, DAY }, -ERANGE, 0 },
    { "ab", { 0, DOWN }, -EHOSTUNREACH, 0 },
    { "ab", { 5, DEAD }, 0, 5 },
    { "ab", { 5, UNBORN }, 0, 5 },
    { "abc", { 1, DAY, 2 }, 0, 1 },
    { "abc", { 1, -DAY, 2 }, 0, 1 },
    { "abc", { 0, 50, 1 }, 0, 1 },
    { "abc", { DAY, 0, DAY }, 0, DAY },
    { "abc", { -DAY, 0, DAY }, -ERANGE, 0 },
    { "abc", { DOWN, 0, DAY }, -ERANGE, 0 },
    { "abc", { DOWN, DOWN, DAY }, -EHOSTUNREACH, 0 },
    { "abc", { DOWN, DOWN, DOWN }, -EHOSTUNREACH, 0 },
    { "abcd", { 0, DAY, 0, DAY }, -ERANGE, 0 },
    { "abaaca", { DAY, 4, DAY, DAY, 4, DAY }, 0, 4 },
    { "aabbcc", { DOWN, 4, 4, DOWN, DAY, DAY }, 0, 4 },
    { "aaa", { DAY, 4, 4 }, 0, 4 },
    { "aaa", { DAY, DOWN, DOWN }, -EHOSTUNREACH, 0 },
};

START_TEST(a_majority_of_hosts_decides)
{
    struct cluster_node *nodes = calloc(6, sizeof *nodes);
    struct cluster_map voters = { .nodes = nodes };
    struct clock_reading readings[6];
    struct clock_vote vote;
    char names[6][32];

    ck_assert_ptr_nonnull(nodes);
    for (size_t i = 0; votes[_i].hosts[i] != '\0'; i++) {
        int offset_s = votes[_i].offsets_s[i];

        (void)snprintf(names[i], sizeof names[i], "%c:%zu", votes[_i].hosts[i],
                       i + 1);
        nodes[voters.n_nodes++] =
            (struct cluster_node){ .address = names[i],
                                   .is_dead = offset_s == DEAD,
                                   .incarnation = offset_s != UNBORN };
        readings[i] =
            (struct clock_reading){ offset_s < DOWN, offset_s * NS_PER_S, 0 };
    }
    ck_assert_int_eq(clock_vote_count(&voters, readings, &vote), votes[_i].rc);
    if (votes[_i].rc == 0) {
        ck_assert_int_eq(vote.median.offset_ns, votes[_i].agreed_s * NS_PER_S);
    }
    free(nodes);
}
END_TEST

constexpr int64_t HOUR_MS = 3600000;
constexpr int64_t DAY_MS = 24 * HOUR_MS;
constexpr int64_t START_MS = 20000 * DAY_MS;

START_TEST(a_jump_counts_after_a_day_unless_it_is_taken_back)
{
    struct expiry_clock clock = { 0 };
    int64_t wrong_ms = _i == 0 ? 30 * DAY_MS : 0;

    expiry_clock_follow(&clock, START_MS);
    expiry_clock_follow(&clock, START_MS + 30 * DAY_MS);
    expiry_clock_run(&clock, DAY_MS - 1);
    expiry_clock_follow(&clock, START_MS + DAY_MS - 1 + wrong_ms);
    ck_assert_int_eq(clock.time_ms, START_MS + DAY_MS - 1);
    expiry_clock_run(&clock, 1);
    ck_assert_int_eq(clock.time_ms, START_MS + DAY_MS + wrong_ms);
    ck_assert_uint_eq(clock.n_jumps, 0);
}
END_TEST

/* The server runs for a third of the time, in 1 or 48 parts a day. */
START_TEST(each_shutdown_waits_on_its_own)
{
    const int64_t on_ms = 8 * HOUR_MS / (_i == 0 ? 1 : 48);
    struct expiry_clock clock = { 0 };
    int64_t now_ms = START_MS;

    for (; now_ms < START_MS + 60 * DAY_MS; now_ms += 3 * on_ms) {
        expiry_clock_follow(&clock, now_ms);
        ck_assert_int_le(now_ms - clock.time_ms, (_i == 0 ? 2 : 4) * DAY_MS);
        expiry_clock_run(&clock, on_ms);
    }
    expiry_clock_follow(&clock, now_ms + 30 * DAY_MS);
    expiry_clock_run(&clock, DAY_MS - 1);
    ck_assert_int_lt(clock.time_ms, now_ms + DAY_MS);
}
END_TEST

/* The server runs for 8 h a day. It boots with a fixed date, or with that of
 * its last boot. */
START_TEST(a_stale_date_at_each_boot_does_not_stop_expiry)
{
    struct expiry_clock clock = { .time_ms = START_MS };

    for (int64_t now_ms = START_MS + DAY_MS; now_ms < START_MS + 60 * DAY_MS;
         now_ms += DAY_MS) {
        int64_t stale_ms = _i == 0 ? START_MS : now_ms - DAY_MS;

        expiry_clock_follow(&clock, stale_ms);
        ck_assert_int_le(expiry_clock_read(clock.time_ms, stale_ms), stale_ms);
        expiry_clock_run(&clock, 30000);
        expiry_clock_follow(&clock, now_ms + 30000);
        ck_assert_int_le(now_ms - clock.time_ms, 4 * DAY_MS);
        expiry_clock_run(&clock, 8 * HOUR_MS);
    }
}
END_TEST

START_TEST(a_step_back_counts_after_an_hour)
{
    struct expiry_clock clock = { .time_ms = START_MS + 30 * DAY_MS };

    expiry_clock_follow(&clock, START_MS);
    expiry_clock_run(&clock, HOUR_MS - 1);
    expiry_clock_follow(&clock, START_MS + HOUR_MS - 1);
    ck_assert_int_gt(clock.time_ms, START_MS + 30 * DAY_MS);
    expiry_clock_run(&clock, 1);
    expiry_clock_follow(&clock, START_MS + HOUR_MS);
    expiry_clock_follow(&clock, START_MS + 30 * DAY_MS);
    ck_assert_int_eq(clock.time_ms, START_MS + HOUR_MS);
}
END_TEST

START_TEST(small_jumps_count_at_once_but_do_not_add_up)
{
    const int64_t step_ms = EXPIRY_CLOCK_TOLERANCE_MS;
    struct expiry_clock clock = { 0 };

    for (int64_t i = 0; i < 40; i++) {
        int64_t now_ms = START_MS + i * step_ms;

        expiry_clock_follow(&clock, now_ms);
        ck_assert_int_eq(expiry_clock_read(clock.time_ms, now_ms),
                         i < 2 ? now_ms : START_MS);
    }
}
END_TEST

static struct fake {
    struct rpc_server *server;
    atomic_int ahead_s;
    atomic_int agreed_ahead_s; /* 0: it has no agreed time */
    atomic_int expiry_ahead_s; /* 0: it has no expiry clock */
} fakes[NODES];

static struct cluster_map *map;
static struct rpc_client *client;
static struct agreed_time *agreed;

static void serve(struct rpc_request *rpc, void *context)
{
    Gabion__NodeStatsReply reply;
    struct fake *fake = context;

    gabion__node_stats_reply__init(&reply);
    reply.now_ns = clock_local_ns() + fake->ahead_s * NS_PER_S;
    if (fake->agreed_ahead_s != 0) {
        reply.agreed_ns = clock_local_ns() + fake->agreed_ahead_s * NS_PER_S;
    }
    if (fake->expiry_ahead_s != 0) {
        reply.expiry_ns = clock_local_ns() + fake->expiry_ahead_s * NS_PER_S;
    }
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

static struct cluster_map *get_map(void *context)
{
    return cluster_map_ref(context);
}

static void setup(void)
{
    make_hosts(NODES);
    map = make_map(7, NODES, "copies:1");
    ck_assert_int_eq(rpc_client_new(false, &client), 0);
    for (size_t i = 0; i < NODES; i++) {
        const struct rpc_binding method = { &rpc_block_node_stats, serve,
                                            &fakes[i] };
        struct errmsg msg = { "" };

        map->nodes[i].incarnation = 1;
        fakes[i].ahead_s = 0;
        fakes[i].agreed_ahead_s = 0;
        fakes[i].expiry_ahead_s = 0;
        ck_assert_int_eq(
            rpc_server_new(&(struct rpc_guard){ .listen = addresses[i] },
                           &method, 1, 1, &fakes[i].server, &msg),
            0);
        ck_assert_int_eq(rpc_server_start(fakes[i].server), 0);
    }
}

static void stop_node(size_t index)
{
    if (fakes[index].server != nullptr) {
        rpc_server_stop(fakes[index].server, 0);
    }
    rpc_server_free(fakes[index].server);
    fakes[index].server = nullptr;
}

static void teardown(void)
{
    agreed_time_free(agreed);
    rpc_client_free(client);
    for (size_t i = 0; i < NODES; i++) {
        stop_node(i);
    }
    cluster_map_unref(map);
    remove_hosts();
}

static void start(uint32_t node)
{
    const struct agreed_time_config config = { client, node, get_map, map };

    ck_assert_int_eq(agreed_time_new(&config, &agreed), 0);
    ck_assert_int_eq(agreed_time_start(agreed), 0);
}

static bool is_ahead(int64_t time_ns, int ahead_s)
{
    return llabs((time_ns - clock_local_ns()) / NS_PER_S - ahead_s) < 600;
}

static void await_result(int rc, int ahead_s)
{
    int64_t until_ms = clock_mono_ms() + 30000;
    int64_t now_ns = 0;

    while (agreed_time_get(agreed, &now_ns) != rc ||
           (rc == 0 && !is_ahead(now_ns, ahead_s))) {
        ck_assert_int_lt(clock_mono_ms(), until_ms);
        agreed_time_refresh(agreed);
        (void)poll(nullptr, 0, 20);
    }
}

/* As a client of nodes of an older release, and as node 1. */
START_TEST(the_time_follows_the_majority_and_ends_without_one)
{
    fakes[1].ahead_s = DAY;
    start((uint32_t)_i);
    await_result(0, 0);
    fakes[2].ahead_s = -DAY;
    await_result(-EAGAIN, 0);
    fakes[2].ahead_s = DAY;
    await_result(0, DAY);
    ck_assert(is_ahead(clock_real_ns(), DAY));
    ck_assert_int_lt(agreed_time_offset_ms(agreed), -80000000);
}
END_TEST

START_TEST(a_client_takes_the_result_of_any_node_and_not_its_clock)
{
    fakes[_i].ahead_s = 9 * DAY;
    fakes[_i].agreed_ahead_s = DAY;
    stop_node((_i + 1) % NODES);
    stop_node((_i + 2) % NODES);
    start(0);
    await_result(0, DAY);
}
END_TEST

/* As a client, and as a node that is new under a wrong date. */
START_TEST(the_expiry_clock_comes_from_the_other_nodes)
{
    for (size_t i = 0; i < NODES; i++) {
        fakes[i].ahead_s = fakes[i].agreed_ahead_s = 30 * DAY;
        fakes[i].expiry_ahead_s = DAY;
    }
    start((uint32_t)_i);
    await_result(0, 30 * DAY);
    ck_assert(is_ahead(agreed_time_get_expiry(agreed).due_ms * 1000000, DAY));
}
END_TEST

START_TEST(a_confirmation_ends_at_the_agreed_time)
{
    start(1);
    await_result(0, 0);
    fakes[1].ahead_s = fakes[2].ahead_s = DAY;
    await_result(0, DAY);
    ck_assert(is_ahead(agreed_time_get_expiry(agreed).due_ms * 1000000, 0));
    ck_assert_int_eq(agreed_time_confirm(agreed, INT64_MAX), 0);
    ck_assert(is_ahead(agreed_time_get_expiry(agreed).due_ms * 1000000, DAY));
}
END_TEST

START_TEST(a_stale_date_neither_ends_nor_shortens_a_period)
{
    struct expiry_time time;

    start(1);
    await_result(0, 0);
    fakes[1].ahead_s = fakes[2].ahead_s = -DAY;
    await_result(0, -DAY);
    time = agreed_time_get_expiry(agreed);
    ck_assert(is_ahead(time.due_ms * 1000000, -DAY));
    ck_assert(is_ahead(time.begin_ms * 1000000, 0));
}
END_TEST

START_TEST(a_node_alone_has_no_time)
{
    int64_t now_ns;

    stop_node(1);
    stop_node(2);
    start(1);
    agreed_time_refresh(agreed);
    ck_assert_int_eq(agreed_time_get(agreed, &now_ns), -EAGAIN);
}
END_TEST

/* Of 60 nodes, the nearest successors of node 1 have a wrong clock. */
static const struct {
    unsigned n_wrong;
    unsigned n_read;
    int ahead_s;
} samples[] = { { 0, 9, 0 }, { 8, 33, 0 }, { 20, 60, 0 }, { 59, 33, DAY } };

START_TEST(a_large_cluster_reads_more_clocks_until_the_vote_is_clear)
{
    struct cluster_node *nodes = calloc(60, sizeof *nodes);
    struct cluster_map large = { .version = 2,
                                 .feature_level = FEATURE_LEVEL_MAX,
                                 .nodes = nodes,
                                 .n_nodes = 60 };
    struct clock_poll clocks = { .rpc = client, .self = 1 };
    int64_t until_ms = clock_mono_ms() + 30000;
    struct topology_walk walk;
    int64_t boot_ns;

    ck_assert_ptr_nonnull(nodes);
    agreed = nullptr;
    fakes[1].ahead_s = DAY;
    for (uint32_t i = 0; i < large.n_nodes; i++) {
        nodes[i] = (struct cluster_node){ .id = i + 1,
                                          .incarnation = 1,
                                          .address = addresses[0] };
    }
    walk = topology_walk_from(&large, 1);
    for (unsigned i = 0; i < samples[_i].n_wrong; i++) {
        nodes[topology_walk_next(&walk) - nodes].address = addresses[1];
    }
    /* On a busy machine, some replies come too late. */
    while (clock_poll_run(&clocks, &large, &boot_ns) != 0 ||
           clocks.n_read != samples[_i].n_read) {
        ck_assert_int_lt(clock_mono_ms(), until_ms);
    }
    ck_assert(is_ahead(boot_ns + clock_boot_ns(), samples[_i].ahead_s));
    free(nodes);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("agreed_time");
    TCase *vote = tcase_create("vote");
    TCase *rpc = tcase_create("rpc");

    tcase_add_loop_test(vote, a_majority_of_hosts_decides, 0,
                        sizeof votes / sizeof *votes);
    tcase_add_loop_test(vote, a_jump_counts_after_a_day_unless_it_is_taken_back,
                        0, 2);
    tcase_add_loop_test(vote, each_shutdown_waits_on_its_own, 0, 2);
    tcase_add_loop_test(vote, a_stale_date_at_each_boot_does_not_stop_expiry, 0,
                        2);
    tcase_add_test(vote, a_step_back_counts_after_an_hour);
    tcase_add_test(vote, small_jumps_count_at_once_but_do_not_add_up);
    suite_add_tcase(suite, vote);
    tcase_set_timeout(rpc, 120);
    tcase_add_checked_fixture(rpc, setup, teardown);
    tcase_add_loop_test(rpc, the_time_follows_the_majority_and_ends_without_one,
                        0, 2);
    tcase_add_loop_test(
        rpc, a_client_takes_the_result_of_any_node_and_not_its_clock, 0, NODES);
    tcase_add_loop_test(rpc, the_expiry_clock_comes_from_the_other_nodes, 0, 2);
    tcase_add_test(rpc, a_confirmation_ends_at_the_agreed_time);
    tcase_add_test(rpc, a_stale_date_neither_ends_nor_shortens_a_period);
    tcase_add_test(rpc, a_node_alone_has_no_time);
    tcase_add_loop_test(
        rpc, a_large_cluster_reads_more_clocks_until_the_vote_is_clear, 0,
        sizeof samples / sizeof *samples);
    suite_add_tcase(suite, rpc);
    return run_suite(suite);
}
