/* `gabion status` against servers that answer as a node would. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "common/clock.h"
#include "common/object/policy.h"
#include "ctl/status/repair_wait.h"
#include "ctl/status/status.h"
#include "tests/lib/status_fixture.h"
#include "tests/run_suite.h"

static void print_text(const struct cluster_status *status, FILE *file)
{
    status_print(status, false, file);
}

static void print_verbose(const struct cluster_status *status, FILE *file)
{
    status_print(status, true, file);
}

/* What a printer says; free(3) it. */
static char *printed(const struct cluster_status *status,
                     void (*print)(const struct cluster_status *, FILE *))
{
    char *text = NULL;
    size_t size = 0;
    FILE *file = open_memstream(&text, &size);

    ck_assert_ptr_nonnull(file);
    print(status, file);
    ck_assert_int_eq(fclose(file), 0);
    return text;
}

static void check_prints(const struct cluster_status *status,
                         void (*print)(const struct cluster_status *, FILE *),
                         const char *expected)
{
    char *text = printed(status, print);

    ck_assert_msg(strstr(text, expected) != NULL, "%s", text);
    free(text);
}

START_TEST(an_election_is_no_alarm_unless_it_lasts)
{
    struct cluster_status status;

    fakes[1].n_unelected = 2;
    ck_assert_int_eq(status_collect_stable(rpc, map, 20000, 60000, &status), 0);
    ck_assert_int_eq(status.health, HEALTH_GOOD);
    status_clear(&status);

    fakes[1].leads = false;
    ck_assert_int_eq(status_collect_stable(rpc, map, 20000, 200, &status), 0);
    ck_assert_int_eq(status.health, HEALTH_AT_RISK);
    status_clear(&status);
}
END_TEST

START_TEST(a_healthy_cluster_is_told_in_full)
{
    struct cluster_status status;

    collect(&status);
    ck_assert_int_eq(status.health, HEALTH_GOOD);
    ck_assert_uint_eq(status.n_shards, 1);
    check_prints(&status, print_text,
                 "cluster: 0123456789abcdef, policy ec:3+2, 5 of 5 nodes "
                 "up\nmetadata: 1 of 1 shards healthy\n");
    check_prints(&status, print_text,
                 " up         6.00 KiB   1.50 GiB        13\n");
    check_prints(&status, print_verbose,
                 "shard leader   replicas     inodes    objects  to delete   "
                 "sessions\n"
                 "0     2         5 of 5          12         22         33     "
                 "    44\n");
    check_prints(&status, status_print_json,
                 "\"healthy\":true,\"health\":\"healthy\"");
    check_prints(&status, status_print_json,
                 "\"up\":true,\"total\":1000000,\"available\":1610612736,"
                 "\"used\":6144,\"blocks\":13,\"block_bytes\":77}");
    check_prints(&status, status_print_json,
                 "\"shards\":[{\"id\":0,\"health\":\"healthy\",\"leader\":2,"
                 "\"term\":7,\"inodes\":12,\"objects\":22,\"garbage\":33,"
                 "\"sessions\":44,\"applied\":4999,\"replicas\":[{\"node\":2,"
                 "\"up\":true,\"leads\":true,\"term\":7,\"applied\":4999,"
                 "\"lag\":1},{");
    status_clear(&status);
}
END_TEST

START_TEST(a_dead_node_is_told_and_the_others_answer)
{
    struct cluster_status status;

    stop_fake(&fakes[2]);
    collect(&status);
    ck_assert_int_eq(status.health, HEALTH_DEGRADED);
    ck_assert(status.nodes[0].up);
    ck_assert(status.nodes[1].up);
    ck_assert(!status.nodes[2].up);
    ck_assert_uint_eq(status.shards[0].n_up, 4);
    check_prints(&status, print_text, "4 of 5 nodes up\n");
    check_prints(&status, print_text, " down     ");
    check_prints(&status, status_print_json, "\"state\":\"down\"");
    check_prints(&status, print_text, "\n0     2         4 of 5 ");
    check_prints(&status, status_print_json, "\"healthy\":false");
    check_prints(&status, status_print_json,
                 "{\"node\":3,\"up\":false,\"error\":\"");
    status_clear(&status);
}
END_TEST

START_TEST(a_mass_deletion_alarm_is_reported)
{
    struct cluster_status status;

    fakes[3].n_held_orphans = 5000;
    collect(&status);
    ck_assert_int_eq(status.health, HEALTH_DEGRADED);
    check_prints(&status, print_text, "node 4: mass-deletion alarm");
    check_prints(&status, status_print_json, "no record of 5000 of its blocks");
    status_clear(&status);
}
END_TEST

static void check_summary(const char *first_line, bool lists_shards)
{
    struct cluster_status status;
    char *text;

    collect(&status);
    text = printed(&status, print_text);
    ck_assert_int_eq(strstr(text, "\nshard leader") != NULL, lists_shards);
    text[strcspn(text, "\n")] = '\0';
    ck_assert_str_eq(text, first_line);
    free(text);
    status_clear(&status);
}

START_TEST(status_starts_with_the_health_and_hides_healthy_shards)
{
    check_summary("healthy: all data and metadata have full redundancy", false);
    fakes[1].n_repair = 3;
    fakes[1].margin = 1;
    check_summary("degraded: 3 objects to repair", false);
    fakes[1].n_repair = 0;
    stop_fake(&fakes[4]);
    check_summary("degraded: 1 node down, 1 shard with replicas down", true);
    map->nodes[4].is_dead = true;
    fakes[1].leads = false;
    check_summary("at risk: 1 shard without a leader, 1 block per stripe "
                  "missing, 1 shard with unchecked blocks",
                  true);
    stop_fake(&fakes[3]);
    stop_fake(&fakes[2]);
    check_summary(
        "at risk: some data may be unavailable, 2 nodes down, 1 shard without "
        "a leader, 3 blocks per stripe missing, 1 shard with unchecked blocks",
        true);
}
END_TEST

START_TEST(a_new_cluster_names_the_hosts_that_it_waits_for)
{
    for (size_t i = 0; i < N_NODES; i++) {
        map->nodes[i].incarnation = 0;
        fakes[i].no_shard = true;
    }
    check_summary("not started: the new cluster is waiting for its nodes to "
                  "reach each other",
                  false);
    stop_fake(&fakes[3]);
    stop_fake(&fakes[4]);
    check_summary("not started: the new cluster is waiting for 127.0.0.1",
                  false);
}
END_TEST

/* By the number of nodes that have restarted. */
static const char *const verdicts[] = {
    "blocks: none missing or misplaced\nredundancy: 2 more nodes may fail",
    "unverified on node 1\nredundancy: 1 more node may fail",
    "on nodes 1, 2\nredundancy: unverified",
    "on nodes 1, 2, 3\nredundancy: unverified",
};

START_TEST(unverified_nodes_are_no_redundancy)
{
    struct cluster_status status;

    for (size_t i = 0; i < N_NODES; i++) {
        fakes[1].verified[fakes[1].n_verified++] = 100 + i;
        fakes[i].instance = i < (size_t)_i ? 200 + i : 100 + i;
    }
    collect(&status);
    ck_assert_int_eq(status.health, _i == 0 ? HEALTH_GOOD : HEALTH_UNKNOWN);
    ck_assert_int_eq(status.n_losable, _i < 2 ? 2 - _i : 0);
    check_prints(&status, print_text, verdicts[_i]);
    status_clear(&status);
}
END_TEST

/* What has happened to nodes, and how bad it is. */
static const struct {
    const char *what; /* of nodes 1..5: + up, - down, r replica not at work,
                         c replica catches up */
    uint32_t leader;  /* 0: nobody leads */
    enum status_health shard, all;
} troubles[] = {
    { "+++++", 2, HEALTH_GOOD, HEALTH_GOOD },
    { "+++++", 0, HEALTH_AT_RISK, HEALTH_AT_RISK },
    { "++++r", 2, HEALTH_DEGRADED, HEALTH_DEGRADED },
    { "++++c", 2, HEALTH_DEGRADED, HEALTH_DEGRADED },
    { "+++rr", 2, HEALTH_AT_RISK, HEALTH_AT_RISK },
    { "++++-", 2, HEALTH_DEGRADED, HEALTH_DEGRADED },
    { "+++--", 2, HEALTH_AT_RISK, HEALTH_AT_RISK },
    { "++---", 2, HEALTH_AT_RISK, HEALTH_AT_RISK },
    { "-++++", 0, HEALTH_AT_RISK, HEALTH_AT_RISK },
};

START_TEST(health_is_what_may_still_be_lost)
{
    struct cluster_status status;

    for (size_t i = 0; i < N_NODES; i++) {
        fakes[i].leads = i + 1 == troubles[_i].leader;
        fakes[i].no_shard = troubles[_i].what[i] == 'r';
        fakes[i].is_catching_up = troubles[_i].what[i] == 'c';
        if (troubles[_i].what[i] == '-') {
            stop_fake(&fakes[i]);
        }
    }
    collect(&status);
    ck_assert_int_eq(status.shards[0].health, troubles[_i].shard);
    ck_assert_int_eq(status.health, troubles[_i].all);
    if (troubles[_i].leader == 0) {
        check_prints(&status, print_text, "0     none ");
        check_prints(&status, status_print_json,
                     "\"health\":\"at risk\",\"replicas\":[");
    }
    status_clear(&status);
}
END_TEST

/* The blocks of a healthy cluster's nodes. */
static const struct {
    bool is_looking;
    uint64_t n_repair;
    int margin;
    bool node_5_is_down;
    enum status_health health;
    const char *text;
} repairs[] = {
    { false, 0, 0, false, HEALTH_GOOD,
      "blocks: none missing or misplaced\n"
      "redundancy: 2 more nodes may fail without data loss\n" },
    { true, 0, 0, false, HEALTH_UNKNOWN,
      "blocks: location check pending in 1 of 1 shards\n"
      "redundancy: unverified, no node may fail until" },
    { false, 300, 2, false, HEALTH_GOOD, /* they are only elsewhere */
      "blocks: 300 objects to repair, 150 endangered, 5.00 MiB/s, about 3 "
      "hours left\nredundancy: 2 more nodes may" },
    { false, 50, 1, false, HEALTH_DEGRADED,
      "about 30 minutes left\nredundancy: 1 more node may" },
    { false, 3, 0, false, HEALTH_AT_RISK,
      "about 109 seconds left\nredundancy: none, no further node may fail\n" },
    { false, 3, 1, true, HEALTH_AT_RISK, "no further node may fail\n" },
    { false, 3, 0, true, HEALTH_AT_RISK, "some data may be unavailable" },
};

START_TEST(what_is_in_repair_is_told)
{
    struct cluster_status status;

    fakes[1].is_looking = repairs[_i].is_looking;
    fakes[1].n_repair = repairs[_i].n_repair;
    fakes[1].margin = repairs[_i].margin;
    if (repairs[_i].node_5_is_down) {
        stop_fake(&fakes[4]);
    }
    collect(&status);
    check_prints(&status, print_text, repairs[_i].text);
    ck_assert_int_eq(status.health, repairs[_i].health);
    status_clear(&status);
}
END_TEST

START_TEST(repair_that_lacks_nodes_says_so)
{
    struct cluster_status status;

    fakes[1].n_repair = 300;
    fakes[1].margin = 1;
    map->nodes[4].is_dead = true;
    collect(&status);
    check_prints(&status, print_text, "5.00 MiB/s, waiting for 1 more node\n");
    check_prints(&status, status_print_json, "\"wanting_nodes\":1,");
    status_clear(&status);
}
END_TEST

START_TEST(lost_objects_are_in_no_repair)
{
    struct cluster_status status;

    fakes[1].n_repair = 40;
    fakes[1].n_lost = 20;
    fakes[1].margin = -1;
    collect(&status);
    check_prints(&status, print_text,
                 "blocks: 20 objects lost: gabion fsck lists the affected "
                 "files\nblocks: 20 objects to repair, 0 endangered, ");
    status_clear(&status);
    fakes[1].n_lost = 40;
    collect(&status);
    check_prints(&status, print_text,
                 "affected files\nredundancy: none, some data");
    status_clear(&status);
}
END_TEST

START_TEST(blocks_on_dead_nodes_are_not_at_home)
{
    struct cluster_status status;

    fakes[1].policy = policy_pack(1, 1); /* it bears no more all the same */
    map->nodes[4].is_dead = true;
    stop_fake(&fakes[4]);
    collect(&status);
    ck_assert_int_ne(status.health, HEALTH_GOOD);
    check_prints(&status, print_text,
                 "blocks: up to 1 per stripe on unavailable nodes, "
                 "waiting for 1 more node\n");
    status_clear(&status);
}
END_TEST

/* The default policy of these nodes is 3+2. */
static const struct {
    uint32_t k, m;
    bool node_5_is_down;
    enum status_health health;
    const char *text;
} mixtures[] = {
    { 1, 4, false, HEALTH_GOOD, "2 more nodes may" },
    { 1, 1, false, HEALTH_GOOD, "1 more node may" },
    { 1, 0, false, HEALTH_GOOD, "no further node may fail" },
    { 4, 1, true, HEALTH_AT_RISK, "no further node may fail" },
    { 5, 0, true, HEALTH_AT_RISK, "some data may be unavailable" },
};

START_TEST(files_that_bear_less_are_what_counts)
{
    struct cluster_status status;

    fakes[1].policy = policy_pack(mixtures[_i].k, mixtures[_i].m);
    if (mixtures[_i].node_5_is_down) {
        stop_fake(&fakes[4]);
    }
    collect(&status);
    check_prints(&status, print_text, mixtures[_i].text);
    ck_assert_int_eq(status.health, mixtures[_i].health);
    status_clear(&status);
}
END_TEST

START_TEST(a_stronger_policy_needs_its_own_margin)
{
    struct cluster_status status;

    fakes[1].policy = policy_pack(1, 4);
    fakes[1].n_repair = 1;
    fakes[1].margin = _i;
    collect(&status);
    ck_assert_int_eq(status.health, _i < 4 ? HEALTH_UNKNOWN : HEALTH_GOOD);
    status_clear(&status);
}
END_TEST

START_TEST(who_leads_in_the_highest_term_is_believed)
{
    struct cluster_status status;

    fakes[4].leads = true; /* node 2 has not heard of it */
    fakes[4].term = 8;
    collect(&status);
    check_prints(&status, print_verbose,
                 "\n0     5         5 of 5          15 ");
    status_clear(&status);
}
END_TEST

START_TEST(a_replica_far_behind_is_told)
{
    struct cluster_status status;

    fakes[3].applied = 5;
    collect(&status);
    check_prints(&status, print_text,
                 "\n  replica on node 4: 4995 log entries behind\n");
    check_prints(&status, status_print_json, "\"applied\":5,\"lag\":4995}");
    status_clear(&status);
}
END_TEST

START_TEST(replica_not_at_work_is_told)
{
    struct cluster_status status;

    fakes[3].no_shard = true;
    collect(&status);
    check_prints(&status, print_text,
                 "\n  replica on node 4: down, not running\n");
    status_clear(&status);
}
END_TEST

START_TEST(wrong_clocks_and_old_certificates_are_told)
{
    struct cluster_status status;

    collect(&status);
    check_prints(&status, status_print_json, "\"warnings\":[]");
    status_clear(&status);
    fakes[1].ahead_s = 3600;
    fakes[2].certificate_left_s = 86400;
    fakes[3].certificate_left_s = -86400;
    collect(&status);
    check_prints(&status, print_text,
                 "node 2: clock skew: 3600 s ahead of the other nodes");
    check_prints(&status, print_text, "node 3: its certificate expires on ");
    check_prints(&status, print_text, "node 4: its certificate expired on ");
    check_prints(&status, status_print_json, "\"warnings\":[\"node 2: ");
    status_clear(&status);
}
END_TEST

START_TEST(clocks_without_a_majority_are_compared_with_this_machine)
{
    struct cluster_status status;

    for (size_t i = 0; 2 * i < sizeof fakes / sizeof *fakes; i++) {
        fakes[i].ahead_s = i == 0 ? -7200 : -3600;
    }
    collect(&status);
    check_prints(&status, print_text, "no agreed time");
    check_prints(&status, print_text, "s behind this machine");
    status_clear(&status);
}
END_TEST

START_TEST(another_node_in_its_place_is_not_up)
{
    struct cluster_status status;

    fakes[0].id = 9;
    collect(&status);
    ck_assert(!status.nodes[0].up);
    ck_assert_str_eq(status.nodes[0].failure.text,
                     "address is in use by node 9");
    status_clear(&status);
}
END_TEST

START_TEST(foreign_words_cannot_forge_lines_or_json)
{
    struct cluster_status status;

    fakes[0].error = EIO;
    fakes[0].detail = "disk \"x\"\nnode 7\x1b[0m";
    collect(&status);
    ck_assert(!status.nodes[0].up);
    check_prints(&status, print_text, "down     disk \"x\"?node 7?[0m\n");
    check_prints(&status, status_print_json, "disk \\\"x\\\"?node 7?[0m");
    status_clear(&status);
}
END_TEST

START_TEST(sizes_have_three_digits)
{
    static const struct {
        uint64_t bytes;
        const char *text;
    } sizes[] = {
        { 0, " 0 B " },
        { 999, " 999 B " },
        { 1000, " 0.98 KiB " },
        { 10240, " 10.0 KiB " },
        { 1023 * 1024, " 1.00 MiB " },
        { (uint64_t)150 << 30, " 150 GiB " },
        { UINT64_MAX, " 16.0 EiB " },
    };
    struct cluster_status status;

    collect(&status);
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        status.nodes[0].used = sizes[i].bytes;
        check_prints(&status, print_text, sizes[i].text);
    }
    status_clear(&status);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("status");
    TCase *tcase = tcase_create("status");

    tcase_set_timeout(tcase, 30);
    tcase_add_checked_fixture(tcase, start_all, stop_all);
    tcase_add_test(tcase, a_healthy_cluster_is_told_in_full);
    tcase_add_test(tcase,
                   status_starts_with_the_health_and_hides_healthy_shards);
    tcase_add_test(tcase, an_election_is_no_alarm_unless_it_lasts);
    tcase_add_test(tcase, a_dead_node_is_told_and_the_others_answer);
    tcase_add_test(tcase, a_new_cluster_names_the_hosts_that_it_waits_for);
    tcase_add_test(tcase, a_mass_deletion_alarm_is_reported);
    tcase_add_loop_test(tcase, health_is_what_may_still_be_lost, 0,
                        (int)(sizeof troubles / sizeof *troubles));
    tcase_add_loop_test(tcase, what_is_in_repair_is_told, 0,
                        (int)(sizeof repairs / sizeof *repairs));
    tcase_add_loop_test(tcase, unverified_nodes_are_no_redundancy, 0,
                        sizeof verdicts / sizeof *verdicts);
    tcase_add_test(tcase, repair_that_lacks_nodes_says_so);
    tcase_add_test(tcase, lost_objects_are_in_no_repair);
    tcase_add_test(tcase, blocks_on_dead_nodes_are_not_at_home);
    tcase_add_loop_test(tcase, files_that_bear_less_are_what_counts, 0,
                        sizeof mixtures / sizeof mixtures[0]);
    tcase_add_loop_test(tcase, a_stronger_policy_needs_its_own_margin, 2, 5);
    tcase_add_test(tcase, who_leads_in_the_highest_term_is_believed);
    tcase_add_test(tcase, a_replica_far_behind_is_told);
    tcase_add_test(tcase, replica_not_at_work_is_told);
    tcase_add_test(tcase, wrong_clocks_and_old_certificates_are_told);
    tcase_add_test(tcase,
                   clocks_without_a_majority_are_compared_with_this_machine);
    tcase_add_test(tcase, another_node_in_its_place_is_not_up);
    tcase_add_test(tcase, foreign_words_cannot_forge_lines_or_json);
    tcase_add_test(tcase, sizes_have_three_digits);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
