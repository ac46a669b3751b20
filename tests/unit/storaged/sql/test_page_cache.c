/* The page cache that all SQLite connections share. */
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include <check.h>

#include "storaged/memory_budget.h"
#include "storaged/sql/meta_create.h"
#include "storaged/sql/meta_sql.h"
#include "storaged/sql/page_cache.h"
#include "tests/lib/file_damage.h"
#include "tests/run_suite.h"

constexpr uint64_t MIB = UINT64_C(1) << 20;
constexpr uint64_t LIMIT = 2 * MIB;
constexpr int N_DATABASES = 4;

/* 300 rows of a page each: two thirds of the limit. */
#define FILL                                                         \
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n" \
    " WHERE i < 300) INSERT INTO t SELECT i, randomblob(3000) FROM n;"
#define SUM "SELECT sum(n) FROM t"

static char directory[32];
static struct meta_sql databases[N_DATABASES];

static void setup(void)
{
    (void)snprintf(directory, sizeof directory, "/tmp/gabion-cache-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(directory));
    page_cache_set_limit(LIMIT);
    for (int i = 0; i < N_DATABASES; i++) {
        char path[64];

        (void)snprintf(path, sizeof path, "%s/%d", directory, i);
        ck_assert_int_eq(meta_create(path, "database",
                                     "CREATE TABLE t(n, v);" FILL, nullptr),
                         0);
        ck_assert_int_eq(
            meta_sql_open(path, nullptr, 65536, &databases[i], nullptr), 0);
    }
}

static void teardown(void)
{
    for (int i = 0; i < N_DATABASES; i++) {
        meta_sql_close(&databases[i]);
    }
    ck_assert_uint_eq(page_cache_size(), 0);
    file_damage_run("rm -r %s", directory);
}

/* Read all rows. Returns how many pages were not cached. */
static int scan(struct meta_sql *sql)
{
    int64_t sum = 0;
    int n_misses = 0;
    int unused;

    ck_assert_int_eq(meta_sql_integer(sql, SUM, &sum), 0);
    ck_assert_int_eq(sum, 300 * 301 / 2);
    (void)sqlite3_db_status(sql->handle, SQLITE_DBSTATUS_CACHE_MISS, &n_misses,
                            &unused, 1);
    return n_misses;
}

START_TEST(the_connection_in_use_takes_the_pages_of_idle_ones)
{
    for (int i = 0; i < N_DATABASES; i++) {
        ck_assert_int_ge(scan(&databases[i]), 300);
        ck_assert_int_eq(scan(&databases[i]), 0);
        ck_assert_uint_le(page_cache_size(), LIMIT);
    }
    ck_assert_int_ge(scan(&databases[0]), 300);
}
END_TEST

START_TEST(a_connection_keeps_to_its_own_size)
{
    ck_assert_int_eq(meta_sql_exec(&databases[0], "PRAGMA cache_size=20"), 0);
    (void)scan(&databases[1]);
    (void)scan(&databases[0]);
    ck_assert_int_eq(scan(&databases[1]), 0);
}
END_TEST

START_TEST(a_lower_limit_frees_pages)
{
    (void)scan(&databases[0]);
    ck_assert_uint_gt(page_cache_size(), MIB);
    page_cache_set_limit(MIB / 2);
    ck_assert_uint_le(page_cache_size(), MIB / 2);
    (void)scan(&databases[0]);
}
END_TEST

START_TEST(a_large_transaction_stays_within_the_limit)
{
    ck_assert_int_eq(meta_sql_exec(&databases[0], "BEGIN;" FILL FILL FILL), 0);
    ck_assert_uint_le(page_cache_size(), LIMIT);
    ck_assert_int_eq(meta_sql_exec(&databases[0], "ROLLBACK"), 0);
    (void)scan(&databases[0]);
}
END_TEST

/* Returns NULL if all statements have succeeded. */
static void *churn(void *sql)
{
    for (int i = 0; i < 5; i++) {
        if (meta_sql_exec(
                sql, FILL
                "DELETE FROM t WHERE rowid IN (SELECT rowid FROM t LIMIT 300);"
                "PRAGMA incremental_vacuum; PRAGMA wal_checkpoint;") != 0 ||
            meta_sql_exec(sql, i % 2 == 0 ? "VACUUM"
                                          : "PRAGMA shrink_memory") != 0) {
            return sql;
        }
    }
    return nullptr;
}

START_TEST(threads_that_take_each_others_pages_keep_their_data)
{
    pthread_t threads[N_DATABASES];

    for (int i = 0; i < N_DATABASES; i++) {
        ck_assert_int_eq(
            pthread_create(&threads[i], nullptr, churn, &databases[i]), 0);
    }
    for (int i = 0; i < N_DATABASES; i++) {
        void *failed;

        ck_assert_int_eq(pthread_join(threads[i], &failed), 0);
        ck_assert_ptr_null(failed);
        ck_assert_int_eq(meta_sql_check(&databases[i]), 0);
        (void)scan(&databases[i]);
    }
}
END_TEST

START_TEST(it_cannot_replace_a_cache_in_use)
{
    ck_assert_int_eq(page_cache_install(LIMIT), -EBUSY);
}
END_TEST

START_TEST(the_cache_gives_way_to_the_rest_of_the_node)
{
    static const uint64_t cases[][3] = {
        /* resident, cached, limit */
        { 60, 0, 64 },  { 192, 64, 64 }, { 212, 64, 44 },
        { 400, 64, 8 }, { 0, 64, 64 },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        ck_assert_uint_eq(memory_budget_for_pages(256 * MIB, cases[i][0] * MIB,
                                                  cases[i][1] * MIB),
                          cases[i][2] * MIB);
    }
}
END_TEST

int main(void)
{
    Suite *suite;
    TCase *tcase;

    if (page_cache_install(LIMIT) != 0) {
        return EXIT_FAILURE;
    }
    suite = suite_create("page_cache");
    tcase = tcase_create("page_cache");
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, the_connection_in_use_takes_the_pages_of_idle_ones);
    tcase_add_test(tcase, a_connection_keeps_to_its_own_size);
    tcase_add_test(tcase, a_lower_limit_frees_pages);
    tcase_add_test(tcase, a_large_transaction_stays_within_the_limit);
    tcase_add_test(tcase, threads_that_take_each_others_pages_keep_their_data);
    tcase_add_test(tcase, it_cannot_replace_a_cache_in_use);
    tcase_add_test(tcase, the_cache_gives_way_to_the_rest_of_the_node);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
