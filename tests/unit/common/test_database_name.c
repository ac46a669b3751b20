/* The names of the files that SQLite and LMDB keep beside a database. */
#include <check.h>

#include "common/database_name.h"
#include "tests/run_suite.h"

static const struct {
    const char *name;
    size_t stem_length;
    enum database_role role;
    bool is_sqlite;
} names[] = {
    { "app.db-journal", 6, DATABASE_SQLITE_JOURNAL, true },
    { "app.db-wal", 6, DATABASE_SQLITE_WAL, true },
    { "a-shm", 1, DATABASE_SQLITE_WAL_INDEX, true },
    { "a-wal-shm", 5, DATABASE_SQLITE_WAL_INDEX, true },
    { "lock.mdb-wal", 8, DATABASE_SQLITE_WAL, true },
    { "store-lock", 5, DATABASE_LMDB_LOCK, false },
    { "-lock", 0, DATABASE_LMDB_LOCK, false },
    { "lock.mdb", 0, DATABASE_LMDB_LOCK, false },
    { "", .role = DATABASE_NO_ROLE },
    { "-journal", .role = DATABASE_NO_ROLE },
    { "-wal", .role = DATABASE_NO_ROLE },
    { "-shm", .role = DATABASE_NO_ROLE },
    { "app.db", .role = DATABASE_NO_ROLE },
    { "app.db-WAL", .role = DATABASE_NO_ROLE },
    { "app.db-wal2", .role = DATABASE_NO_ROLE },
    { "data.mdb", .role = DATABASE_NO_ROLE },
    { "clock.mdb", .role = DATABASE_NO_ROLE },
    { "index.lock", .role = DATABASE_NO_ROLE },
};

START_TEST(a_name_shows_its_role_and_its_database)
{
    const struct database_name file = database_name_parse(names[_i].name);

    ck_assert_int_eq(file.role, names[_i].role);
    ck_assert_uint_eq(file.stem_length, names[_i].stem_length);
    ck_assert(database_name_is_sqlite(file.role) == names[_i].is_sqlite);
}
END_TEST

static const struct {
    const char *name;
    const char *database;
    enum database_role role;
    bool belongs;
} pairs[] = {
    { "app.db-journal", "app.db", DATABASE_SQLITE_JOURNAL, true },
    { "app.db-journal", "app", DATABASE_SQLITE_JOURNAL, false },
    { "app.db-journal", "app.db-", DATABASE_SQLITE_JOURNAL, false },
    { "app.db-journal", "top.db", DATABASE_SQLITE_JOURNAL, false },
    { "app.db-wal", "app.db", DATABASE_SQLITE_JOURNAL, false },
    { "app.db", "app.db", DATABASE_NO_ROLE, false },
    { "store-lock", "store", DATABASE_LMDB_LOCK, true },
    { "store-lock", "data.mdb", DATABASE_LMDB_LOCK, false },
    { "data.mdb-lock", "data.mdb", DATABASE_LMDB_LOCK, true },
    { "lock.mdb", "data.mdb", DATABASE_LMDB_LOCK, true },
    { "lock.mdb", "store", DATABASE_LMDB_LOCK, false },
    { "lock.mdb", "", DATABASE_LMDB_LOCK, false },
};

START_TEST(a_file_belongs_to_one_database_in_one_role)
{
    ck_assert(database_name_belongs_to(pairs[_i].name, pairs[_i].role,
                                       pairs[_i].database) ==
              pairs[_i].belongs);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("database_name");
    TCase *tcase = tcase_create("database_name");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, a_name_shows_its_role_and_its_database, 0,
                        sizeof names / sizeof *names);
    tcase_add_loop_test(tcase, a_file_belongs_to_one_database_in_one_role, 0,
                        sizeof pairs / sizeof *pairs);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
