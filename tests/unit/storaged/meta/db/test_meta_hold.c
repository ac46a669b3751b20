/* Holds of backups: which objects a shard keeps, and for how long. */
#include <errno.h>

#include <check.h>

#include "common/feature.h"
#include "storaged/meta/db/meta_hold.h"
#include "storaged/meta/query/meta_read_hold.h"
#include "storaged/meta/query/meta_read_repair.h"
#include "storaged/meta/query/meta_read_verdict.h"
#include "tests/lib/whole_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned SIZE = 10000;
constexpr int HOLD_MS = 1000;

#define HOLD(name) GABION__HOLD_ACTION__HOLD_##name

static uint64_t file;
static struct object_id first; /* the file's object, from before the upgrade */

static int run_own(Gabion__Op__BodyCase which, void *body)
{
    return meta_fixture_apply_own(&f, which, body)->error;
}

/* Replace the file's object with a new one. */
static struct object_id overwrite(void)
{
    ck_assert_int_eq(meta_fixture_write(&f, file, 0, SIZE), 0);
    return (struct object_id){ f.session, f.serial };
}

static void setup(void)
{
    Gabion__Migrate migrate = GABION__MIGRATE__INIT;

    whole_setup();
    file = meta_fixture_file(&f, ROOT, "file");
    first = overwrite();
    migrate.feature_level = FEATURE_LEVEL_FLOOR;
    ck_assert_int_eq(run_own(GABION__OP__BODY_MIGRATE, &migrate), 0);
}

static int try_change(Gabion__HoldAction action, uint64_t id)
{
    Gabion__ChangeHold body = GABION__CHANGE_HOLD__INIT;

    body.action = action;
    body.id = id;
    body.ms = HOLD_MS;
    return run_own(GABION__OP__BODY_CHANGE_HOLD, &body);
}

/* Each change arrives twice, as after a lost reply. */
static void change(Gabion__HoldAction action, uint64_t id)
{
    ck_assert_int_eq(try_change(action, id), 0);
    ck_assert_int_eq(try_change(action, id), 0);
}

static void back_up(uint64_t id)
{
    change(HOLD(OPEN), id);
    change(HOLD(SEAL), id);
    change(HOLD(SUPERSEDE), id);
}

static struct meta_holds holds(void)
{
    struct meta_holds found;

    ck_assert_int_eq(meta_read_holds(f.reader, &found), 0);
    return found;
}

static void age(uint64_t ms, uint64_t stamp)
{
    Gabion__ChangeHold body = GABION__CHANGE_HOLD__INIT;

    body.action = HOLD(AGE);
    body.ms = ms;
    body.stamp = stamp;
    ck_assert_int_eq(run_own(GABION__OP__BODY_CHANGE_HOLD, &body), 0);
}

/* Whether nodes may delete the object's blocks after a sweep. */
static bool is_garbage(struct object_id id)
{
    uint32_t verdict;
    uint64_t layout;

    change(HOLD(SWEEP), 0);
    ck_assert_int_eq(meta_read_verdicts(f.reader, &id, 1, &verdict, &layout),
                     0);
    return verdict == OBJECT_GARBAGE;
}

START_TEST(only_objects_that_were_live_during_the_backup_are_kept)
{
    struct object_id before = overwrite();
    struct object_id during;
    struct object_id after;

    change(HOLD(OPEN), 1);
    during = overwrite();
    change(HOLD(SEAL), 1);
    meta_fixture_reopen(&f);
    after = overwrite();
    change(HOLD(SEAL), 1);
    (void)overwrite();
    ck_assert(!is_garbage(before) && !is_garbage(during));
    ck_assert(is_garbage(first) && is_garbage(after));
}
END_TEST

START_TEST(the_next_backup_releases_what_it_does_not_need)
{
    struct object_id second;

    back_up(1);
    second = overwrite();
    change(HOLD(OPEN), 2);
    (void)overwrite();
    change(HOLD(SEAL), 2);
    ck_assert(!is_garbage(first));
    change(HOLD(SUPERSEDE), 2);
    ck_assert(is_garbage(first) && !is_garbage(second));
}
END_TEST

START_TEST(a_failed_backup_takes_nothing_from_the_last_one)
{
    struct object_id second;

    back_up(1);
    change(HOLD(OPEN), 2);
    second = overwrite();
    (void)overwrite();
    change(HOLD(END), 2);
    ck_assert_int_eq(try_change(HOLD(RENEW), 2), ESTALE);
    ck_assert_int_eq(try_change(HOLD(SEAL), 2), ESTALE);
    change(HOLD(SUPERSEDE), 2);
    ck_assert(!is_garbage(first) && is_garbage(second));
}
END_TEST

START_TEST(concurrent_backups_do_not_supersede_each_other)
{
    change(HOLD(OPEN), 1);
    (void)overwrite();
    back_up(2);
    change(HOLD(SEAL), 1);
    change(HOLD(SUPERSEDE), 1);
    change(HOLD(SUPERSEDE), 2);
    ck_assert_int_eq(holds().left_ms_min, HOLD_MS);
}
END_TEST

START_TEST(time_is_deducted_once_and_ends_a_hold)
{
    uint64_t stamp;

    back_up(1);
    (void)overwrite();
    stamp = holds().stamp;
    age(HOLD_MS - 1, stamp);
    age(HOLD_MS - 1, stamp);
    ck_assert(!is_garbage(first));
    age(2, holds().stamp);
    ck_assert(is_garbage(first));
    ck_assert_uint_eq(holds().stamp, 0);
}
END_TEST

START_TEST(objects_are_released_in_steps)
{
    change(HOLD(OPEN), 1);
    for (unsigned i = 0; i <= META_HOLD_SWEEP_MAX; i++) {
        (void)overwrite();
    }
    change(HOLD(END_ALL), 0);
    ck_assert_int_eq(try_change(HOLD(SWEEP), 0), 0);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM kept"), 1);
    ck_assert_uint_ge(holds().kept_size, SIZE);
    ck_assert_int_eq(try_change(HOLD(SWEEP), 0), 0);
    ck_assert_uint_eq(holds().kept_size, 0);
}
END_TEST

START_TEST(a_repeated_commit_does_not_revive_a_kept_object)
{
    struct object_id second;

    back_up(1);
    second = overwrite();
    f.serial = first.serial - 1;
    (void)overwrite();
    ck_assert(!is_garbage(second));
}
END_TEST

START_TEST(an_object_is_kept_after_its_last_loan_and_not_lent_again)
{
    Gabion__LendObjects lend = GABION__LEND_OBJECTS__INIT;
    Gabion__EndLoans end = GABION__END_LOANS__INIT;
    Gabion__Loan loan = GABION__LOAN__INIT;
    Gabion__Loan *loans = &loan;
    uint8_t id[OBJECT_ID_SIZE];

    object_id_encode(&first, id);
    loan.id = (ProtobufCBinaryData){ sizeof id, id };
    loan.borrower = lend.borrower = 1;
    lend.id = &loan.id;
    end.loan = &loans;
    lend.n_id = end.n_loan = 1;
    loan.number =
        meta_fixture_run(&f, GABION__OP__BODY_LEND_OBJECTS, &lend)->loan;
    (void)overwrite();
    back_up(1);
    ck_assert_int_eq(run_own(GABION__OP__BODY_END_LOANS, &end), 0);
    ck_assert(!is_garbage(first));
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_LEND_OBJECTS, &lend)->error,
        ERR_MUST_COPY);
}
END_TEST

static uint64_t n_lost(void)
{
    Gabion__ShardStatsReply *stats;
    uint64_t n;

    ck_assert_int_eq(meta_read_stats(f.reader, &stats), 0);
    n = stats->n_lost;
    ck_assert((n > 0) == (stats->margin < 0));
    gabion__shard_stats_reply__free_unpacked(stats, nullptr);
    return n;
}

START_TEST(a_kept_object_is_repaired_but_its_loss_is_no_damage)
{
    Gabion__MarkObjects mark = GABION__MARK_OBJECTS__INIT;
    Gabion__MarkedObject marked = GABION__MARKED_OBJECT__INIT;
    Gabion__MarkedObject *list = &marked;
    struct meta_stored_object object;
    uint8_t id[OBJECT_ID_SIZE];
    size_t n;

    back_up(1);
    object_id_encode(&first, id);
    marked.id = (ProtobufCBinaryData){ sizeof id, id };
    marked.lacking = 3;
    mark.object = &list;
    mark.n_object = 1;
    ck_assert_int_eq(run_own(GABION__OP__BODY_MARK_OBJECTS, &mark), 0);
    ck_assert_uint_eq(n_lost(), 1);
    ck_assert_int_eq(meta_fixture_set_size(&f, file, 0), 0);
    ck_assert_uint_eq(n_lost(), 0);
    ck_assert_int_eq(
        meta_read_repairs(f.reader, INT64_MAX, nullptr, 1, &object, &n), 0);
    ck_assert(n == 1 && object.is_live);
    ck_assert_int_eq(
        meta_read_used_objects(f.reader, false, nullptr, 1, &object, &n), 0);
    ck_assert_uint_eq(n, 0);
}
END_TEST

START_TEST(a_restored_shard_holds_only_the_objects_of_its_files)
{
    struct object_id restored;
    struct object_id newer;

    back_up(1);
    restored = overwrite();
    change(HOLD(OPEN), 2);
    ck_assert_int_eq(meta_db_begin(f.db), 0);
    ck_assert_int_eq(meta_hold_restart(f.db, HOLD_MS), 0);
    ck_assert_int_eq(meta_db_commit(f.db), 0);
    newer = overwrite();
    (void)overwrite();
    ck_assert(is_garbage(first) && !is_garbage(restored) && is_garbage(newer));
}
END_TEST

START_TEST(mounts_and_unknown_actions_change_no_hold)
{
    Gabion__ChangeHold body = GABION__CHANGE_HOLD__INIT;

    back_up(1);
    body.action = HOLD(END_ALL);
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CHANGE_HOLD, &body)->error,
        EINVAL);
    ck_assert_int_eq(try_change(HOLD(NO_ACTION), 1), EINVAL);
    ck_assert_int_eq(try_change(HOLD(SWEEP) + 1, 1), EINVAL);
    ck_assert_int_eq(holds().left_ms_min, HOLD_MS);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_hold");
    TCase *tcase = tcase_create("meta_hold");

    tcase_add_checked_fixture(tcase, setup, whole_teardown);
    tcase_set_timeout(tcase, 120);
    tcase_add_test(tcase,
                   only_objects_that_were_live_during_the_backup_are_kept);
    tcase_add_test(tcase, the_next_backup_releases_what_it_does_not_need);
    tcase_add_test(tcase, a_failed_backup_takes_nothing_from_the_last_one);
    tcase_add_test(tcase, concurrent_backups_do_not_supersede_each_other);
    tcase_add_test(tcase, time_is_deducted_once_and_ends_a_hold);
    tcase_add_test(tcase, objects_are_released_in_steps);
    tcase_add_test(tcase, a_repeated_commit_does_not_revive_a_kept_object);
    tcase_add_test(tcase,
                   an_object_is_kept_after_its_last_loan_and_not_lent_again);
    tcase_add_test(tcase, a_kept_object_is_repaired_but_its_loss_is_no_damage);
    tcase_add_test(tcase, a_restored_shard_holds_only_the_objects_of_its_files);
    tcase_add_test(tcase, mounts_and_unknown_actions_change_no_hold);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
