/* Loops over the rows of a statement. */
#include <errno.h>

#include <check.h>

#include "storaged/sql/meta_sql.h"
#include "tests/run_suite.h"

static struct meta_sql sql;
static sqlite3_stmt *rows; /* 1, 2 and 4 */

static void set_up(void)
{
    ck_assert_int_eq(sqlite3_open(":memory:", &sql.handle), SQLITE_OK);
    ck_assert_int_eq(
        meta_sql_query(&sql,
                       "SELECT ?1 UNION ALL SELECT abs(?2) UNION ALL SELECT ?3",
                       SQL_VALUES(1, 2, 4), &rows),
        0);
}

static void tear_down(void)
{
    ck_assert(!sqlite3_stmt_busy(rows));
    meta_sql_close(&sql);
}

static const struct {
    int before;     /* rc before the loop */
    int block;      /* rc of the block */
    int64_t second; /* the value of the second row */
    uint64_t limit; /* of the sum */
    uint64_t sum;
    int after;
} endings[] = {
    { 0, 0, 2, 9, 7, 0 },
    { 0, 0, 2, 3, 3, 0 },
    { -EIO, 0, 2, 9, 0, -EIO },
    { 0, -ENOMEM, 2, 9, 1, -ENOMEM },
    { 0, -ENOENT, 2, 9, 1, 0 },
    { 0, 0, INT64_MIN, 9, 1, -ENOEXEC }, /* abs() overflows */
    { 0, 0, INT64_MIN, 1, 1, 0 },        /* that row is not fetched */
};

START_TEST(a_loop_ends_at_its_condition_or_the_first_error)
{
    uint64_t sum = 0;
    int rc = endings[_i].before;

    meta_sql_bind(rows, SQL_VALUES(1, endings[_i].second));
    SQL_FOR_ROWS_WHILE (rows, &rc, sum < endings[_i].limit) {
        sum += meta_sql_u64(rows, 0);
        rc = endings[_i].block;
    }
    ck_assert_uint_eq(sum, endings[_i].sum);
    ck_assert_int_eq(rc, endings[_i].after);
}
END_TEST

static uint64_t first_value(void)
{
    int rc = 0;

    SQL_FOR_ROWS (rows, &rc) {
        return meta_sql_u64(rows, 0);
    }
    return 0;
}

START_TEST(a_return_from_the_block_resets_the_statement)
{
    meta_sql_bind(rows, SQL_VALUES(UINT64_MAX));
    ck_assert_uint_eq(first_value(), UINT64_MAX);
    ck_assert_uint_eq(first_value(), UINT64_MAX);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_sql");
    TCase *tcase = tcase_create("meta_sql");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, a_loop_ends_at_its_condition_or_the_first_error,
                        0, sizeof endings / sizeof *endings);
    tcase_add_test(tcase, a_return_from_the_block_resets_the_statement);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
