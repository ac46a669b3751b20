/* The order and the times at which objects with dead bytes are emptied. No
 * object is emptied here, as if all were unreadable. */
#include <check.h>

#include "common/feature.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/jobs/sparse_objects.h"
#include "storaged/meta/jobs/victims.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

constexpr int64_t QUIET_MS = 1000;
constexpr unsigned N_MANY = 2 * SPARSE_OBJECTS_MAX + 10;

static struct meta_fixture f;
static struct sparse_objects objects;

static void setup(void)
{
    meta_fixture_open(&f);
    meta_fixture_reach_floor(&f);
}

static void teardown(void)
{
    sparse_objects_close(&objects);
    meta_fixture_close(&f);
}

/* Add sparse objects with the serials 1 to `n`. */
static void add_objects(unsigned n)
{
    char *sql = sqlite3_mprintf(
        "WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n"
        " WHERE i < %u) INSERT INTO object"
        " SELECT 1, i, 1000000, 4, 2, 262144, 0, 1, 0 FROM n",
        n);

    ck_assert_int_eq(meta_sql_exec(&f.db->writer, sql), 0);
    sqlite3_free(sql);
}

/* A step of the rewriter that has time for `n_max` objects. */
static size_t step(int64_t now_ms, size_t n_max, struct object_id *ret_ids)
{
    ck_assert_int_eq(
        sparse_objects_update(&objects, f.reader, now_ms, QUIET_MS), 0);
    return sparse_objects_pick(&objects, n_max, ret_ids);
}

START_TEST(every_object_gets_turns_although_none_goes_away)
{
    static const unsigned counts[] = { SPARSE_OBJECTS_MAX, N_MANY };
    uint8_t n_turns[N_MANY + 1] = { 0 };
    struct object_id ids[1000];
    unsigned n_repeated = 0;

    add_objects(counts[_i]);
    for (int64_t now_ms = 0; now_ms < 30 * QUIET_MS; now_ms += 300) {
        size_t n = step(now_ms, sizeof ids / sizeof ids[0], ids);

        for (size_t i = 0; i < n; i++) {
            n_repeated += ++n_turns[ids[i].serial] == 2;
        }
    }
    ck_assert_uint_eq(n_repeated, counts[_i]);
}
END_TEST

START_TEST(objects_wait_when_they_are_new_and_after_a_failure)
{
    struct object_id ids[1000];

    add_objects(1000);
    ck_assert_uint_eq(step(0, 1000, ids), 0);
    ck_assert_uint_eq(step(QUIET_MS - 1, 1000, ids), 0);
    ck_assert_uint_eq(step(QUIET_MS, 1000, ids), 1000);
    for (size_t i = 1; i < 1000; i++) {
        sparse_objects_postpone(&objects, &ids[i], 9 * QUIET_MS);
    }
    ck_assert_uint_eq(step(8 * QUIET_MS, 1000, ids), 1);
    ck_assert_uint_eq(step(9 * QUIET_MS, 1000, ids), 1000);
}
END_TEST

static void set_live(unsigned serial, unsigned live)
{
    char *sql = sqlite3_mprintf("UPDATE object SET live = %u WHERE serial = %u",
                                live, serial);

    ck_assert_int_eq(meta_sql_exec(&f.db->writer, sql), 0);
    sqlite3_free(sql);
}

START_TEST(victims_are_ranked_by_dead_share_and_age)
{
    struct victims victims = { 0 };

    add_objects(4);
    set_live(1, 990000); /* too little is dead */
    set_live(2, 800000);
    set_live(3, 700000);
    set_live(4, 0); /* garbage */
    ck_assert_int_eq(victims_survey(f.reader, &victims, 1), 0);
    ck_assert_uint_eq(victims.n, 2);
    ck_assert_uint_eq(victims.items[0].object.id.serial, 3);
    set_live(3, 600000);
    ck_assert_int_eq(victims_survey(f.reader, &victims, 100000), 0);
    ck_assert_uint_eq(victims.items[0].object.id.serial, 2);
    ck_assert_int_eq(victims_survey(f.reader, &victims, 200000), 0);
    ck_assert_uint_eq(victims.items[0].object.id.serial, 3);
    ck_assert_int_eq(victims.changed_ms, 100000);
    victims_close(&victims);
}
END_TEST

START_TEST(loans_and_clones_hide_no_dead_bytes)
{
    struct victims victims = { 0 };

    add_objects(2);
    meta_fixture_migrate(&f, FEATURE_LEVEL_DORMANCY);
    set_live(1, 1600000);
    set_live(2, 1400000);
    ck_assert_int_eq(
        meta_sql_exec(
            &f.db->writer,
            "INSERT INTO loan (session, serial, borrower, number)"
            " VALUES (1, 1, 1, 1); INSERT INTO extent"
            " (ino, offset, length, session, serial, object_offset)"
            " VALUES (8, 0, 700000, 1, 2, 0), (9, 0, 700000, 1, 2, 0)"),
        0);
    ck_assert_int_eq(victims_survey(f.reader, &victims, 1), 0);
    ck_assert_uint_eq(victims.n, 2);
    ck_assert_uint_eq(victim_gain(&victims.items[0]), 300000);
    ck_assert_uint_eq(victim_gain(&victims.items[1]), 0);
    victims.items[1].foreign = 50000;
    victims_rank(&victims, 1);
    ck_assert_uint_eq(victim_gain(&victims.items[0]), 350000);
    victims_close(&victims);
}
END_TEST

START_TEST(skipped_victims_hide_no_others)
{
    struct victims victims = { 0 };

    add_objects(VICTIMS_MAX + 1);
    set_live(1, 900000);
    ck_assert_int_eq(victims_survey(f.reader, &victims, 1), 0);
    ck_assert_uint_eq(victims.n, VICTIMS_MAX);
    for (size_t i = 0; i < victims.n; i++) {
        ck_assert_uint_ne(victims.items[i].object.id.serial, 1);
        victims.items[i].skip_until_ms = QUIET_MS;
    }
    ck_assert_int_eq(victims_survey(f.reader, &victims, 2), 0);
    ck_assert_uint_eq(victims.items[0].object.id.serial, 1);
    victims_close(&victims);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("sparse_objects");
    TCase *tcase = tcase_create("sparse_objects");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, every_object_gets_turns_although_none_goes_away,
                        0, 2);
    tcase_add_test(tcase, objects_wait_when_they_are_new_and_after_a_failure);
    tcase_add_test(tcase, victims_are_ranked_by_dead_share_and_age);
    tcase_add_test(tcase, loans_and_clones_hide_no_dead_bytes);
    tcase_add_test(tcase, skipped_victims_hide_no_others);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
