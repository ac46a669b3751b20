/* The inventory deletes only what a majority of the replicas confirms, and
 * stops at an implausible number of orphans. The replicas are fakes. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "common/rpc/rpc_server.h"
#include "proto/services.pb-c.h"
#include "storaged/scrub/deletion_guard.h"
#include "storaged/scrub/inventory.h"
#include "storaged/scrub/inventory_progress.h"
#include "storaged/scrub/scrubber.h"
#include "tests/lib/block_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned REPLICAS = 3;
constexpr unsigned SIZE = 100;
constexpr unsigned ORPHAN_AFTER_S = 1;

/* How a fake replica replies about the object with serial 1. All of them call
 * other objects orphans. */
enum behavior {
    AGREES,
    DISAGREES,
    OTHER_LAYOUT,
    FAILS,
    OLD_RELEASE
};

static struct fake {
    struct rpc_server *server;
    struct rpc_binding methods[2];
    enum behavior behavior;
} fakes[REPLICAS];

static _Atomic enum object_state claimed; /* by the leader, for serial 1 */
static unsigned n_judged;                 /* atomic: JudgeObjects calls */
static unsigned n_reports; /* atomic: objects reported as damaged */
static struct cluster_map *map;
static struct rpc_client *rpc;
static struct block_store *store;
static struct inventory *inventory;
static uint32_t node; /* that runs the inventory */

static void reply_as(struct rpc_request *request, enum behavior behavior)
{
    const Gabion__JudgeObjectsRequest *message =
        (const Gabion__JudgeObjectsRequest *)rpc_request_message(request);
    Gabion__JudgeObjectsReply reply;
    uint32_t verdicts[CLASSIFY_OBJECTS_MAX];

    for (size_t i = 0; i < message->n_object; i++) {
        struct object_id id;

        object_id_decode(message->object[i]->id.data, &id);
        (void)__atomic_add_fetch(&n_reports, message->object[i]->damaged > 0,
                                 __ATOMIC_SEQ_CST);
        verdicts[i] = id.serial != 1          ? OBJECT_REFUSED
                      : behavior == DISAGREES ? OBJECT_MISPLACED
                                              : claimed;
    }
    gabion__judge_objects_reply__init(&reply);
    reply.error = behavior == FAILS ? EIO : 0;
    reply.n_verdict = message->n_object;
    reply.verdict = verdicts;
    reply.layout = map->layout + (behavior == OTHER_LAYOUT);
    rpc_reply(request, &reply.base, nullptr, 0, 0);
}

static void serve_judge(struct rpc_request *request, void *)
{
    (void)__atomic_add_fetch(&n_judged, 1, __ATOMIC_SEQ_CST);
    reply_as(request, AGREES);
}

static void serve_verdicts(struct rpc_request *request, void *context)
{
    const struct fake *fake = context;

    reply_as(request, fake->behavior);
}

static void start_fake(struct fake *fake, enum behavior behavior)
{
    struct errmsg msg = { "" };

    fake->behavior = behavior;
    fake->methods[0] =
        (struct rpc_binding){ &rpc_meta_judge_objects, serve_judge, fake };
    fake->methods[1] =
        (struct rpc_binding){ &rpc_meta_read_verdicts, serve_verdicts, fake };
    ck_assert_int_eq(
        rpc_server_new(&(struct rpc_guard){ .listen = "127.0.0.1:0" },
                       fake->methods, behavior == OLD_RELEASE ? 1 : 2, 1,
                       &fake->server, &msg),
        0);
    ck_assert_int_eq(rpc_server_start(fake->server), 0);
}

static void start_replicas(const enum behavior behaviors[REPLICAS])
{
    struct errmsg msg = { "" };
    char path[96];
    FILE *file;

    (void)snprintf(path, sizeof path, "%s/cluster.conf", fixture_dir);
    file = fopen(path, "w");
    ck_assert_ptr_nonnull(file);
    (void)fprintf(file,
                  "[cluster]\nid = 0123456789abcdef\npolicy = copies:2\n"
                  "shards = 1\nreplicas = %u\norphan_after = %u\n",
                  REPLICAS, ORPHAN_AFTER_S);
    for (unsigned i = 0; i < REPLICAS; i++) {
        start_fake(&fakes[i], behaviors[i]);
        (void)fprintf(file, "[node %u]\naddress = 127.0.0.1:%d\n", i + 1,
                      rpc_server_port(fakes[i].server));
    }
    (void)fclose(file);
    ck_assert_msg(cluster_map_load(path, &map, &msg) == 0, "%s", msg.text);
}

static struct cluster_map *newest_map(void *)
{
    return cluster_map_ref(map);
}

static const struct cluster_view view = { .map = newest_map };

static void start_inventory(void)
{
    const struct inventory_config config = {
        .store = store, .rpc = rpc, .node = node, .view = &view
    };

    ck_assert_int_eq(inventory_new(&config, &inventory), 0);
    ck_assert_int_eq(inventory_start(inventory), 0);
}

static void setup(void)
{
    fixture_setup();
    ck_assert_int_eq(rpc_client_new(false, &rpc), 0);
    store = fixture_open();
    inventory = nullptr;
    node = 1;
    n_judged = 0;
    n_reports = 0;
}

static void teardown(void)
{
    if (inventory != nullptr) {
        inventory_stop(inventory);
        inventory_free(inventory);
    }
    block_store_close(store);
    rpc_client_free(rpc);
    for (unsigned i = 0; i < REPLICAS; i++) {
        rpc_server_stop(fakes[i].server, 0);
        rpc_server_free(fakes[i].server);
    }
    cluster_map_unref(map);
    fixture_teardown();
}

#define WAIT_UNTIL(condition)                                       \
    for (int64_t end_ms = clock_mono_ms() + 60000; !(condition);) { \
        ck_assert_msg(clock_mono_ms() < end_ms, #condition);        \
        (void)usleep(10000);                                        \
    }

static uint64_t stored_blocks(void)
{
    struct block_store_stats stats;

    ck_assert_int_eq(block_store_stats(store, &stats), 0);
    return stats.n_blocks;
}

static uint64_t held_blocks(void)
{
    struct inventory_stats stats;

    inventory_get_stats(inventory, &stats);
    return stats.n_held_orphans;
}

static const struct {
    enum object_state verdict;
    enum behavior behaviors[REPLICAS];
    bool is_deleted;
} ballots[] = {
    { OBJECT_REFUSED, { AGREES, DISAGREES, DISAGREES }, false },
    { OBJECT_REFUSED, { AGREES, FAILS, FAILS }, false },
    { OBJECT_REFUSED, { AGREES, DISAGREES, OLD_RELEASE }, false },
    { OBJECT_REFUSED, { AGREES, FAILS, AGREES }, true },
    { OBJECT_REFUSED, { AGREES, OLD_RELEASE, OLD_RELEASE }, false },
    { OBJECT_HEALTHY, { AGREES, DISAGREES, DISAGREES }, false },
    { OBJECT_HEALTHY, { AGREES, OTHER_LAYOUT, OTHER_LAYOUT }, false },
    { OBJECT_HEALTHY, { DISAGREES, AGREES, AGREES }, true },
};

/* Also ends the inventory's pause, which is long after a disputed verdict. */
static unsigned count_queries(void)
{
    inventory_request_pass(inventory);
    return __atomic_load_n(&n_judged, __ATOMIC_SEQ_CST);
}

START_TEST(a_block_is_deleted_only_with_a_majority)
{
    struct block_key key = fixture_key(1, 0, 0);

    claimed = ballots[_i].verdict;
    start_replicas(ballots[_i].behaviors);
    key.index = placement_nodes(map->placement, &key.object)[0] == 1;
    ck_assert_int_eq(fixture_put(store, &key, 0, SIZE), 0);
    start_inventory();
    /* The first pass counts. A third one asks only about a kept block. */
    WAIT_UNTIL(fixture_check(store, &key, 0, SIZE) != 0 ||
               count_queries() >= 3);
    ck_assert_int_eq(fixture_check(store, &key, 0, SIZE) != 0,
                     ballots[_i].is_deleted);
}
END_TEST

static const enum behavior unanimous[REPLICAS] = { AGREES, AGREES, AGREES };

START_TEST(the_alarm_keeps_orphans_until_the_administrator_allows)
{
    const unsigned n_blocks = DELETION_ALLOWANCE + 100;

    start_replicas(unanimous);
    for (unsigned i = 0; i < n_blocks; i++) {
        struct block_key key = fixture_key(2 + i, 0, 0);

        ck_assert_int_eq(fixture_put(store, &key, 0, SIZE), 0);
    }
    start_inventory();
    WAIT_UNTIL(held_blocks() > 0 || stored_blocks() == 0);
    ck_assert_uint_eq(held_blocks(), n_blocks);
    ck_assert_uint_eq(stored_blocks(), n_blocks);
    inventory_allow_deletion(inventory);
    WAIT_UNTIL(stored_blocks() == 0);
    ck_assert_uint_eq(held_blocks(), 0);
}
END_TEST

/* ----------------------------------------------------------------- restarts */

static void restart_inventory(void)
{
    inventory_stop(inventory);
    inventory_free(inventory);
    block_store_close(store);
    store = fixture_open();
    start_inventory();
}

/* Store an orphan, and wait until a pass has come as far and deleted it. */
static void await_pass(uint64_t serial)
{
    struct block_key key = fixture_key(serial, 0, 0);

    ck_assert_int_eq(fixture_put(store, &key, 0, SIZE), 0);
    WAIT_UNTIL(fixture_check(store, &key, 0, SIZE) != 0);
}

/* The held blocks alone would be few enough to delete. */
START_TEST(the_alarm_outlasts_a_restart)
{
    struct deletion_guard before = { .n_held = 1,
                                     .n_deleted = DELETION_ALLOWANCE };
    struct block_key key = fixture_key(2, 0, 0);

    start_replicas(unanimous);
    ck_assert_int_eq(fixture_put(store, &key, 0, SIZE), 0);
    ck_assert_int_eq(deletion_guard_save(&before, store), 0);
    start_inventory();
    WAIT_UNTIL(held_blocks() == 0 || count_queries() >= 3);
    ck_assert_uint_eq(held_blocks(), 1);
    ck_assert_uint_eq(stored_blocks(), 1);
    restart_inventory();
    inventory_allow_deletion(inventory);
    WAIT_UNTIL(stored_blocks() == 0);
    restart_inventory();
    ck_assert_uint_eq(held_blocks(), 0);
}
END_TEST

START_TEST(a_restart_does_not_repeat_the_inventory)
{
    struct block_key key = fixture_key(1, 0, 0);

    claimed = OBJECT_HEALTHY;
    start_replicas(unanimous);
    node = placement_nodes(map->placement, &key.object)[0];
    ck_assert_int_eq(fixture_put(store, &key, 0, SIZE), 0);
    start_inventory();
    await_pass(2);
    claimed = OBJECT_REFUSED;
    restart_inventory();
    await_pass(3);
    ck_assert_int_eq(fixture_check(store, &key, 0, SIZE), 0);
    inventory_request_pass(inventory);
    WAIT_UNTIL(stored_blocks() == 0);
}
END_TEST

enum event {
    EVENT_NONE,
    EVENT_LATE_MAP, /* long after the start; like the first, it changes nothing
                     */
    EVENT_MISSED_MAP,
    EVENT_LAYOUT,
    EVENT_DEATH,
    EVENT_ABSENCE,
    EVENT_PERIOD,
    N_EVENTS
};

START_TEST(the_inventory_starts_over_only_when_it_must)
{
    struct block_key key = fixture_key(1, 0, 0);
    struct inventory_progress progress;
    uint64_t now_s = 1000000000;

    start_replicas(unanimous);
    ck_assert_int_eq(fixture_put(store, &key, 0, SIZE), 0);
    ck_assert_int_eq(inventory_progress_load(&progress, store, now_s), 0);
    inventory_progress_follow(&progress, map, 1, now_s);
    progress.final_to = 77;
    ck_assert_int_eq(inventory_progress_save(&progress, store, true, now_s), 0);
    now_s += _i == EVENT_ABSENCE ? INVENTORY_ABSENCE_S + 1 : 10;
    ck_assert_int_eq(inventory_progress_load(&progress, store, now_s), 0);
    now_s += _i == EVENT_MISSED_MAP ? 1
             : _i == EVENT_PERIOD   ? INVENTORY_PERIOD_S
                                    : 1000;
    map->version += _i == EVENT_LATE_MAP || _i == EVENT_MISSED_MAP;
    map->layout += _i == EVENT_LAYOUT;
    map->nodes[0].is_dead = _i == EVENT_DEATH;
    inventory_progress_follow(&progress, map, 1, now_s);
    map->nodes[0].is_dead = false;
    inventory_progress_follow(&progress, map, 1, now_s);
    ck_assert_uint_eq(progress.final_to, _i <= EVENT_LATE_MAP ? 77 : 0);
}
END_TEST

START_TEST(places_that_are_used_again_are_checked_again)
{
    struct inventory_progress progress;

    start_replicas(unanimous);
    ck_assert_int_eq(inventory_progress_load(&progress, store, 1), 0);
    progress.final_to = block_store_next_place(store) + 100;
    ck_assert_int_eq(inventory_progress_save(&progress, store, true, 1), 0);
    ck_assert_int_eq(inventory_progress_load(&progress, store, 2), 0);
    ck_assert_uint_eq(progress.saved_to, block_store_next_place(store) - 1);
}
END_TEST

/* ----------------------------------------------------------- damaged blocks */

static void wake_inventory(void *)
{
    inventory_wake(inventory);
}

/* Run a scrub pass. Returns the number of damaged blocks that it reports. */
static uint64_t scrub(void)
{
    const struct scrubber_config config = { store, &view, wake_inventory,
                                            nullptr, nullptr };
    struct scrubber *scrubber;
    struct scrub_state state;

    ck_assert_int_eq(scrubber_new(&config, &scrubber), 0);
    scrubber_request_pass(scrubber);
    ck_assert_int_eq(scrubber_start(scrubber), 0);
    WAIT_UNTIL((scrubber_get_state(scrubber, &state), !state.is_running));
    scrubber_stop(scrubber);
    scrubber_free(scrubber);
    return state.n_found;
}

/* Store a block of the object with serial 1 and damage it. Orphans and surplus
 * copies stay, because no block gets old enough. */
static void start_with_damaged_block(bool is_assigned)
{
    struct block_key key = fixture_key(1, 0, 0);
    char path[128];
    int fd;

    start_replicas(unanimous);
    map->orphan_after_s = 0;
    node = placement_nodes(map->placement, &key.object)[is_assigned ? 0 : 1];
    ck_assert_int_eq(fixture_put(store, &key, 0, SIZE), 0);
    ck_assert(fixture_segment(0, path));
    fd = open(path, O_WRONLY);
    ck_assert_int_eq(pwrite(fd, "damage", 6, record_header_size(SIZE)), 6);
    (void)close(fd);
    start_inventory();
    ck_assert_uint_eq(scrub(), 1);
}

/* The last case is a surplus copy. */
static const enum object_state unneeded[] = { OBJECT_UNKNOWN, OBJECT_GARBAGE,
                                              OBJECT_REFUSED, OBJECT_HEALTHY };

START_TEST(scrub_stops_reporting_a_damaged_block_that_no_file_needs)
{
    claimed = unneeded[_i];
    start_with_damaged_block(claimed != OBJECT_HEALTHY);
    WAIT_UNTIL(scrub() == 0);
    ck_assert_uint_eq(stored_blocks(), 1);
    ck_assert_uint_eq(__atomic_load_n(&n_reports, __ATOMIC_SEQ_CST), 0);
}
END_TEST

START_TEST(damage_is_reported_again_when_the_object_is_committed)
{
    claimed = OBJECT_UNKNOWN;
    start_with_damaged_block(true);
    WAIT_UNTIL(scrub() == 0);
    claimed = OBJECT_HEALTHY;
    inventory_wake(inventory);
    WAIT_UNTIL(__atomic_load_n(&n_reports, __ATOMIC_SEQ_CST) > 0);
    ck_assert_uint_eq(scrub(), 1);
}
END_TEST

/* ------------------------------------------------------- the guard by itself
 */

constexpr unsigned NODE_BLOCKS = 100000;
constexpr int64_t WINDOW_MS =
    (int64_t)DELETION_WINDOW_FACTOR * ORPHAN_AFTER_S * 1000;

static bool never(void *)
{
    return false;
}

/* Run a pass over `n` blocks with that verdict. Returns how many may go. */
static unsigned run_pass(struct deletion_guard *guard,
                         unsigned n,
                         enum object_state verdict,
                         int64_t now_ms)
{
    const struct object_query object_query = { .rpc = rpc,
                                               .map = map,
                                               .should_abort = never };
    unsigned n_admitted = 0;

    map->shards[0].n_replicas = 1;
    deletion_guard_begin_pass(guard);
    for (unsigned i = 0; i < n; i++) {
        struct block_info block = { .key = fixture_key(2 + i, 0, 0) };
        struct queried_object object = { .id = block.key.object,
                                         .verdict = verdict };

        if (deletion_guard_filter(guard, &object_query, &block, 1, &object,
                                  1) != 0) {
            ck_abort();
        }
        n_admitted += object.verdict != 0;
    }
    deletion_guard_end_pass(guard, NODE_BLOCKS, ORPHAN_AFTER_S, now_ms);
    return n_admitted;
}

START_TEST(a_plausible_share_is_deleted_by_the_next_pass)
{
    struct deletion_guard guard = { .node = 1 };

    start_replicas(unanimous);
    ck_assert_uint_eq(run_pass(&guard, 4024, OBJECT_REFUSED, 1), 0);
    ck_assert_uint_eq(guard.n_held, 0);
    ck_assert_uint_eq(run_pass(&guard, 4024, OBJECT_REFUSED, 2), 4024);

    /* The share adds up within a window, and starts again in the next one. */
    if (_i == 1) {
        (void)run_pass(&guard, 0, OBJECT_REFUSED, WINDOW_MS);
    }
    (void)run_pass(&guard, 1000, OBJECT_REFUSED, WINDOW_MS);
    ck_assert_uint_eq(run_pass(&guard, 1000, OBJECT_REFUSED, WINDOW_MS + 1),
                      _i == 1 ? 1000 : 0);
    ck_assert_uint_eq(guard.n_held, _i == 1 ? 0 : 1000);
}
END_TEST

START_TEST(the_alarm_does_not_expire)
{
    struct deletion_guard guard = { .node = 1 };

    start_replicas(unanimous);
    deletion_guard_allow(&guard); /* has no effect ahead of an alarm */
    for (int64_t i = 0; i < 4; i++) {
        ck_assert_uint_eq(
            run_pass(&guard, 6000, OBJECT_REFUSED, i * 365 * WINDOW_MS), 0);
        ck_assert_uint_eq(guard.n_held, 6000);
    }
}
END_TEST

START_TEST(few_orphans_are_deleted_while_a_shard_is_down)
{
    struct deletion_guard guard = { .node = 1 };

    guard.n_counted = _i == 0 ? DELETION_ALLOWANCE : DELETION_ALLOWANCE + 1;
    guard.is_incomplete = true;
    deletion_guard_end_pass(&guard, NODE_BLOCKS, ORPHAN_AFTER_S, 1);
    start_replicas(unanimous);
    ck_assert_uint_eq(run_pass(&guard, 2000, OBJECT_REFUSED, 2),
                      _i == 0 ? DELETION_ALLOWANCE : 0);
}
END_TEST

START_TEST(the_alarm_ends_when_the_shards_know_the_objects_again)
{
    struct deletion_guard guard = { .node = 1 };

    start_replicas(unanimous);
    (void)run_pass(&guard, 6000, OBJECT_REFUSED, 1);
    (void)run_pass(&guard, 6000, 0, 2); /* the shards do not reply */
    ck_assert_uint_eq(guard.n_held, 6000);
    (void)run_pass(&guard, 6000, OBJECT_MISPLACED, 3);
    ck_assert_uint_eq(guard.n_held, 0);
}
END_TEST

/* As after a drain: the node is the assigned one for none of its blocks. */
START_TEST(surplus_copies_do_not_raise_the_alarm)
{
    struct deletion_guard guard = { .node = REPLICAS + 1 };

    start_replicas(unanimous);
    map->layout = 0;
    ck_assert_uint_eq(run_pass(&guard, 7000, OBJECT_HEALTHY, 1), 7000);
    ck_assert_uint_eq(guard.n_held, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("deletion_guard");
    TCase *tcase = tcase_create("deletion_guard");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 150);
    tcase_add_loop_test(tcase, a_block_is_deleted_only_with_a_majority, 0,
                        sizeof ballots / sizeof *ballots);
    tcase_add_test(tcase,
                   the_alarm_keeps_orphans_until_the_administrator_allows);
    tcase_add_loop_test(tcase, a_plausible_share_is_deleted_by_the_next_pass, 0,
                        2);
    tcase_add_loop_test(
        tcase, scrub_stops_reporting_a_damaged_block_that_no_file_needs, 0,
        sizeof unneeded / sizeof *unneeded);
    tcase_add_test(tcase,
                   damage_is_reported_again_when_the_object_is_committed);
    tcase_add_test(tcase, the_alarm_does_not_expire);
    tcase_add_test(tcase, the_alarm_outlasts_a_restart);
    tcase_add_loop_test(tcase, few_orphans_are_deleted_while_a_shard_is_down, 0,
                        2);
    tcase_add_test(tcase,
                   the_alarm_ends_when_the_shards_know_the_objects_again);
    tcase_add_test(tcase, surplus_copies_do_not_raise_the_alarm);
    tcase_add_test(tcase, a_restart_does_not_repeat_the_inventory);
    tcase_add_loop_test(tcase, the_inventory_starts_over_only_when_it_must, 0,
                        N_EVENTS);
    tcase_add_test(tcase, places_that_are_used_again_are_checked_again);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
