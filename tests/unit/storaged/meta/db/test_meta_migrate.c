/* Schema migrations, of a new database and of one that release 92a8e1c wrote.
 */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include <check.h>
#include <sqlite3.h>

#include "storaged/convert/meta_migrate.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/sql/meta_create.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

static struct meta_fixture f;

static void setup(void)
{
    meta_fixture_open(&f);
}

static void teardown(void)
{
    meta_fixture_check_and_close(&f);
}

static int migrate(uint32_t feature_level)
{
    Gabion__Migrate body = GABION__MIGRATE__INIT;

    body.feature_level = feature_level;
    return meta_fixture_apply_own(&f, GABION__OP__BODY_MIGRATE, &body)->error;
}

static void check_level(uint32_t feature_level)
{
    ck_assert_uint_eq(meta_db_feature_level(f.db), feature_level);
    ck_assert_int_eq(
        meta_fixture_query(&f, "SELECT value FROM meta WHERE key = 'format'"),
        META_FORMAT_BASE + feature_level);
}

START_TEST(a_migration_keeps_the_files_and_survives_reopening)
{
    uint64_t ino = meta_fixture_file(&f, META_ROOT_INO, "file");

    ck_assert_int_eq(meta_fixture_write(&f, ino, 0, 5000), 0);
    check_level(FEATURE_LEVEL_BASE);
    ck_assert_int_eq(migrate(FEATURE_LEVEL_MAX), 0);
    check_level(FEATURE_LEVEL_MAX);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "file"), ino);
    meta_fixture_reopen(&f);
    check_level(FEATURE_LEVEL_MAX);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).size, 5000);
}
END_TEST

START_TEST(repeated_lower_and_unknown_levels_change_nothing)
{
    ck_assert_int_eq(migrate(FEATURE_LEVEL_MAX), 0);
    ck_assert_int_eq(migrate(FEATURE_LEVEL_MAX), 0);
    ck_assert_int_eq(migrate(FEATURE_LEVEL_BASE), 0);
    ck_assert_int_eq(migrate(FEATURE_LEVEL_MAX + 1), EINVAL);
    check_level(FEATURE_LEVEL_MAX);
}
END_TEST

START_TEST(a_rollback_restores_the_old_format)
{
    ck_assert_int_eq(meta_db_begin(f.db), 0);
    ck_assert_int_eq(meta_migrate(f.db, FEATURE_LEVEL_MAX), 0);
    meta_db_rollback(f.db);
    check_level(FEATURE_LEVEL_BASE);
    ck_assert_int_eq(migrate(FEATURE_LEVEL_MAX), 0);
    check_level(FEATURE_LEVEL_MAX);
}
END_TEST

START_TEST(a_reader_is_old_until_the_migration_is_committed)
{
    struct meta_reader *reader;

    ck_assert_int_eq(meta_db_begin(f.db), 0);
    ck_assert_int_eq(meta_migrate(f.db, FEATURE_LEVEL_FLOOR), 0);
    for (int is_committed = 0; is_committed <= 1; is_committed++) {
        ck_assert_int_eq(is_committed ? meta_db_commit(f.db) : 0, 0);
        ck_assert_int_eq(meta_reader_open(f.db, &reader), 0);
        ck_assert(meta_reader_is_old(reader) == !is_committed);
        meta_reader_close(reader);
    }
}
END_TEST

static int64_t n_indexed_columns(void)
{
    return meta_fixture_query(
        &f, "SELECT count(*) FROM pragma_index_xinfo('dentry_cookie')");
}

START_TEST(the_index_of_cookies_gets_all_columns_of_an_entry)
{
    (void)meta_fixture_file(&f, META_ROOT_INO, "file");
    ck_assert_int_eq(migrate(FEATURE_LEVEL_MAX), 0);
    ck_assert_int_eq(n_indexed_columns(),
                     meta_fixture_query(
                         &f, "SELECT count(*) FROM pragma_table_info('dentry')"
                             " WHERE name <> 'born'"));
}
END_TEST

START_TEST(a_large_shard_keeps_its_index_of_cookies)
{
    struct meta_sql *sql = &f.db->writer;
    int64_t n_columns = 0;

    ck_assert_int_eq(meta_db_begin(f.db), 0);
    ck_assert_int_eq(
        meta_sql_exec(sql,
                      "WITH n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n"
                      " WHERE i < 4000)"
                      " INSERT INTO dentry SELECT 1, i, 1, 0, i FROM n"),
        0);
    ck_assert_int_eq(meta_migrate(f.db, FEATURE_LEVEL_MAX), 0);
    ck_assert_int_eq(
        meta_sql_integer(
            sql, "SELECT count(*) FROM pragma_index_xinfo('dentry_cookie')",
            &n_columns),
        0);
    meta_db_rollback(f.db);
    ck_assert_int_eq(n_columns, n_indexed_columns());
}
END_TEST

START_TEST(older_replicas_stop_at_a_migration)
{
    Gabion__Migrate body = GABION__MIGRATE__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.feature_level = FEATURE_LEVEL_INTEGRITY;
    op.body_case = GABION__OP__BODY_MIGRATE;
    op.migrate = &body;
    ck_assert_uint_gt(apply_version(&op), 2);
    ck_assert_uint_le(apply_version(&op), APPLY_VERSION);
}
END_TEST

START_TEST(a_client_cannot_migrate)
{
    Gabion__Migrate body = GABION__MIGRATE__INIT;

    body.feature_level = FEATURE_LEVEL_MAX;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_MIGRATE, &body)->error, EINVAL);
    check_level(FEATURE_LEVEL_BASE);
}
END_TEST

/* Make a database at `path` from the dump of one that the release wrote. */
static void load_release_dump(const char *path)
{
    static char dump[65536];
    FILE *file = fopen(TEST_SOURCE_DIR "/data/shard-format-9.sql", "re");
    sqlite3 *handle = nullptr;
    size_t size;

    ck_assert_ptr_nonnull(file);
    size = fread(dump, 1, sizeof dump - 1, file);
    ck_assert_int_ne(feof(file), 0);
    ck_assert_int_eq(fclose(file), 0);
    dump[size] = '\0';
    ck_assert_int_eq(sqlite3_open(path, &handle), SQLITE_OK);
    ck_assert_int_eq(sqlite3_exec(handle, dump, nullptr, nullptr, nullptr),
                     SQLITE_OK);
    ck_assert_int_eq(sqlite3_close(handle), SQLITE_OK);
}

static struct meta_db *open_database(const char *path)
{
    struct errmsg msg = { "" };
    struct meta_db *db = nullptr;
    struct meta_shard_id id;
    uint64_t cluster = 0;

    ck_assert_int_eq(meta_db_identify(path, &cluster, &id, &msg), 0);
    ck_assert_int_eq(meta_db_open(path, cluster, &id, &db, &msg), 0);
    return db;
}

/* Migrate in a child process that is killed before or after the commit. */
static void migrate_and_die(const char *path, bool commits)
{
    int status = 0;
    pid_t child = fork();

    if (child == 0) {
        struct meta_db *db = open_database(path);

        if (meta_db_begin(db) == 0 &&
            meta_migrate(db, FEATURE_LEVEL_MAX) == 0 &&
            (!commits || meta_db_commit(db) == 0)) {
            (void)raise(SIGKILL);
        }
        _exit(1);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert(WIFSIGNALED(status));
}

/* The level of the database, whose content must be that of the dump. */
static uint32_t check_release_database(const char *path)
{
    struct meta_fixture old = { .db = open_database(path) };
    uint32_t level = meta_db_feature_level(old.db);

    ck_assert_int_eq(meta_reader_open(old.db, &old.reader), 0);
    ck_assert_uint_eq(
        meta_fixture_attr(&old, meta_fixture_resolve(&old, "dir/small")).size,
        6);
    ck_assert_uint_eq(
        meta_fixture_attr(&old, meta_fixture_resolve(&old, "large")).size,
        100000);
    ck_assert_int_eq(meta_db_check(old.db), 0);
    meta_reader_close(old.reader);
    meta_db_close(old.db);
    return level;
}

START_TEST(a_released_database_is_migrated_wholly_or_not_at_all)
{
    char dir[] = "/tmp/gabion-migrate-XXXXXX";
    char path[64];

    ck_assert_ptr_nonnull(mkdtemp(dir));
    (void)snprintf(path, sizeof path, "%s/shard-0.db", dir);
    load_release_dump(path);
    migrate_and_die(path, false);
    ck_assert_uint_eq(check_release_database(path), FEATURE_LEVEL_BASE);
    migrate_and_die(path, true);
    ck_assert_uint_eq(check_release_database(path), FEATURE_LEVEL_MAX);
    meta_create_remove(path);
    ck_assert_int_eq(rmdir(dir), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_migrate");
    TCase *tcase = tcase_create("meta_migrate");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, a_migration_keeps_the_files_and_survives_reopening);
    tcase_add_test(tcase, repeated_lower_and_unknown_levels_change_nothing);
    tcase_add_test(tcase, a_rollback_restores_the_old_format);
    tcase_add_test(tcase, a_reader_is_old_until_the_migration_is_committed);
    tcase_add_test(tcase, the_index_of_cookies_gets_all_columns_of_an_entry);
    tcase_add_test(tcase, a_large_shard_keeps_its_index_of_cookies);
    tcase_add_test(tcase, older_replicas_stop_at_a_migration);
    tcase_add_test(tcase, a_client_cannot_migrate);
    tcase_add_test(tcase, a_released_database_is_migrated_wholly_or_not_at_all);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
