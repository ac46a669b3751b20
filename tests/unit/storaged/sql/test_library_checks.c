/* The checks of SQLite and libraft with which a node starts. */
#include <errno.h>
#include <string.h>

#include <check.h>
#include <sqlite3.h>

#include "storaged/raft/raft_library.h"
#include "storaged/sql/sql_self_check.h"
#include "tests/run_suite.h"

typeof(sqlite3_exec) __real_sqlite3_exec, __wrap_sqlite3_exec;

/* Statements that make SQLite behave like another version. May be NULL. */
static const char *change;

int __wrap_sqlite3_exec(sqlite3 *handle,
                        const char *sql,
                        int (*callback)(void *, int, char **, char **),
                        void *context,
                        char **ret_text)
{
    if (change != nullptr && strstr(sql, "INSERT") != nullptr) {
        ck_assert_int_eq(
            __real_sqlite3_exec(handle, change, nullptr, nullptr, nullptr),
            SQLITE_OK);
    }
    return __real_sqlite3_exec(handle, sql, callback, context, ret_text);
}

START_TEST(the_installed_libraries_pass)
{
    struct errmsg msg = { "" };

    change = nullptr;
    ck_assert_msg(sql_self_check(&msg) == 0, "%s", msg.text);
    ck_assert_msg(raft_library_check(&msg) == 0, "%s", msg.text);
}
END_TEST

START_TEST(a_commit_without_its_sync_is_refused)
{
    struct errmsg msg = { "" };

    change = "PRAGMA synchronous = NORMAL";
    ck_assert_int_eq(sql_self_check(&msg), -ENOTSUP);
    ck_assert_ptr_nonnull(
        strstr(msg.text, "handles a commit in an unknown way"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("library_checks");
    TCase *tc = tcase_create("start");

    tcase_add_test(tc, the_installed_libraries_pass);
    tcase_add_test(tc, a_commit_without_its_sync_is_refused);
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
