/* Tables of settings: what follows from a row, and the rules of the tables. */
#include <string.h>

#include <check.h>

#include "cluster/map/cluster_settings.h"
#include "common/config/setting.h"
#include "common/feature.h"
#include "fusefs/options/option_list.h"
#include "storaged/daemon_options.h"
#include "tests/run_suite.h"

#define N(table) ((int)(sizeof(table) / sizeof *(table)))

struct sample {
    bool is_on;
    uint32_t n;
    int64_t wait_ms;
    uint64_t rate;
    char *path;
};

#define SETTING_TARGET struct sample
static const struct setting rows[] = {
    SETTING_CHOICE("on", is_on, setting_bool, "yes", nullptr),
    SETTING_NUMBER("n", n, setting_count, 2, 9, "3", "how many"),
    SETTING_NUMBER("max_wait",
                   wait_ms,
                   setting_time,
                   100,
                   60000,
                   "1s",
                   "how long to wait"),
    SETTING_NUMBER("rate",
                   rate,
                   setting_rate,
                   1024,
                   UINT64_MAX,
                   nullptr,
                   nullptr),
    SETTING_TEXT("path", path, setting_set_file, "FILE", "/a", "where"),
};
static const struct setting_table table =
    SETTING_TABLE("sample", SETTING_STYLE_OPTION, rows);

static const struct {
    const char *name, *text;
    const char *gives; /* all members, or the error */
} cases[] = {
    { "on", "off", "0 3 1000 0 /a" },
    { "n", "2", "1 2 1000 0 /a" },
    { "n", "9", "1 9 1000 0 /a" },
    { "n", "0", "'0' is not a number in 2..9" },
    { "n", "10", "'10' is not a number in 2..9" },
    { "n", "4294967299", "'4294967299' is not a number in 2..9" },
    { "Max-Wait", "1min", "1 3 60000 0 /a" },
    { "max_wait", "99ms",
      "'99ms' is not a time from 100ms to 1min, such as 30s" },
    { "rate", "8G/s", "1 3 1000 8589934592 /a" },
    { "rate", "unlimited", "1 3 1000 0 /a" },
    { "rate", "1",
      "'1' is not a rate in bytes of at least 1KiB/s, or 'unlimited'" },
    { "path", "b", "1 3 1000 0 b" },
    { "path", "", "the path of a file is missing" },
};

START_TEST(a_value_in_range_replaces_only_its_default)
{
    const struct setting *row = setting_find(&table, cases[_i].name, nullptr);
    struct sample sample = { 0 };
    struct errmsg result;

    ck_assert_int_eq(setting_init(&table, &sample), 0);
    if (setting_set(row, SETTING_STYLE_KEY, &sample, cases[_i].text, &result) ==
        0) {
        errmsg_set(&result, "%d %u %jd %ju %s", sample.is_on, sample.n,
                   (intmax_t)sample.wait_ms, (uintmax_t)sample.rate,
                   sample.path);
    }
    setting_close(&table, &sample);
    ck_assert_ptr_null(sample.path);
    ck_assert_str_eq(result.text, cases[_i].gives);
}
END_TEST

START_TEST(help_shows_ranges_and_defaults)
{
    char text[512];
    FILE *file = fmemopen(text, sizeof text, "w");

    setting_print_help(&table, file);
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_str_eq(
        text,
        "  --n N                    how many (a number in 2..9; default: 3)\n"
        "  --max-wait TIME          how long to wait (a time from 100ms to "
        "1min; default:\n"
        "                           1s)\n"
        "  --path FILE              where (default: /a)\n");
}
END_TEST

static void check_keys(const struct setting_table *keys)
{
    for (size_t i = 0; i < keys->n_rows; i++) {
        const struct setting *row = setting_at(keys, i);

        ck_assert_ptr_eq(setting_find(keys, row->name, nullptr), row);
        ck_assert_msg(row->help != nullptr, "%s has no help", row->name);
    }
}

START_TEST(every_key_is_unique_and_has_help)
{
    check_keys(&cluster_settings);
    check_keys(&cluster_fixed_settings);
    check_keys(&cluster_node_settings);
    check_keys(&daemon_settings);
    check_keys(&option_list_conf);
}
END_TEST

/* Nodes of all releases compare the maps that they compute from a file. */
START_TEST(the_defaults_of_the_cluster_are_those_of_older_releases)
{
    static const uint64_t defaults[CLUSTER_SETTING_LAST + 1] = {
        [GABION__SETTING__SETTING_DEAD_AFTER] = 600,
        [GABION__SETTING__SETTING_SCRUB_PERIOD] = 1209600,
        [GABION__SETTING__SETTING_ORPHAN_AFTER] = 3600,
        [GABION__SETTING__SETTING_REWRITE_AFTER] = 600,
    };
    Gabion__Setting setting = (Gabion__Setting)_i;
    struct cluster_map map = { 0 };

    ck_assert_int_eq(setting_init(&cluster_settings, &map), 0);
    ck_assert_uint_eq(cluster_setting_get(&map, setting), defaults[_i]);
    ck_assert(cluster_setting_is_valid(setting, defaults[_i], UINT32_MAX));
    ck_assert(!cluster_setting_is_valid(setting, defaults[_i],
                                        FEATURE_LEVEL_INTEGRITY));
    ck_assert(
        !cluster_setting_is_valid(GABION__SETTING__SETTING_END, 0, UINT32_MAX));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("setting");
    TCase *tcase = tcase_create("setting");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, a_value_in_range_replaces_only_its_default, 0,
                        N(cases));
    tcase_add_test(tcase, help_shows_ranges_and_defaults);
    tcase_add_test(tcase, every_key_is_unique_and_has_help);
    tcase_add_loop_test(
        tcase, the_defaults_of_the_cluster_are_those_of_older_releases,
        GABION__SETTING__SETTING_POLICY + 1, CLUSTER_SETTING_LAST + 1);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
