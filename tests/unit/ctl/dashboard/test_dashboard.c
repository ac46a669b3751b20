/* The dashboard's advice, events and history, for samples that the tests make
 * up. tests/mount/monitoring/dashboard.sh has real clusters. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "cluster/health/node_set.h"
#include "common/clock.h"
#include "ctl/dashboard/advice.h"
#include "ctl/dashboard/events.h"
#include "tests/run_suite.h"

constexpr unsigned N_DISKS = 4; /* per host */
constexpr unsigned N_NODES = 12;

constexpr int64_t START_S = 1800000000;
constexpr int64_t DAY_S = 86400;
constexpr uint64_t GIB = UINT64_C(1) << 30;

/* A sample and the memory that it points to. */
struct scene {
    struct sample sample;
    struct node_status statuses[N_NODES];
    struct node_sample nodes[N_NODES];
    struct shard_status shard;
};

static char path[64];
static struct cluster_map *map;
static struct history history;
static struct scene before;
static struct scene now;

static void make_healthy(struct scene *scene, int64_t time_s)
{
    *scene = (struct scene){
        .sample = { .time_s = time_s,
                    .mono_ms = time_s * 1000,
                    .status = { .map = map,
                                .nodes = scene->statuses,
                                .shards = &scene->shard,
                                .n_shards = 1,
                                .repair = { .margin = 2, .margin_max = 2 } },
                    .nodes = scene->nodes,
                    .n_up = N_NODES,
                    .total = 1000 * GIB,
                    .available = 500 * GIB },
        .shard = { .replicas = { { .node = 1, .up = true } },
                   .n_replicas = 1,
                   .n_up = 1,
                   .leader = &scene->shard.replicas[0] },
    };
    for (uint32_t i = 0; i < N_NODES; i++) {
        scene->statuses[i] = (struct node_status){
            .id = i + 1, .up = true, .total = GIB, .available = GIB / 2
        };
        scene->nodes[i].state = "up";
        map->nodes[i].incarnation = 1;
        rpc_address_host(map->nodes[i].address, scene->nodes[i].host);
    }
}

static void take_down(uint32_t id, const char *state)
{
    now.statuses[id - 1].up = false;
    now.nodes[id - 1].state = state;
    map->nodes[id - 1].is_dead = strcmp(state, "dead") == 0;
    now.sample.n_up--;
    now.sample.status.health = HEALTH_DEGRADED;
    now.sample.status.redundancy = HEALTH_DEGRADED;
}

static void set_up(void)
{
    struct errmsg msg = { "" };
    FILE *file;

    (void)snprintf(path, sizeof path, "/tmp/gabion-test-dashboard-XXXXXX");
    file = fdopen(mkstemp(path), "w");
    ck_assert_ptr_nonnull(file);
    (void)fputs("[cluster]\nid=0123456789abcdef\npolicy=ec:4+2\nshards=1\n"
                "dead_after=600\n",
                file);
    for (unsigned i = 0; i < N_NODES; i++) {
        (void)fprintf(file, "[node %u]\naddress=host%u:%u\nzone=%u\n", i + 1,
                      i / N_DISKS + 1, 7700 + i, i / N_DISKS + 1);
    }
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_msg(cluster_map_load(path, &map, &msg) == 0, "%s", msg.text);
    ck_assert_int_eq(history_init(&history), 0);
    make_healthy(&before, START_S);
    make_healthy(&now, START_S + 2);
}

static void tear_down(void)
{
    (void)unlink(path);
    history_close(&history);
    cluster_map_unref(map);
}

/* Check the number of elements in `array`, and that its JSON text has the
 * `parts` in this order. Releases the array. */
static void check_list(json_t *array, size_t n, const char *const *parts)
{
    size_t size = json_array_size(array);
    char *text = json_format(array);
    const char *rest = text;

    ck_assert_ptr_nonnull(text);
    ck_assert_msg(size == n, "not %zu elements: %s", n, text);
    for (; *parts != nullptr; parts++) {
        rest = strstr(rest, *parts);
        ck_assert_msg(rest != nullptr, "no '%s' in %s", *parts, text);
    }
    free(text);
}

#define CHECK_ADVICE(n, ...)                          \
    check_list(advice_list(&now.sample, &history), n, \
               (const char *const[]){ __VA_ARGS__, nullptr })
#define CHECK_EVENTS(n, ...)                   \
    check_list(json_incref(history.events), n, \
               (const char *const[]){ __VA_ARGS__, nullptr })

/* Sample the capacity every `step_s` for `days`, while it grows steadily. */
static void grow(int64_t days, int64_t step_s, uint64_t bytes_per_day)
{
    for (int64_t s = 0; s <= days * DAY_S; s += step_s) {
        now.sample.time_s = START_S + s;
        now.sample.available = 500 * GIB - bytes_per_day * (uint64_t)s / DAY_S;
        history_add_sample(&history, nullptr, &now.sample);
    }
}

static double cell(const json_t *rows, size_t i, size_t column)
{
    return json_number_value(json_array_get(json_array_get(rows, i), column));
}

/* ------------------------------------------------------------------- advice */

START_TEST(a_healthy_cluster_needs_nothing)
{
    CHECK_ADVICE(0, "[]");
}
END_TEST

START_TEST(nodes_that_are_down_are_grouped_by_host)
{
    for (uint32_t id = 5; id <= 8; id++) {
        take_down(id, "down");
    }
    take_down(10, "down");
    now.nodes[4].since_s = now.sample.time_s - 420;
    CHECK_ADVICE(2, "host host2 is down, with nodes 5, 6, 7 and 8",
                 "within 3 minutes", "gabion-storaged@{5,6,7,8}",
                 "node 10 on host3 is down", "within 10 minutes",
                 "systemctl start gabion-storaged@10\"",
                 "gabion disk replace 10");
}
END_TEST

START_TEST(too_few_nodes_stop_writes_and_rebuilding)
{
    map->strict_policy = true;
    for (uint32_t id = 5; id <= 12; id++) {
        take_down(id, "down");
    }
    now.sample.status.health = HEALTH_AT_RISK;
    CHECK_ADVICE(3, "critical", "host2", "Too few nodes remain", "host3",
                 "cannot be stored: too few nodes are up");
}
END_TEST

START_TEST(the_worst_problem_comes_first)
{
    take_down(2, "maintenance");
    map->nodes[1].maintenance_until_ms =
        (uint64_t)(clock_real_s() + 72000) * 1000;
    now.statuses[2].reply =
        &(Gabion__NodeStatsReply){ .n_recent_disk_errors = 4 };
    now.statuses[3].available = GIB / 20;
    now.sample.status.repair.n_lost = 1;
    CHECK_ADVICE(4, "critical", "1 object has lost", "gabion fsck", "warning",
                 "node 4 has less than 10 % free", "info",
                 "node 2 is down for maintenance", "1200 more minutes",
                 "4 damaged blocks have recently been found on node 3");
}
END_TEST

START_TEST(a_rebalance_is_no_problem_but_a_repair_is)
{
    now.sample.status.repair.n_objects = 30;
    CHECK_ADVICE(0, "[]");
    now.sample.status.repair.margin = 1;
    CHECK_ADVICE(1, "warning", "30 objects", "is rebuilding");
    now.sample.status.repair.n_endangered = 1;
    now.sample.status.repair.n_nodes_needed = 1;
    take_down(1, "dead");
    CHECK_ADVICE(2, "critical", "waits for the missing nodes",
                 "node 1 on host1 is down", "systemctl start");
}
END_TEST

START_TEST(fast_growth_is_reported_before_the_cluster_is_full)
{
    grow(2, 600, 10 * GIB);
    CHECK_ADVICE(0, "[]");
    json_array_clear(history.capacity);
    grow(2, 600, 110 * GIB);
    CHECK_ADVICE(1, "full within 3 days");
}
END_TEST

START_TEST(other_programs_files_matter_only_when_little_is_left)
{
    struct node_status *node = &now.statuses[0];

    node->total = 1000 * GIB;
    node->available = 30 * GIB;
    CHECK_ADVICE(0, "[]");
    node->used = 200 * GIB;
    CHECK_ADVICE(1, "node 1 has less than 20 % free");
    node->used = 0;
    node->available = GIB;
    CHECK_ADVICE(1, "node 1 has less than 10 % free");
}
END_TEST

START_TEST(writes_fail_once_the_spares_are_too_few)
{
    map->strict_policy = true;
    now.statuses[0].available = now.statuses[1].available = 4096;
    CHECK_ADVICE(1, "disk_full", "nodes 1 and 2 are full", "gabion disk add");
    for (size_t i = 0; i < 8; i++) {
        now.statuses[i].available = 0;
    }
    CHECK_ADVICE(2, "critical", "\"file data cannot be stored", "are full");
}
END_TEST

START_TEST(a_long_list_of_nodes_is_cut)
{
    struct node_set set = { 0 };

    for (uint32_t i = 0; i < NODE_SET_LISTED_MAX + 8; i++) {
        node_set_add(&set, UINT32_MAX - i);
    }
    ck_assert_ptr_nonnull(
        strstr(node_set_text(&set).text, ", 4294967288 and 8 more"));
}
END_TEST

/* ------------------------------------------------------------------- repair */

START_TEST(progress_is_estimated_until_a_batch_ends)
{
    struct cluster_status *status = &now.sample.status;
    struct repair_progress progress = { 0 };

    /* Each object has six blocks of 1000 bytes, and 100 objects lack one. */
    now.shard.replicas[0].n_objects = 200;
    now.statuses[0].block_bytes = UINT64_C(200) * 6000;
    status->repair.n_objects = 100;
    status->repair.margin = 1;
    repair_progress_update(&progress, status, 0);
    ck_assert_uint_eq(progress.left_s, 0);

    status->repair.bytes_per_s = 500;
    repair_progress_update(&progress, status, 50);
    ck_assert_double_eq_tol(progress.done, 0.25, 1e-6);
    ck_assert_uint_eq(progress.left_s, 151);
    repair_progress_update(&progress, status, 9999);
    ck_assert_double_lt(progress.done, 1);

    status->repair.n_objects = 40;
    status->repair.left_s = 7;
    repair_progress_update(&progress, status, 2);
    ck_assert_double_eq_tol(progress.done, 0.6, 1e-6);
    ck_assert_uint_eq(progress.left_s, 7);

    status->repair.n_objects = 0;
    repair_progress_update(&progress, status, 2);
    ck_assert_uint_eq(progress.n_objects_max, 0);
}
END_TEST

START_TEST(a_waiting_repair_shows_no_progress)
{
    struct cluster_status *status = &now.sample.status;
    struct repair_progress progress = { 0 };

    status->repair.n_absent = 1;
    status->repair.n_objects = 300;
    repair_progress_update(&progress, status, 0);
    status->repair.n_objects = 200; /* files were deleted */
    repair_progress_update(&progress, status, 2);
    ck_assert_double_eq(progress.done, 0);

    status->repair.n_absent = 0;
    status->repair.n_objects = 100;
    repair_progress_update(&progress, status, 2);
    ck_assert_double_eq_tol(progress.done, 0.5, 1e-6);
}
END_TEST

/* ------------------------------------------------------------------- events */

START_TEST(only_changes_are_events)
{
    events_record(&history, &before.sample, &now.sample);
    CHECK_EVENTS(0, "[]");
    take_down(5, "down");
    take_down(6, "down");
    now.statuses[0].instance++;
    now.nodes[1].n_damaged = 1;
    events_record(&history, &before.sample, &now.sample);
    CHECK_EVENTS(4, "nodes 5 and 6 went down", "node 1 restarted",
                 "node 2 found damaged blocks", "the cluster is degraded");
}
END_TEST

START_TEST(the_oldest_events_are_dropped)
{
    for (int64_t i = 0; i < HISTORY_EVENTS_MAX + 5; i++) {
        history_add_event(&history, i, SEVERITY_INFO, "x");
    }
    CHECK_EVENTS(HISTORY_EVENTS_MAX, "[{\"time\":5,");
}
END_TEST

/* ------------------------------------------------------------------ history */

START_TEST(activity_is_summed_over_the_nodes_that_kept_running)
{
    for (size_t i = 0; i < 3; i++) {
        now.statuses[i].put_bytes = 1000;
    }
    now.statuses[2].instance++;
    now.statuses[0].served[LATENCY_SYNC] = (struct served_calls){ 1, 9000000 };
    now.statuses[1].served[LATENCY_SYNC] = (struct served_calls){ 3, 1000000 };
    now.shard.replicas[0].applied = 14;
    history_add_sample(&history, &before.sample, &now.sample);
    check_list(json_incref(history.activity), 1,
               (const char *const[]){
                   "[1800000002,1000.0,0.0,7.0,null,null,2.5,null]", nullptr });
}
END_TEST

START_TEST(the_capacity_covers_a_month_evenly)
{
    const json_t *rows = history.capacity;
    double per_day;
    size_t n;

    ck_assert(!history_get_growth(&history, &per_day));
    grow(40, 1200, GIB);
    n = json_array_size(rows);
    ck_assert_uint_le(n, HISTORY_CAPACITY_MAX);
    ck_assert_double_eq_tol(cell(rows, n - 1, 0) - cell(rows, 0, 0),
                            (double)HISTORY_CAPACITY_S, (double)DAY_S);
    for (size_t i = 1; i < n; i++) {
        ck_assert_double_lt(cell(rows, i, 0) - cell(rows, i - 1, 0), 4 * 3600);
    }
    ck_assert(history_get_growth(&history, &per_day));
    ck_assert_double_eq_tol(per_day, (double)GIB, 1000);
}
END_TEST

START_TEST(rows_stay_in_order_when_the_clock_is_set_back)
{
    grow(1, 3600, GIB);
    now.sample.time_s = START_S + 1800;
    history_add_sample(&history, nullptr, &now.sample);
    ck_assert_uint_eq(json_array_size(history.capacity), 2);
    ck_assert_double_eq(cell(history.capacity, 1, 0), (double)START_S + 1800);
}
END_TEST

START_TEST(a_saved_history_is_loaded_again)
{
    struct errmsg msg = { "" };
    struct history loaded;
    uint64_t cluster;

    ck_assert_int_eq(history_init(&loaded), 0);
    ck_assert_int_eq(history_read(&loaded, path, &cluster, &msg), -EBADMSG);
    grow(1, 3600, GIB);
    history_add_event(&history, 1, SEVERITY_INFO, "\"not UTF-8: \xff");
    ck_assert_int_eq(history_save(&history, path, UINT64_MAX, &msg), 0);
    ck_assert_int_eq(history_read(&loaded, path, &cluster, &msg), 0);
    ck_assert_uint_eq(cluster, UINT64_MAX);
    ck_assert(json_equal(loaded.capacity, history.capacity));
    ck_assert(json_equal(loaded.events, history.events));
    history_close(&loaded);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("dashboard");
    TCase *tc = tcase_create("dashboard");

    tcase_set_timeout(tc, 120);
    tcase_add_checked_fixture(tc, set_up, tear_down);
    tcase_add_test(tc, a_healthy_cluster_needs_nothing);
    tcase_add_test(tc, nodes_that_are_down_are_grouped_by_host);
    tcase_add_test(tc, too_few_nodes_stop_writes_and_rebuilding);
    tcase_add_test(tc, the_worst_problem_comes_first);
    tcase_add_test(tc, a_rebalance_is_no_problem_but_a_repair_is);
    tcase_add_test(tc, fast_growth_is_reported_before_the_cluster_is_full);
    tcase_add_test(tc, other_programs_files_matter_only_when_little_is_left);
    tcase_add_test(tc, writes_fail_once_the_spares_are_too_few);
    tcase_add_test(tc, a_long_list_of_nodes_is_cut);
    tcase_add_test(tc, progress_is_estimated_until_a_batch_ends);
    tcase_add_test(tc, a_waiting_repair_shows_no_progress);
    tcase_add_test(tc, only_changes_are_events);
    tcase_add_test(tc, the_oldest_events_are_dropped);
    tcase_add_test(tc, activity_is_summed_over_the_nodes_that_kept_running);
    tcase_add_test(tc, the_capacity_covers_a_month_evenly);
    tcase_add_test(tc, rows_stay_in_order_when_the_clock_is_set_back);
    tcase_add_test(tc, a_saved_history_is_loaded_again);
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
