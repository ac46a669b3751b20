/* The marks of journals. */
#include <errno.h>
#include <sys/stat.h>

#include <check.h>

#include "cluster/meta/session_number.h"
#include "storaged/meta/db/meta_journal.h"
#include "tests/lib/meta_commit.h"
#include "tests/run_suite.h"

constexpr unsigned WRITER = 77;
constexpr uint64_t JOURNAL = 0xfedcba9876543210;

static struct meta_fixture f;
static Gabion__Op header; /* of the next ops */
static uint64_t ino;

static void setup(void)
{
    meta_fixture_open(&f);
    meta_fixture_migrate(&f, FEATURE_LEVEL_JOURNALS - 1);
    ino = meta_fixture_file(&f, META_ROOT_INO, "f");
    gabion__op__init(&header);
    header.session = f.session;
    header.writer = WRITER;
    header.journal = JOURNAL;
}

static void migrate(void)
{
    meta_fixture_migrate(&f, FEATURE_LEVEL_JOURNALS);
}

static void teardown(void)
{
    meta_fixture_check_and_close(&f);
}

static const Gabion__OpResult *run(Gabion__Op op)
{
    op.sequence = ++f.sequence;
    return meta_fixture_apply(&f, &op);
}

static int create(const char *name, uint64_t change, bool is_late)
{
    Gabion__Create body = GABION__CREATE__INIT;
    Gabion__Op op = header;

    body.parent = META_ROOT_INO;
    body.name = meta_fixture_bytes(name);
    body.ino = f.next_ino++;
    body.mode = S_IFREG | 0644;
    body.exclusive = true;
    op.change = change;
    op.is_late = is_late;
    op.body_case = GABION__OP__BODY_CREATE;
    op.create = &body;
    return run(op)->error;
}

/* Write `length` bytes to the file. */
static int commit(uint64_t length, uint64_t last_change, bool is_late)
{
    Gabion__Op op = header;
    struct meta_commit c;

    meta_commit_init(&c, &f, 0);
    meta_commit_add(&c, ino, &(struct commit_piece){ .length = length },
                    length > 0, 0);
    c.files[0].mtime_ns = c.files[0].ctime_ns = 0;
    c.files[0].is_late = is_late;
    c.files[0].known_version = UINT64_MAX;
    c.files[0].last_change = last_change;
    op.body_case = GABION__OP__BODY_COMMIT_WRITES;
    op.commit_writes = &c.body;
    return run(op)->error;
}

static const Gabion__OpResult *query(void)
{
    Gabion__GiveLeases nothing = GABION__GIVE_LEASES__INIT;
    Gabion__Op op = header;

    op.replays = WRITER;
    op.body_case = GABION__OP__BODY_GIVE_LEASES;
    op.give_leases = &nothing;
    return run(op);
}

static int64_t n_file_rows(void)
{
    return meta_fixture_query(&f, "SELECT count(*) FROM journal_file");
}

START_TEST(without_a_replay_only_a_late_op_is_a_duplicate)
{
    ck_assert_int_eq(create("a", 5, false), 0);
    migrate();
    ck_assert_int_eq(create("b", 5, true), 0);
    ck_assert_int_eq(create("b", 7, true), EEXIST);
    meta_fixture_reopen(&f);
    ck_assert_int_eq(create("c", 5, true), ERR_DUPLICATE);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "c"), 0);
    ck_assert_int_eq(create("c", 4, false), 0);
    ck_assert_int_eq(create("d", 6, true), 0);
    header.journal++;
    ck_assert_int_eq(create("e", 6, true), 0);
}
END_TEST

/* The mount has sent these before it died, and they were delayed. */
START_TEST(a_change_that_a_replay_has_overtaken_is_a_duplicate)
{
    migrate();
    header.replays = WRITER;
    ck_assert_int_eq(create("a", 5, true), 0);
    ck_assert_int_eq(commit(3, 9, true), 0);
    header.replays = 0;
    ck_assert_int_eq(create("b", 4, false), ERR_DUPLICATE);
    ck_assert_int_eq(commit(5, 7, false), ERR_DUPLICATE);
    ck_assert_int_eq(commit(5, 10, false), 0);
}
END_TEST

START_TEST(data_is_marked_by_file_until_it_is_settled)
{
    const Gabion__JournalMarks *marks;

    migrate();
    ck_assert_int_eq(create("a", 20, false), 0);
    ck_assert_int_eq(commit(0, 9, true), 0); /* a mere check */
    ck_assert_int_eq(commit(3, 7, true), 0);
    ck_assert_int_eq(commit(3, 9, true), 0);
    ck_assert_int_eq(commit(5, 8, true), ERR_DUPLICATE);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).size, 3);
    marks = query()->marks;
    ck_assert(marks->n_ino == 1 && marks->ino[0] == ino);
    ck_assert(marks->last_change[0] == 9 && marks->last_op == 20);
    header.settled = 10;
    ck_assert_int_eq(commit(0, 0, false), 0);
    ck_assert_int_eq(n_file_rows(), 0);
    ck_assert_int_eq(commit(5, 9, true), ERR_DUPLICATE);
    ck_assert_int_eq(commit(5, 10, true), 0);
}
END_TEST

START_TEST(a_confined_client_has_marks_of_its_own)
{
    migrate();
    ck_assert_int_eq(commit(3, 9, false), 0);
    header.session = session_number_from(100, 1);
    meta_fixture_open_session(&f, header.session);
    f.sequence += 100;
    ck_assert_uint_eq(query()->marks->n_ino, 0);
    header.settled = 1000;
    ck_assert_int_eq(commit(0, 0, false), 0);
    header.session = f.session;
    ck_assert_uint_eq(query()->marks->settled, 0);
    ck_assert_int_eq(n_file_rows(), 1);
}
END_TEST

START_TEST(a_replay_fails_once_its_journal_has_made_room)
{
    migrate();
    ck_assert_int_eq(create("a", 5, false), 0);
    ck_assert_int_eq(
        meta_sql_change(&f.db->writer,
                        "WITH RECURSIVE n(i) AS (SELECT 2 UNION ALL"
                        " SELECT i + 1 FROM n WHERE i < ?1) INSERT INTO journal"
                        " SELECT 0, i, 100, 1000, 0, 0, 0, 0, 0, 0 FROM n",
                        SQL_VALUES(META_JOURNALS_MAX)),
        0);
    header.journal = 1;
    header.writer = WRITER + 1;
    ck_assert_int_eq(create("b", 5, false), 0);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM journal"),
                     META_JOURNALS_MAX);
    header.journal = JOURNAL;
    header.writer = header.replays = WRITER;
    ck_assert_int_eq(query()->error, ENOTRECOVERABLE);
    ck_assert_int_eq(create("c", 5, true), ENOTRECOVERABLE);
    header.replays = 0; /* the mount itself returns */
    ck_assert_int_eq(create("c", 8, true), 0);
    header.replays = WRITER;
    ck_assert_int_eq(commit(3, 7, true), ENOTRECOVERABLE);
    ck_assert_int_eq(commit(3, 9, true), 0);
}
END_TEST

/* With `_i`, the rows are of different files, so some must be forgotten. */
START_TEST(the_marks_of_files_are_bounded)
{
    migrate();
    ck_assert_int_eq(commit(3, 5, false), 0);
    ck_assert_int_eq(
        meta_sql_change(&f.db->writer,
                        "WITH RECURSIVE n(i) AS (SELECT 2 UNION ALL"
                        " SELECT i + 1 FROM n WHERE i < ?1) INSERT INTO"
                        " journal_file SELECT 0, ?2, i + 10, i * ?3 FROM n",
                        SQL_VALUES(META_JOURNAL_FILES_MAX, JOURNAL, _i)),
        0);
    ck_assert_int_eq(meta_sql_change(&f.db->writer,
                                     "UPDATE journal SET n_files = ?1",
                                     SQL_VALUES(META_JOURNAL_FILES_MAX)),
                     0);
    header.ended_ino = ino + 1;
    header.ended_change = 100000;
    ck_assert_int_eq(commit(0, 0, false), 0);
    ck_assert_int_eq(n_file_rows(), _i ? META_JOURNAL_FILES_MAX / 2 : 3);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT n_files FROM journal"),
                     n_file_rows());
    header.replays = WRITER;
    ck_assert_int_eq(commit(3, 5, true), _i ? ENOTRECOVERABLE : ERR_DUPLICATE);
}
END_TEST

START_TEST(a_lock_of_the_replayed_session_is_no_conflict)
{
    Gabion__LockFile lock = GABION__LOCK_FILE__INIT;

    migrate();
    lock.ino = ino;
    lock.whole = true;
    lock.type = 2;
    lock.last = INT64_MAX;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_LOCK_FILE, &lock)->error, 0);
    header.session = f.session + 1;
    meta_fixture_open_session(&f, header.session);
    f.sequence += 100;
    ck_assert_int_eq(commit(3, 5, true), EUCLEAN);
    header.replays = f.session;
    ck_assert_int_eq(commit(3, 5, true), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_journal");
    TCase *tcase = tcase_create("apply_journal");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, without_a_replay_only_a_late_op_is_a_duplicate);
    tcase_add_test(tcase, a_change_that_a_replay_has_overtaken_is_a_duplicate);
    tcase_add_test(tcase, data_is_marked_by_file_until_it_is_settled);
    tcase_add_test(tcase, a_confined_client_has_marks_of_its_own);
    tcase_add_test(tcase, a_replay_fails_once_its_journal_has_made_room);
    tcase_add_loop_test(tcase, the_marks_of_files_are_bounded, 0, 2);
    tcase_add_test(tcase, a_lock_of_the_replayed_session_is_no_conflict);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
