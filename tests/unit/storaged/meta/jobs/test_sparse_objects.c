/* The order and the times at which sparse objects are emptied. No object is
 * emptied here, as if all were unreadable. */
#include <check.h>

#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/jobs/sparse_objects.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

#define QUIET_MS INT64_C(1000)
#define N_MANY   (2 * SPARSE_OBJECTS_MAX + 10)

static struct meta_fixture f;
static struct sparse_objects objects;

static void setup(void)
{
    meta_fixture_open(&f);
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
        " SELECT 1, i, 1000000, 4, 2, 262144, 0, 1 FROM n",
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

int main(void)
{
    Suite *suite = suite_create("sparse_objects");
    TCase *tcase = tcase_create("sparse_objects");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, every_object_gets_turns_although_none_goes_away,
                        0, 2);
    tcase_add_test(tcase, objects_wait_when_they_are_new_and_after_a_failure);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
