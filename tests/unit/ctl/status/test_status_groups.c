/* `gabion status` by zone, host and class of disks. */
#include <string.h>

#include <check.h>

#include "cluster/health/class_status.h"
#include "common/object/policy.h"
#include "ctl/status/change_check.h"
#include "tests/lib/status_scene.h"
#include "tests/run_suite.h"

static size_t count(const char *text, const char *part)
{
    size_t length = strlen(part);
    size_t n = 0;

    for (; *text != '\0'; text++) {
        n += strncmp(text, part, length) == 0;
    }
    return n;
}

START_TEST(thousands_of_healthy_nodes_fit_a_screen)
{
    const char *text;

    scene_open(4096, 256, 8);
    text = scene_print(SCENE_TEXT);
    CHECK_HAS(
        text,
        "hosts: 256; 2 hosts may fail without data loss\nzones: 8; 2 zones");
    CHECK_HAS(text, "\n8       512    512         0   2.27 PiB   6.82 PiB\n");
    CHECK_HAS(text, "\nall 256   4096   4096         0 ");
    CHECK_LACKS(text, "address");
    ck_assert_uint_le(count(text, "\n"), 30);
    ck_assert_uint_eq(count(scene_print(SCENE_JSON), "\"address\":"), 4096);
}
END_TEST

START_TEST(a_failed_host_hides_no_other_problem)
{
    const char *text;

    scene_open(2000, 50, 0);
    for (uint32_t i = 0; i < 2000; i += 50) {
        scene_take_down(i + 7);
        scene.nodes[i + 9].n_held_orphans = 1;
    }
    scene_take_down(1970);
    scene.nodes[30].reply->disk_is_failing = true;
    text = scene_print(SCENE_TEXT);
    CHECK_HAS(text, "\nhost7         40      0        40 ");
    CHECK_HAS(text, "\nhost30        40     40         1 ");
    CHECK_HAS(text, "\n47 others   1880   1880         0 ");
    CHECK_HAS(text, "\n1971  host20:7739 down     no reply\nand 26 more");
    CHECK_HAS(text, "node 31 on host30 has a failing disk");
    CHECK_HAS(text, "warning: 35 more of this kind");
    ck_assert_uint_le(count(text, "\n"), 50);
    text = scene_print(SCENE_VERBOSE);
    ck_assert_uint_eq(count(text, ":77"), 2000);
    ck_assert_uint_eq(count(text, "mass-deletion alarm:"), 40);
}
END_TEST

/* Each of three hosts has an SSD and two hard disks. */
static void open_mixed(uint32_t n_copies)
{
    scene_open(9, 3, 0);
    scene_add_class(
        policy_with_class(policy_pack(1, n_copies - 1), DISK_CLASS_SSD), 0, 3);
    scene_add_class(policy_with_class(policy_pack(4, 2), DISK_CLASS_HDD), 3, 6);
}

START_TEST(each_class_has_its_space_and_tolerance)
{
    const char *text;

    open_mixed(2);
    text = scene_print(SCENE_TEXT);
    CHECK_HAS(text, "\nssd         3     3   54.6 TiB   13.6 TiB   40.9 TiB  1 "
                    "node, 1 host    20.5 TiB as copies:2\n");
    CHECK_HAS(text, "81.9 TiB  2 nodes, 1 host   54.6 TiB as ec:4+2\n"
                    "A host counts here only with its disks of that class.");
    ck_assert_int_eq(scene.n_losable, 1);

    /* No copy is on a hard disk, although the main table would have some. */
    scene_take_down(3);
    scene_assess();
    ck_assert_int_eq(scene.n_losable, 1);
    ck_assert_int_eq(class_status_list(&scene).classes[0].losable.n_nodes, 1);
    ck_assert_int_eq(class_status_list(&scene).classes[1].losable.n_hosts, 0);
}
END_TEST

/* In the main table, no list begins with both of these nodes. */
START_TEST(losses_count_by_the_table_of_the_class)
{
    open_mixed(2);
    scene_take_down(0);
    scene_take_down(2);
    CHECK_HAS(scene_print(SCENE_TEXT), "at risk: some data may be unavailable");
}
END_TEST

START_TEST(blocks_on_a_slower_class_are_reported)
{
    open_mixed(2);
    CHECK_LACKS(scene_print(SCENE_TEXT), "slower disks");
    scene.map->nodes[0].disk_class = DISK_CLASS_HDD;
    CHECK_HAS(scene_print(SCENE_TEXT),
              "the class ssd has too few failure domains");
}
END_TEST

static struct replica_status *queue_objects(void)
{
    struct replica_status *leader = &scene.shards[0].replicas[0];

    ck_assert(leader->leads);
    leader->n_repair = leader->reply->n_repair = 10;
    leader->margin = 2;
    return leader;
}

START_TEST(the_margin_is_unknown_after_a_death_during_a_drain)
{
    static uint32_t discounted[] = { 1 };
    struct replica_status *leader;

    scene_open(40, 40, 0);
    leader = queue_objects();
    scene.map->nodes[0].is_draining = scene.map->nodes[0].is_dead = true;
    scene_take_down(0);
    scene_assess();
    ck_assert_int_eq(scene.n_losable, 0);
    ck_assert_uint_eq(scene.repair.n_unchecked_shards, 1);
    leader->reply->discounted_node = discounted;
    leader->reply->n_discounted_node = 1;
    scene_assess();
    ck_assert_uint_eq(scene.repair.n_unchecked_shards, 0);
}
END_TEST

/* No list has both nodes, but misplaced blocks of one stripe may be on them. */
START_TEST(every_absent_holder_of_misplaced_blocks_counts)
{
    static uint32_t holders[] = { 1, 2, 3, 4, 5, 21 };
    static Gabion__MarginGroup group = GABION__MARGIN_GROUP__INIT;
    static Gabion__MarginGroup *groups[] = { &group };
    struct replica_status *leader;

    scene_open(40, 40, 0);
    leader = queue_objects();
    group.margin = 2;
    group.holder = holders;
    group.n_holder = 6;
    leader->reply->margin_group = groups;
    leader->reply->n_margin_group = 1;
    scene_take_down(0);
    scene_assess();
    ck_assert_int_eq(scene.n_losable, 1);
    scene_take_down(20);
    scene_assess();
    ck_assert_int_eq(scene.n_losable, 0);
}
END_TEST

/* Without groups, and with one whose writers have skipped node 1 or none. */
START_TEST(blocks_that_are_not_located_may_be_on_any_absent_node)
{
    static uint32_t skipped[] = { 1 };
    static Gabion__MarginGroup group = GABION__MARGIN_GROUP__INIT;
    static Gabion__MarginGroup *groups[] = { &group };
    struct replica_status *leader;

    scene_open(40, 40, 0);
    leader = queue_objects();
    group.margin = 2;
    group.lacking = skipped;
    group.n_lacking = group.may_be_misplaced = _i == 2;
    leader->reply->margin_group = groups;
    leader->reply->n_margin_group = _i > 0;
    scene_take_down(0);
    scene_assess();
    ck_assert_int_eq(scene.n_losable, 1);
    scene_take_down(20);
    scene_assess();
    ck_assert_int_eq(scene.n_losable, 0);
}
END_TEST

START_TEST(only_a_lost_quorum_names_the_recovery)
{
    scene_open(12, 1, 0);
    scene_take_down(11);
    CHECK_LACKS(scene_print(SCENE_TEXT), "gabion recover");
    for (uint32_t i = 7; i <= 8; i++) {
        scene_take_down(i);
    }
    for (size_t i = 0; i < scene.shards[0].n_replicas; i++) {
        scene.shards[0].replicas[i].leads = false;
    }
    CHECK_HAS(scene_print(SCENE_TEXT), "gabion recover");
}
END_TEST

static struct change_outlook foresee(enum change_kind kind, uint64_t new_size)
{
    scene_assess();
    return change_check_foresee(&scene, &(struct change){ kind, 1, new_size });
}

START_TEST(a_change_is_foreseen)
{
    scene_open(7, 3, 0);
    ck_assert_int_eq(foresee(CHANGE_COPY, 0).n_during, 2);
    ck_assert_int_eq(foresee(CHANGE_REBUILD, 0).n_during, 1);
    ck_assert_int_eq(foresee(CHANGE_DRAIN, 0).n_hosts_after, 1);
    scene.map->nodes[3].is_draining = true;
    ck_assert_int_eq(foresee(CHANGE_DRAIN, 0).n_hosts_after, 0);
    ck_assert(!foresee(CHANGE_REBUILD, 1).fits);
    ck_assert(foresee(CHANGE_REBUILD, SCENE_DISK_BYTES).fits);
    scene_take_down(1);
    ck_assert(!foresee(CHANGE_REBUILD, 0).loses_data);
    scene_take_down(2);
    ck_assert(foresee(CHANGE_REBUILD, 0).loses_data);
    ck_assert(!foresee(CHANGE_COPY, 0).loses_data);
}
END_TEST

START_TEST(spilling_and_a_full_class_are_reported)
{
    open_mixed(3);
    CHECK_LACKS(scene_print(SCENE_TEXT), "spill");
    scene.map->classes[DISK_CLASS_SSD].spill = GABION__SPILL__SPILL_FULL;
    CHECK_HAS(scene_print(SCENE_TEXT),
              "warning: the class ssd is full, so new data");
    ck_assert_uint_eq(count(scene_print(SCENE_JSON), "\"spilling\":true"), 1);
    scene.map->strict_policy = true;
    scene.nodes[3].available = scene.nodes[4].available = 0;
    CHECK_HAS(scene_print(SCENE_TEXT),
              "at risk: some writes fail for lack of space");
}
END_TEST

START_TEST(a_class_can_take_writes_while_the_default_policy_cannot)
{
    open_mixed(3);
    for (size_t i = 3; i < 9; i++) {
        scene.nodes[i].available = 0;
    }
    CHECK_HAS(scene_print(SCENE_TEXT), "writes: some file data cannot");
    scene.nodes[0].available = scene.nodes[1].available = 0;
    CHECK_HAS(scene_print(SCENE_TEXT), "writes: file data cannot");
}
END_TEST

START_TEST(writes_are_narrow_unless_the_setting_forbids_it)
{
    scene_open(6, 6, 0);
    scene_take_down(0);
    CHECK_LACKS(scene_print(SCENE_TEXT), "writes:");
    scene_take_down(1);
    CHECK_HAS(scene_print(SCENE_TEXT), "is stored with a narrower code");
    scene.nodes[2].available = scene.nodes[3].available = 0;
    CHECK_HAS(scene_print(SCENE_TEXT), "code: too few nodes have space");
    scene.map->strict_policy = _i == 0;
    scene.nodes[4].available = _i == 1 ? 0 : SCENE_DISK_BYTES;
    CHECK_HAS(scene_print(SCENE_TEXT), "writes: file data cannot be stored");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("status_groups");
    TCase *tcase = tcase_create("status_groups");

    tcase_add_checked_fixture(tcase, nullptr, scene_close);
    tcase_set_timeout(tcase, 240);
    tcase_add_test(tcase, thousands_of_healthy_nodes_fit_a_screen);
    tcase_add_test(tcase, a_failed_host_hides_no_other_problem);
    tcase_add_test(tcase, each_class_has_its_space_and_tolerance);
    tcase_add_test(tcase, losses_count_by_the_table_of_the_class);
    tcase_add_loop_test(tcase, writes_are_narrow_unless_the_setting_forbids_it,
                        0, 2);
    tcase_add_test(tcase, blocks_on_a_slower_class_are_reported);
    tcase_add_test(tcase, the_margin_is_unknown_after_a_death_during_a_drain);
    tcase_add_test(tcase, every_absent_holder_of_misplaced_blocks_counts);
    tcase_add_loop_test(
        tcase, blocks_that_are_not_located_may_be_on_any_absent_node, 0, 3);
    tcase_add_test(tcase, only_a_lost_quorum_names_the_recovery);
    tcase_add_test(tcase, a_change_is_foreseen);
    tcase_add_test(tcase, spilling_and_a_full_class_are_reported);
    tcase_add_test(tcase,
                   a_class_can_take_writes_while_the_default_policy_cannot);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
