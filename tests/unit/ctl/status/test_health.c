/* What a cluster survives, given its keys, codings, voters, hosts and damage.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "cluster/health/host_tolerance.h"
#include "cluster/snapshot/mirror_hold.h"
#include "common/feature.h"
#include "common/object/policy.h"
#include "ctl/status/repair_wait.h"
#include "tests/lib/status_fixture.h"
#include "tests/run_suite.h"

constexpr int64_t HOUR_MS = 3600000;

static struct fake *const leader = &fakes[1];

static void check_status(enum status_health health,
                         int n_losable,
                         const char *expected)
{
    struct cluster_status status;
    char *text = nullptr;
    size_t size = 0;
    FILE *file = open_memstream(&text, &size);

    collect(&status);
    status_print(&status, false, file);
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_msg(strstr(text, expected) != nullptr, "%s", text);
    ck_assert_int_eq(status.health, health);
    ck_assert_int_eq(status.n_losable, n_losable);
    free(text);
    status_clear(&status);
}

static enum repair_wait_result await_repair(void)
{
    const struct repair_wait_options options = { .needs_redundancy = true };
    struct errmsg msg;

    return repair_wait(rpc, map, &options, nullptr, stderr, &msg);
}

/* Node 5 has no replica. A node that merely lags behind stays up. */
START_TEST(a_node_below_the_floor_counts_as_down)
{
    map->version = 3;
    map->feature_level = FEATURE_LEVEL_FLOOR;
    fakes[4].stale_level = FEATURE_LEVEL_FLOOR;
    check_status(HEALTH_GOOD, 2, "full redundancy");
    fakes[4].stale_level = FEATURE_LEVEL_FLOOR - 1;
    check_status(HEALTH_DEGRADED, 1,
                 "node 5 on 127.0.0.1 is older than release");
}

static const struct {
    /* + has the key, - lacks it, ? does not know of it yet */
    const char *nodes;
    enum status_health health;
    int n_losable;
    const char *text;
} key_cases[] = {
    { "+++++", HEALTH_GOOD, 2, "full redundancy" },
    { "++???", HEALTH_UNKNOWN, 1, "unknown: 3 nodes with unchecked keys" },
    { "++++-", HEALTH_DEGRADED, 2, "node 5 lacks data key 3" },
    { "++---", HEALTH_DEGRADED, 1, "degraded: 3 nodes without a data key" },
    { "+----", HEALTH_AT_RISK, 0, "nodes 2, 3, 4 and 5 lack" },
    { "-----", HEALTH_AT_RISK, -1, "some data may be unavailable" },
    { "?????", HEALTH_UNKNOWN, 0, "unknown: 5 nodes with unchecked keys" },
};

START_TEST(data_survives_only_with_its_key)
{
    free(map->keys);
    map->keys = calloc(1, sizeof *map->keys);
    ck_assert_ptr_nonnull(map->keys);
    map->keys[map->n_keys++] = (struct cluster_key){ .number = 3, .check = 1 };
    for (size_t i = 0; i < N_NODES; i++) {
        char state = key_cases[_i].nodes[i];

        fakes[i].lists_key = state != '?';
        fakes[i].lacks_key = state == '-';
    }
    check_status(key_cases[_i].health, key_cases[_i].n_losable,
                 key_cases[_i].text);
}
END_TEST

START_TEST(a_weak_coding_is_named_and_healthy_only_if_chosen)
{
    leader->policy = policy_pack(1, 0);
    check_status(HEALTH_GOOD, 0, "stored as copies:1, with no redundancy");
    leader->searches_outdated = true;
    check_status(HEALTH_UNKNOWN, 0, "unknown: 1 shard with unchecked codings");
    leader->searches_outdated = false;
    leader->outdated_policy = leader->policy;
    check_status(HEALTH_AT_RISK, 0,
                 "at risk: some files are still stored as copies:1");
    ck_assert_int_eq(await_repair(), REPAIR_WAIT_REDUCED);
}
END_TEST

START_TEST(only_voters_are_redundancy)
{
    leader->n_members = leader->n_voters = 5;
    check_status(HEALTH_GOOD, 2, "healthy:");
    leader->n_voters = 4;
    check_status(HEALTH_DEGRADED, 1, "1 shard with replicas down");
    leader->n_members = leader->n_voters = 6;
    check_status(HEALTH_DEGRADED, 1, "1 shard with replicas down");
}
END_TEST

START_TEST(a_follower_that_stays_behind_is_no_redundancy)
{
    for (size_t i = 0; i < N_NODES; i++) {
        map->shards[0].replica_ids[i] = i + 1;
    }
    leader->n_members = leader->n_voters = 5;
    check_status(HEALTH_GOOD, 2, "healthy:");
    leader->behind = 1u << 4;
    check_status(HEALTH_DEGRADED, 1, "1 shard with replicas down");
}
END_TEST

START_TEST(damage_counts_before_a_shard_knows_of_it)
{
    fakes[2].n_unreported_damage = 8;
    check_status(HEALTH_DEGRADED, 1, "degraded: 1 node with damaged blocks");
}
END_TEST

START_TEST(a_replica_is_down_with_its_node)
{
    struct cluster_status status;

    fakes[0].id = 9; /* which only the reply about the node shows */
    collect(&status);
    ck_assert(!status.nodes[0].up);
    ck_assert_uint_eq(status.shards[0].n_up, status.shards[0].n_replicas - 1);
    status_clear(&status);
}
END_TEST

START_TEST(a_failing_disk_is_named)
{
    fakes[2].disk_is_failing = true;
    check_status(HEALTH_GOOD, 2, "node 3 on 127.0.0.1 has a failing disk");
    fakes[3].metadata_disk_is_failing = true;
    check_status(HEALTH_GOOD, 2,
                 "node 4 on 127.0.0.1 has a failing metadata disk");
}
END_TEST

/* The long form takes more than half a minute, so it also finds time limits. */
START_TEST(repair_waits_for_the_last_replica)
{
    fakes[3].n_behind = test_sized(2, 70);
    ck_assert_int_eq(await_repair(), REPAIR_WAIT_DONE);
    check_status(HEALTH_GOOD, 2, "healthy:");
}
END_TEST

START_TEST(two_spellings_are_one_host)
{
    struct cluster_status status;

    for (size_t i = 0; i < N_NODES; i++) {
        fakes[i].machine = i < 3 ? 7 : 0;
    }
    collect(&status);
    for (size_t i = 0; i < N_NODES; i++) {
        map->nodes[i].address[0] = (char)('a' + i);
    }
    ck_assert_uint_eq(host_tolerance_get(&status).n_hosts, 3);
    ck_assert_int_eq(host_tolerance_get(&status).n_losable, 0);
    status_clear(&status);
}
END_TEST

START_TEST(a_hold_is_left_behind_after_a_day)
{
    char name[] = "mirror-1";
    char *holds[] = { name };
    Gabion__Snapshot held = { .hold = holds, .n_hold = 1 };
    Gabion__Snapshot next = { .created_ms = 48 * HOUR_MS };
    Gabion__Snapshot *all[] = { &held, &next, &next };
    Gabion__ListSnapshotsReply list = { .snapshot = all,
                                        .n_snapshot = 2,
                                        .now_ms = 49 * HOUR_MS };

    ck_assert(!mirror_hold_is_left_behind(&list, 0, name));
    list.n_snapshot = 3;
    ck_assert(mirror_hold_is_left_behind(&list, 0, name));
    list.n_snapshot = 2;
    list.now_ms = 73 * HOUR_MS;
    ck_assert(mirror_hold_is_left_behind(&list, 0, name));
    ck_assert(!mirror_hold_is_left_behind(&list, 0, "audit"));
    next.directory = 5;
    ck_assert(!mirror_hold_is_left_behind(&list, 0, name));
    next = held; /* a transfer is in progress */
    ck_assert(!mirror_hold_is_left_behind(&list, 0, name));
}
END_TEST

START_TEST(no_margin_is_promised_until_a_report_is_assessed)
{
    leader->n_repair = 1;
    leader->margin = 1;
    check_status(HEALTH_DEGRADED, 1, "1 more node may fail");
    leader->assesses_damage = true;
    check_status(HEALTH_DEGRADED, 0, "redundancy: unverified");
}
END_TEST

/* There are more replicas than one batch of queries has. */
START_TEST(all_of_many_queries_are_made)
{
    struct cluster_status status;
    struct cluster_shard *shards = calloc(SHARDS_MAX, sizeof *shards);

    ck_assert_ptr_nonnull(shards);
    for (uint32_t i = 0; i < SHARDS_MAX; i++) {
        shards[i] = map->shards[0];
        shards[i].id = i;
    }
    free(map->shards);
    map->shards = shards;
    map->n_shards = SHARDS_MAX;
    stop_fake(&fakes[4]);
    collect(&status);
    for (size_t i = 0; i < SHARDS_MAX; i++) {
        ck_assert_uint_eq(status.shards[i].n_up, N_NODES - 1);
    }
    status_clear(&status);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("health");
    TCase *tcase = tcase_create("health");

    tcase_set_timeout(tcase, 120);
    tcase_add_checked_fixture(tcase, start_all, stop_all);
    tcase_add_test(tcase, a_node_below_the_floor_counts_as_down);
    tcase_add_loop_test(tcase, data_survives_only_with_its_key, 0,
                        sizeof key_cases / sizeof *key_cases);
    tcase_add_test(tcase, a_weak_coding_is_named_and_healthy_only_if_chosen);
    tcase_add_test(tcase, only_voters_are_redundancy);
    tcase_add_test(tcase, a_follower_that_stays_behind_is_no_redundancy);
    tcase_add_test(tcase, damage_counts_before_a_shard_knows_of_it);
    tcase_add_test(tcase, a_replica_is_down_with_its_node);
    tcase_add_test(tcase, a_failing_disk_is_named);
    tcase_add_test(tcase, repair_waits_for_the_last_replica);
    tcase_add_test(tcase, two_spellings_are_one_host);
    tcase_add_test(tcase, a_hold_is_left_behind_after_a_day);
    tcase_add_test(tcase, no_margin_is_promised_until_a_report_is_assessed);
    tcase_add_test(tcase, all_of_many_queries_are_made);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
