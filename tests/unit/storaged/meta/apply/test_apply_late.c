/* Ops that have outlived their lease, and ops that depend on others. */
#include <errno.h>

#include <check.h>

#include "common/feature.h"
#include "storaged/meta/db/meta_receipt.h"
#include "tests/lib/meta_commit.h"
#include "tests/run_suite.h"

/* The mount under test. The fixture's own ops have another writer. */
constexpr unsigned WRITER = 77;

static struct meta_fixture f;
static Gabion__SeenVersions seen;

static void setup(void)
{
    Gabion__Migrate migrate = GABION__MIGRATE__INIT;

    meta_fixture_open(&f);
    migrate.feature_level = FEATURE_LEVEL_MAX;
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_MIGRATE, &migrate);
    gabion__seen_versions__init(&seen);
    seen.ino = meta_fixture_file(&f, META_ROOT_INO, "f");
    ck_assert_int_eq(meta_fixture_write(&f, seen.ino, 0, 100), 0);
    ck_assert_int_eq(meta_fixture_set_xattr(&f, seen.ino, "user.a", "", 0, 0),
                     0);
    seen.data_version = meta_fixture_attr(&f, seen.ino).data_version;
    seen.attr_version = meta_fixture_attr(&f, seen.ino).attr_version;
}

static void teardown(void)
{
    meta_fixture_check_and_close(&f);
}

static int run(Gabion__Op *op)
{
    op->session = f.session;
    op->sequence = ++f.sequence;
    op->writer = WRITER;
    return meta_fixture_apply(&f, op)->error;
}

static int unlink_late(uint64_t depends_on)
{
    Gabion__SeenVersions *list = &seen;
    Gabion__Unlink body = GABION__UNLINK__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.parent = META_ROOT_INO;
    body.name = meta_fixture_bytes("f");
    op.depends_on = depends_on;
    op.is_late = true;
    op.held_open = true;
    op.seen = &list;
    op.n_seen = 1;
    op.body_case = GABION__OP__BODY_UNLINK;
    op.unlink = &body;
    return run(&op);
}

/* Write three bytes as the mount, or as the shard does when it moves data. */
static int commit(bool is_late, bool is_by_shard)
{
    Gabion__Op op = GABION__OP__INIT;
    struct meta_commit c;

    meta_commit_init(&c, &f, 0);
    meta_commit_add(&c, seen.ino, &(struct commit_piece){ .length = 3 }, 1, 0);
    c.files[0].is_late = is_late;
    c.files[0].known_version = seen.data_version;
    op.body_case = GABION__OP__BODY_COMMIT_WRITES;
    op.commit_writes = &c.body;
    return is_by_shard ? meta_fixture_apply(&f, &op)->error : run(&op);
}

START_TEST(own_writes_and_moves_by_the_shard_are_no_conflict)
{
    ck_assert_int_eq(commit(false, true), 0);
    ck_assert_int_eq(commit(true, false), 0);
    ck_assert_int_eq(commit(true, false), 0);
    ck_assert_int_eq(unlink_late(0), 0);
}
END_TEST

/* With an end, the commit is a conditional write. */
START_TEST(a_compaction_by_another_mount_is_no_conflict)
{
    int expected = _i == 0 ? 0 : EUCLEAN;
    struct meta_commit c;

    meta_commit_init(&c, &f, 0);
    meta_commit_add(&c, seen.ino, &(struct commit_piece){ .length = 3 }, 1,
                    _i == 0 ? 0 : 3);
    c.files[0].is_copy = true;
    c.files[0].known_version = seen.data_version;
    ck_assert_int_eq(meta_commit_run(&c), 0);
    ck_assert_int_eq(commit(true, false), expected);
    ck_assert_int_eq(unlink_late(0), expected);
}
END_TEST

/* Mounts make a commit conditional if its blocks are not synced yet. */
START_TEST(only_the_remover_can_write_after_a_late_removal)
{
    struct meta_commit c;

    ck_assert_int_eq(unlink_late(0), 0);
    ck_assert_int_eq(meta_fixture_set_xattr(&f, seen.ino, "user.b", "", 0, 0),
                     0);
    meta_commit_init(&c, &f, 0);
    meta_commit_add(&c, seen.ino, &(struct commit_piece){ .length = 3 }, 1, 3);
    c.files[0].is_copy = _i == 1;
    c.files[0].known_version = seen.data_version;
    ck_assert_int_eq(meta_commit_run(&c), ESTALE);
    ck_assert_int_eq(meta_fixture_clone(&f, seen.ino, 0, seen.ino, 200, 3),
                     ENOENT);
    ck_assert_int_eq(commit(false, false), 0);
    ck_assert_int_eq(commit(false, true), 0);
}
END_TEST

START_TEST(an_own_write_does_not_hide_that_of_another_client)
{
    ck_assert_int_eq(_i == 0   ? meta_fixture_write(&f, seen.ino, 0, 100)
                     : _i == 1 ? meta_fixture_set_size(&f, seen.ino, 5)
                               : meta_fixture_allocate(&f, seen.ino, 0, 5, 2),
                     0);
    ck_assert_int_eq(commit(false, false), 0);
    meta_fixture_reopen(&f);
    ck_assert_int_eq(commit(true, false), EUCLEAN);
    ck_assert_int_eq(unlink_late(0), EUCLEAN);
}
END_TEST

START_TEST(a_new_xattr_stops_a_removal_but_no_write)
{
    ck_assert_int_eq(meta_fixture_set_xattr(&f, seen.ino, "user.b", "", 0, 0),
                     0);
    ck_assert_int_eq(commit(true, false), 0);
    ck_assert_int_eq(unlink_late(0), EUCLEAN);
}
END_TEST

START_TEST(an_op_needs_the_success_of_the_one_that_it_depends_on)
{
    uint64_t succeeded = f.sequence;

    ck_assert_int_eq(meta_fixture_link(&f, seen.ino, META_ROOT_INO, "f"),
                     EEXIST);
    ck_assert_int_eq(unlink_late(f.sequence), ECANCELED);
    ck_assert_int_eq(unlink_late(++f.sequence),
                     ECANCELED); /* it never arrived */
    ck_assert_int_eq(unlink_late(succeeded), 0);
}
END_TEST

/* 1: the op was applied; 0: it was not; or -errno. */
static int probe(uint64_t sequence)
{
    Gabion__GiveLeases nothing = GABION__GIVE_LEASES__INIT;
    Gabion__Op op = GABION__OP__INIT;
    const Gabion__OpResult *result;

    op.session = f.session;
    op.sequence = sequence;
    op.body_case = GABION__OP__BODY_GIVE_LEASES;
    op.give_leases = &nothing;
    result = meta_fixture_apply(&f, &op);
    return result->error != 0 ? -result->error : result->n_attr > 0;
}

static void expire(void)
{
    Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.expired = true;
    op.body_case = GABION__OP__BODY_CLOSE_SESSION;
    op.close_session = &body;
    ck_assert_int_eq(run(&op), 0);
}

START_TEST(receipts_show_which_ops_of_an_expired_session_were_applied)
{
    uint64_t first = f.sequence + META_RECEIPT_OPS_MAX;

    f.sequence = first - 1;
    ck_assert_int_eq(unlink_late(0), 0);
    ck_assert_int_eq(unlink_late(0), ENOENT);
    ck_assert_int_eq(probe(first + 2), 0);
    expire();
    ck_assert_int_eq(probe(first - META_RECEIPT_OPS_MAX), -ESTALE);
    ck_assert_int_eq(probe(first), 1);
    for (uint64_t i = 1; i < 4; i++) {
        ck_assert_int_eq(probe(first + i), 0);
    }
    ck_assert_int_eq(unlink_late(0), ESTALE);
}
END_TEST

START_TEST(the_receipts_of_the_oldest_session_make_room)
{
    ck_assert_int_eq(
        meta_sql_change(
            &f.db->writer,
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL"
            " SELECT i + 1 FROM n WHERE i < ?1)"
            " INSERT INTO receipt_session SELECT i, -i, 0, 1 FROM n",
            (int64_t[]){ META_RECEIPT_SESSIONS_MAX }, 1),
        0);
    expire();
    ck_assert_int_eq(
        meta_fixture_query(&f, "SELECT min(number) FROM receipt_session"), 2);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_late");
    TCase *tcase = tcase_create("apply_late");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, own_writes_and_moves_by_the_shard_are_no_conflict);
    tcase_add_loop_test(
        tcase, an_own_write_does_not_hide_that_of_another_client, 0, 3);
    tcase_add_loop_test(tcase, a_compaction_by_another_mount_is_no_conflict, 0,
                        2);
    tcase_add_loop_test(tcase, only_the_remover_can_write_after_a_late_removal,
                        0, 2);
    tcase_add_test(tcase, a_new_xattr_stops_a_removal_but_no_write);
    tcase_add_test(tcase,
                   an_op_needs_the_success_of_the_one_that_it_depends_on);
    tcase_add_test(tcase,
                   receipts_show_which_ops_of_an_expired_session_were_applied);
    tcase_add_test(tcase, the_receipts_of_the_oldest_session_make_room);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
