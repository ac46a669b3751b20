/* The estimate of durability in `gabion status`, and the choice of policies. */
#include <errno.h>
#include <string.h>

#include <check.h>

#include "ctl/policy/nines.h"
#include "tests/lib/status_scene.h"
#include "tests/run_suite.h"

static double estimate(void)
{
    scene_assess();
    return durability_list(&scene, nullptr, &scene_arena)
        .weakest->estimate.nines;
}

/* The policy and its replicas, or the error. */
static const char *choose(uint32_t nines)
{
    struct policy_choice choice;
    struct errmsg text;
    int rc;

    scene_assess();
    rc = nines_choose(&scene, nullptr, nines, &choice, &text);
    if (rc != 0) {
        ck_assert_int_eq(rc, -ERANGE);
        return arena_strdup(&scene_arena, text.text);
    }
    ck_assert_double_ge(choice.nines, nines);
    policy_print_full(choice.policy, text.text);
    return arena_printf(&scene_arena, "%s/%u", text.text, choice.n_replicas);
}

START_TEST(twelve_disks_get_a_wider_code_suggested)
{
    const char *text;

    scene_open(12, 12, 0);
    text = scene_print(SCENE_TEXT);
    CHECK_HAS(text, "durability: ec:4+2 has about 8.4 nines a year for an "
                    "object, 4.7 for all data\n");
    CHECK_HAS(text, "12 full disks of up to 18.2 TiB, rebuilt at 50 MB/s (not "
                    "measured)\n  if 2 % of");
    CHECK_HAS(text, "hint: ec:8+4 has 11.9 nines in no more space: gabion "
                    "durability --nines 11\n");
    CHECK_HAS(scene_print(SCENE_JSON), "\"suggestion\":{\"coding\":\"ec:8+4\"");
}
END_TEST

static const struct {
    uint32_t n_nodes, n_hosts, n_zones, nines;
    const char *result;
} choices[] = {
    { 12, 12, 0, 11, "ec:8+4/5" },
    { 12, 4, 0, 11, "ec:8+4/5" },
    { 12, 1, 0, 11, "ec:8+4/5" },
    { 12, 3, 0, 11, "ec:7+4/5" }, /* eight disks are too few to write 8+4 */
    { 12, 12, 0, 9, "ec:8+3/5" },
    { 12, 12, 3, 9, "ec:6+3/5" }, /* 4+2 survives a zone */
    { 12, 12, 0, 14, "ec:7+5/7" },
    { 12, 2, 0, 11, "while a host is down: add 1 host with 6 disks" },
    { 6, 1, 0, 20, "): add 1 disk" },
    { 6, 3, 0, 20, "add 1 host with 2 disks, or 1 disk to each host" },
};

START_TEST(the_cheapest_available_policy_is_chosen)
{
    scene_open(choices[_i].n_nodes, choices[_i].n_hosts, choices[_i].n_zones);
    CHECK_HAS(choose(choices[_i].nines), choices[_i].result);
}
END_TEST

START_TEST(a_small_disk_is_not_put_into_every_stripe)
{
    scene_open(12, 12, 0);
    scene.nodes[3].total /= 10;
    CHECK_HAS(choose(11), "ec:7+4");
    CHECK_LACKS(scene_print(SCENE_TEXT), "ec:8+4");
}
END_TEST

START_TEST(the_measured_rate_and_the_settings_count)
{
    double nines;

    scene_open(12, 12, 0);
    scene.nodes[4].reply->rebuild_bytes = 1500000;
    scene.nodes[4].reply->rebuild_ms = 10;
    ck_assert_double_eq_tol(estimate(), 8.4, 0.05);
    scene.nodes[5].reply->rebuild_bytes = 1500000000000;
    scene.nodes[5].reply->rebuild_ms = 10000000;
    ck_assert_double_eq_tol(estimate(), 9.3, 0.05);
    CHECK_HAS(scene_print(SCENE_TEXT), "150 MB/s (measured over 1.36 TiB)");
    scene.map->dead_after_s = 0;
    nines = estimate();
    ck_assert_double_lt(nines, 8.5);
    scene.map->repair_bytes_per_s = 1 << 20;
    ck_assert_double_lt(estimate(), nines - 1);
}
END_TEST

/* One disk that fails with 2 % a year has 1.7 nines, whether it has the
 * metadata, the data or both. */
START_TEST(a_shared_filesystem_counts_as_one_disk)
{
    scene_open(12, 1, 0);
    for (size_t i = 0; i < 12; i++) {
        scene.nodes[i].filesystem = _i != 0 ? 77 : i + 1;
        scene.nodes[i].metadata_filesystem = _i != 1 ? 77 : i + 1;
    }
    ck_assert_double_eq_tol(estimate(), 1.7, 0.01);
    CHECK_HAS(scene_print(SCENE_TEXT),
              "counts as one disk; otherwise 8.4 nines");
}
END_TEST

START_TEST(a_small_rebuild_can_only_lower_the_estimate)
{
    scene_open(12, 12, 0);
    scene.nodes[5].reply->rebuild_bytes = 1500000000;
    scene.nodes[5].reply->rebuild_ms = 1000;
    ck_assert_double_eq_tol(estimate(), 8.4, 0.05);
    CHECK_HAS(scene_print(SCENE_TEXT), "50 MB/s (assumed; a higher rate");
    scene.nodes[5].reply->rebuild_ms = 300000;
    ck_assert_double_lt(estimate(), 7);
}
END_TEST

/* The last nodes have the replicas. */
static const struct {
    uint32_t n_hosts, n_data_disks, n_metadata_disks;
    uint32_t down; /* bit i: the node at index i */
} outages[] = {
    { 1, 1, 12, 0xf00 },  { 1, 12, 1, 0x800 },
    { 3, 12, 3, 0x800 },  { 3, 12, 3, 0x924 }, /* a whole host */
    { 3, 12, 12, 0x924 },
};

START_TEST(nodes_that_are_down_still_share_their_filesystems)
{
    double nines;

    scene_open(12, outages[_i].n_hosts, 0);
    for (uint32_t i = 0; i < 12; i++) {
        scene.nodes[i].filesystem = 1 + i % outages[_i].n_data_disks;
        scene.nodes[i].metadata_filesystem =
            77 + i % outages[_i].n_metadata_disks;
    }
    nines = estimate();
    for (uint32_t i = 0; i < 12; i++) {
        if (outages[_i].down & 1u << i) {
            scene_take_down(i);
        }
    }
    ck_assert_double_eq_tol(estimate(), nines, 0.001);
}
END_TEST

START_TEST(the_largest_disk_counts_while_it_is_down)
{
    double nines;

    scene_open(12, 12, 0);
    for (size_t i = 0; i < 12; i++) {
        scene.map->nodes[i].weight = i == 0 ? 200 : 100;
        scene.map->nodes[i].weight_source =
            GABION__WEIGHT_SOURCE__WEIGHT_MEASURED;
    }
    scene.nodes[0].total *= 2;
    nines = estimate();
    scene_take_down(0);
    ck_assert_double_eq_tol(estimate(), nines, 0.001);
}
END_TEST

/* With l = 0.0202 failures a year and t = 10 minutes, three of five disks fail
 * together 30 l^3 t^2 times a year, and two of three 6 l^2 t times. */
START_TEST(the_loss_of_a_majority_limits_a_wide_code)
{
    const char *text;

    scene_open(100, 100, 0);
    scene.map->policy = (struct objio_policy){ .k = 8, .m = 6, .min_write = 9 };
    text = scene_print(SCENE_TEXT);
    CHECK_HAS(text, "13.0 for all data");
    CHECK_HAS(text, "losing 3 metadata disks at once undoes at most 10 min");
    ck_assert_double_lt(estimate(), 17.8);
    for (size_t i = 0; i < 100; i++) {
        scene.nodes[i].metadata_filesystem = 777 + i % 3;
    }
    text = scene_print(SCENE_TEXT);
    CHECK_HAS(text, "7.3 for all data");
    CHECK_HAS(text, "losing 2 metadata disks at once");
}
END_TEST

START_TEST(weak_data_and_dead_disks_miss_the_goal)
{
    scene_open(12, 12, 0);
    scene.map->policy = (struct objio_policy){ .k = 8, .m = 4, .min_write = 9 };
    scene.map->min_nines = 11;
    CHECK_LACKS(scene_print(SCENE_TEXT), "min_nines");
    CHECK_LACKS(scene_print(SCENE_TEXT), "hint:");
    scene.shards->replicas[0].policies[DISK_CLASS_ANY][4] = 1u << 2;
    ck_assert_double_eq_tol(estimate(), 8.4, 0.05);
    CHECK_HAS(scene_print(SCENE_TEXT),
              "warning: data in ec:4+2 has fewer than the 11 nines");
    scene_take_down(0);
    scene.map->nodes[0].is_dead = true;
    CHECK_HAS(scene_print(SCENE_TEXT), "warning: data in ec:8+4 has fewer");
}
END_TEST

START_TEST(a_class_has_its_own_disks_and_rate)
{
    const char *text;

    scene_open(9, 3, 0);
    scene_add_class(policy_with_class(policy_pack(1, 2), DISK_CLASS_SSD), 0, 3);
    scene_add_class(policy_with_class(policy_pack(4, 2), DISK_CLASS_HDD), 3, 6);
    for (size_t i = 0; i < 3; i++) {
        scene.nodes[i].total = UINT64_C(1) << 40;
    }
    scene.nodes[0].reply->rebuild_bytes = 400000000000;
    scene.nodes[0].reply->rebuild_ms = 1000000;
    text = scene_print(SCENE_TEXT);
    CHECK_HAS(text, "ec:4+2,hdd has about 7.2 nines");
    CHECK_HAS(text, "with 6 full disks of up to 18.2 TiB, rebuilt at 50 MB/s");
    CHECK_HAS(text, "with 3 full disks of up to 1.00 TiB, rebuilt at 400 MB/s");
    CHECK_HAS(text, "with 9 full disks of up to 18.2 TiB, rebuilt at 50 MB/s");
    for (uint32_t i = 3; i < 9; i++) {
        scene_take_down(i);
    }
    CHECK_HAS(scene_print(SCENE_TEXT),
              "(6 inferred from the others), rebuilt at 50 MB/s");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("durability");
    TCase *tcase = tcase_create("durability");

    tcase_add_checked_fixture(tcase, nullptr, scene_close);
    tcase_set_timeout(tcase, 120);
    tcase_add_test(tcase, twelve_disks_get_a_wider_code_suggested);
    tcase_add_loop_test(tcase, the_cheapest_available_policy_is_chosen, 0,
                        (int)(sizeof choices / sizeof *choices));
    tcase_add_test(tcase, a_small_disk_is_not_put_into_every_stripe);
    tcase_add_test(tcase, the_measured_rate_and_the_settings_count);
    tcase_add_loop_test(tcase, a_shared_filesystem_counts_as_one_disk, 0, 3);
    tcase_add_test(tcase, a_small_rebuild_can_only_lower_the_estimate);
    tcase_add_loop_test(tcase,
                        nodes_that_are_down_still_share_their_filesystems, 0,
                        (int)(sizeof outages / sizeof *outages));
    tcase_add_test(tcase, the_largest_disk_counts_while_it_is_down);
    tcase_add_test(tcase, the_loss_of_a_majority_limits_a_wide_code);
    tcase_add_test(tcase, weak_data_and_dead_disks_miss_the_goal);
    tcase_add_test(tcase, a_class_has_its_own_disks_and_rate);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
