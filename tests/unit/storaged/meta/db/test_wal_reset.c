/* SQLite's WAL-reset race needs a checkpoint that starts on a completely copied
 * log while a writer is free to commit. No checkpoint may start like that. */
#include <stdio.h>
#include <stdlib.h>

#include <check.h>

#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/sql/meta_create.h"
#include "tests/run_suite.h"

static struct meta_db *db;
static bool
    is_copied; /* the last checkpoint was complete, nothing came since */
static unsigned n_concurrent;

int real_checkpoint(
    sqlite3 *handle,
    const char *name,
    int mode,
    int *ret_n_frames,
    int *ret_n_copied) __asm__("__real_sqlite3_wal_checkpoint_v2");
int wrap_checkpoint(
    sqlite3 *handle,
    const char *name,
    int mode,
    int *ret_n_frames,
    int *ret_n_copied) __asm__("__wrap_sqlite3_wal_checkpoint_v2");

int wrap_checkpoint(sqlite3 *handle,
                    const char *name,
                    int mode,
                    int *ret_n_frames,
                    int *ret_n_copied)
{
    int code;

    if (db != nullptr && pthread_mutex_trylock(&db->writer_lock) == 0) {
        (void)pthread_mutex_unlock(&db->writer_lock);
        ck_assert_msg(!is_copied, "a writer could reset the log now");
        n_concurrent++;
    }
    code = real_checkpoint(handle, name, mode, ret_n_frames, ret_n_copied);
    is_copied = code == SQLITE_OK && *ret_n_frames == *ret_n_copied;
    return code;
}

static void commit(void)
{
    ck_assert_int_eq(meta_db_begin(db), 0);
    db->counters.applied++;
    ck_assert_int_eq(meta_db_commit(db), 0);
    is_copied = false;
}

START_TEST(no_checkpoint_of_a_copied_log_runs_beside_the_writer)
{
    const struct meta_shard_id id = { 0, 0, 0 };
    char directory[] = "/tmp/gabion-reset-XXXXXX";
    struct meta_db *opened = nullptr;
    struct errmsg msg = { "" };
    char path[64];

    ck_assert_ptr_nonnull(mkdtemp(directory));
    (void)snprintf(path, sizeof path, "%s/db", directory);
    ck_assert_int_eq(meta_db_create(path, 1, &id, 1, nullptr, &msg), 0);
    ck_assert_int_eq(meta_db_open(path, 1, &id, &opened, &msg), 0);
    db = opened;
    n_concurrent = 0;
    if (_i == 1) {
        meta_db_pin(db);
    }
    for (unsigned round = 1; round <= 3; round++) {
        ck_assert_int_eq(meta_db_checkpoint(db), 0);
        commit();
        ck_assert_int_eq(meta_db_checkpoint(db), 0);
        ck_assert_uint_eq(n_concurrent, round); /* the bulk does not block */
    }
    db = nullptr;
    meta_db_close(opened);
    meta_create_remove(path);
    ck_assert_int_eq(remove(directory), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("wal_reset");
    TCase *tcase = tcase_create("wal_reset");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(
        tcase, no_checkpoint_of_a_copied_log_runs_beside_the_writer, 0, 2);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
