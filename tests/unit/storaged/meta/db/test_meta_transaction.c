/* Deferred commits. The clock stands still unless a test advances it. */
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>

#include <check.h>
#include <sqlite3.h>

#include "common/clock.h"
#include "storaged/meta/check/meta_digest.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_inode.h"
#include "storaged/sql/page_cache.h"
#include "storaged/sql/page_vfs.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl*) */
int64_t __real_clock_mono_ms(void);
int64_t __wrap_clock_mono_ms(void);
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl*) */

static struct meta_fixture f;
static _Atomic int64_t now_ms; /* 0: the real clock */
static _Atomic uint64_t n_applied;
static atomic_bool is_stopping;
static bool is_damaged;

int64_t __wrap_clock_mono_ms(void)
{
    return now_ms != 0 ? now_ms : __real_clock_mono_ms();
}

static void setup(void)
{
    meta_fixture_open(&f);
    n_applied = f.index;
    now_ms = 1;
}

static void teardown(void)
{
    now_ms = 0;
    meta_fixture_close(&f);
}

/* Apply an empty entry, after `sql` unless that is NULL. */
static void apply_lazily(const char *sql)
{
    const Gabion__Batch batch = GABION__BATCH__INIT;
    struct apply_results results;

    ck_assert_int_eq(meta_db_begin(f.db), 0);
    ck_assert_int_eq(sql != nullptr ? meta_sql_exec(&f.db->writer, sql) : 0, 0);
    ck_assert_int_eq(apply_entry(f.db, n_applied + 1, &batch, &results), 0);
    ck_assert_int_eq(meta_db_commit_lazily(f.db), 0);
    n_applied++;
}

static uint64_t n_committed(void)
{
    return (uint64_t)meta_fixture_query(&f, "SELECT applied FROM counter");
}

static void defer_some(void)
{
    for (int i = 0; i < 20; i++) {
        apply_lazily(nullptr);
    }
    ck_assert_uint_lt(n_committed(), n_applied - 10);
    ck_assert_int_gt(meta_db_flush_due_ms(f.db), now_ms);
}

static int open_reader(struct meta_db *db)
{
    struct meta_reader *reader = nullptr;
    int rc = meta_reader_open(db, &reader);

    meta_reader_close(reader);
    return rc;
}

static int take_digest(struct meta_db *db)
{
    struct meta_digest *digest = nullptr;
    int rc = meta_digest_new(db, &digest);

    meta_digest_free(digest);
    return rc;
}

static int release_pages(struct meta_db *db)
{
    const struct free_pages_policy policy = { 5, FREE_PAGES_SMALL };
    enum free_pages_result result;

    return meta_db_release_pages(db, &policy, &result);
}

static int (*const flushers[])(struct meta_db *db) = {
    meta_db_flush, meta_db_sync, meta_db_checkpoint,
    open_reader,   take_digest,  release_pages,
};

constexpr size_t N_FLUSHERS = sizeof flushers / sizeof flushers[0];

START_TEST(whatever_needs_the_commit_makes_it)
{
    defer_some();
    ck_assert_int_eq(flushers[_i](f.db), 0);
    ck_assert_uint_eq(n_committed(), n_applied);
    ck_assert_int_eq(meta_db_flush_due_ms(f.db), 0);
}
END_TEST

START_TEST(nothing_is_deferred_while_there_are_readers)
{
    for (int i = 0; i < 20; i++) {
        ck_assert_int_eq(meta_db_flush(f.db), 0);
        apply_lazily(nullptr);
        apply_lazily(nullptr);
        ck_assert_uint_eq(n_committed(), n_applied);
    }
}
END_TEST

START_TEST(a_deferral_is_limited_in_time)
{
    defer_some();
    now_ms = meta_db_flush_due_ms(f.db);
    apply_lazily(nullptr);
    ck_assert_uint_eq(n_committed(), n_applied);
}
END_TEST

START_TEST(a_deferral_is_limited_in_memory)
{
    defer_some();
    apply_lazily("INSERT INTO meta VALUES ('large', zeroblob(12000000))");
    ck_assert_uint_eq(n_committed(), n_applied);
}
END_TEST

/* A snapshot or a read must not claim entries that the database has lost. */
START_TEST(after_a_rollback_everything_fails_until_reopening)
{
    uint64_t before;

    defer_some();
    before = n_committed();
    ck_assert_int_eq(meta_db_begin(f.db), 0);
    meta_db_rollback(f.db);
    ck_assert_int_eq(flushers[_i](f.db), -EREMCHG);
    ck_assert_int_eq(meta_db_begin(f.db), -EIO);
    meta_fixture_reopen(&f);
    ck_assert_uint_eq(meta_db_applied(f.db), before);
}
END_TEST

static int refuse_commit(void *)
{
    return 1;
}

START_TEST(a_failed_flush_is_not_forgotten)
{
    defer_some();
    (void)sqlite3_commit_hook(f.db->writer.handle, refuse_commit, nullptr);
    ck_assert_int_eq(meta_db_flush(f.db), -EREMCHG);
    (void)sqlite3_commit_hook(f.db->writer.handle, nullptr, nullptr);
    ck_assert_int_eq(meta_db_sync(f.db), -EREMCHG);
    ck_assert_int_eq(meta_db_begin(f.db), -EIO);
}
END_TEST

typeof(page_vfs_is_damaged) __wrap_page_vfs_is_damaged;

bool __wrap_page_vfs_is_damaged(sqlite3 *)
{
    return is_damaged;
}

/* The other replicas apply the op, so this one must not record a refusal. */
START_TEST(damage_fails_the_entry_and_not_the_op)
{
    Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;
    Gabion__Op op = GABION__OP__INIT;
    Gabion__Op *ops[] = { &op };
    Gabion__Batch batch = GABION__BATCH__INIT;
    struct apply_results results;
    int rc;

    op.session = f.session;
    op.body_case = GABION__OP__BODY_CLOSE_SESSION;
    op.close_session = &body;
    body.expired = true;
    batch.op = ops;
    batch.n_op = 1;
    batch.version = 1;
    ck_assert_int_eq(meta_db_begin(f.db), 0);
    ck_assert_int_eq(meta_sql_exec(&f.db->writer, "DROP TABLE session"), 0);
    is_damaged = true;
    rc = apply_entry(f.db, n_applied + 1, &batch, &results);
    is_damaged = false;
    ck_assert_int_eq(rc, -EREMCHG);
    meta_db_rollback(f.db);
}
END_TEST

static int interrupt_once(void *n_calls)
{
    return (*(int *)n_calls)++ == 0;
}

/* On a full disk, even a query can fail and make SQLite roll back. Each later
 * statement would then be committed on its own. */
START_TEST(a_failed_search_for_rare_rows_is_reported)
{
    struct meta_inode inode;
    int n_calls = 0;

    meta_fixture_migrate(&f, FEATURE_LEVEL_COHERENCE);
    ck_assert_int_eq(meta_db_begin(f.db), 0);
    meta_inode_begin_merge(f.db);
    sqlite3_progress_handler(f.db->writer.handle, 1, interrupt_once, &n_calls);
    ck_assert_int_eq(meta_inode_get(f.db, 12345, &inode), -EIO);
    sqlite3_progress_handler(f.db->writer.handle, 0, nullptr, nullptr);
    meta_inode_abort_merge(f.db);
    meta_db_rollback(f.db);
}
END_TEST

static void *apply_until_stopped(void *context)
{
    while (!is_stopping) {
        apply_lazily(nullptr);
    }
    return context;
}

START_TEST(a_reader_beside_a_busy_writer_sees_all_that_has_ended)
{
    pthread_t writer;

    now_ms = 0;
    is_stopping = false;
    ck_assert_int_eq(
        pthread_create(&writer, nullptr, apply_until_stopped, nullptr), 0);
    for (int i = 0; i < 100; i++) {
        uint64_t ended = n_applied + 10;

        while (n_applied < ended) {
            (void)sched_yield();
        }
        ck_assert_int_eq(
            i % 10 == 0 ? meta_db_checkpoint(f.db) : meta_db_flush(f.db), 0);
        ck_assert_uint_ge(n_committed(), ended);
    }
    is_stopping = true;
    ck_assert_int_eq(pthread_join(writer, nullptr), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_transaction");
    TCase *tcase = tcase_create("meta_transaction");

    if (page_cache_install((uint64_t)64 << 20) != 0) {
        return 1;
    }
    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_loop_test(tcase, whatever_needs_the_commit_makes_it, 0,
                        N_FLUSHERS);
    tcase_add_test(tcase, nothing_is_deferred_while_there_are_readers);
    tcase_add_test(tcase, a_deferral_is_limited_in_time);
    tcase_add_test(tcase, a_deferral_is_limited_in_memory);
    tcase_add_loop_test(tcase,
                        after_a_rollback_everything_fails_until_reopening, 0,
                        N_FLUSHERS);
    tcase_add_test(tcase, a_failed_flush_is_not_forgotten);
    tcase_add_test(tcase, damage_fails_the_entry_and_not_the_op);
    tcase_add_test(tcase, a_failed_search_for_rare_rows_is_reported);
    tcase_add_test(tcase,
                   a_reader_beside_a_busy_writer_sees_all_that_has_ended);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
