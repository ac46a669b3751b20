/* Whole-file steps in transactions. The test acts as the other shards; the
 * shard simulator runs complete transactions. */
#include <errno.h>
#include <sys/stat.h>

#include <check.h>

#include "cluster/validate/validate.h"
#include "storaged/meta/apply/whole_steps.h"
#include "tests/lib/whole_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned OTHER_SHARD = 5;

static uint64_t n_prepared;

/* Prepare one step for the other shard. */
static int prepare(Gabion__TxnStep *step)
{
    Gabion__TxnPrepare body = GABION__TXN_PREPARE__INIT;

    body.coordinator = OTHER_SHARD;
    body.number = ++n_prepared;
    body.session = f.session;
    body.step = &step;
    body.n_step = 1;
    return meta_fixture_apply_own(&f, GABION__OP__BODY_TXN_PREPARE, &body)
        ->error;
}

static void finish(bool is_committed)
{
    Gabion__TxnFinish body = GABION__TXN_FINISH__INIT;

    body.coordinator = OTHER_SHARD;
    body.number = n_prepared;
    body.commit = is_committed;
    ck_assert_int_eq(
        meta_fixture_apply_own(&f, GABION__OP__BODY_TXN_FINISH, &body)->error,
        0);
}

static Gabion__TxnStep name_step(const char *name, uint64_t ino)
{
    Gabion__TxnStep step = GABION__TXN_STEP__INIT;

    step.kind = TXN_STEP_NAME;
    step.ino = ROOT;
    step.name = meta_fixture_bytes(name);
    step.new_ino = ino;
    step.new_type = S_IFREG;
    return step;
}

/* Begin to replace "a", an inode of the other shard, with a new file. Returns
 * the transaction's number. */
static uint64_t begin_to_replace(struct publish *publish)
{
    Gabion__TxnStep link = name_step("a", REMOTE_INO);
    Gabion__TxnBegin begin = GABION__TXN_BEGIN__INIT;
    uint32_t shards[] = { 0, OTHER_SHARD };
    struct whole_steps whole;
    Gabion__TxnStep *steps[] = { &whole.steps[0], &whole.steps[1] };
    const Gabion__OpResult *result;

    ck_assert_int_eq(prepare(&link), 0);
    finish(true);
    publish_init(publish, "a");
    ck_assert_int_eq(publish_run(publish), ERR_CROSS_SHARD);
    whole_steps_of_publish(&publish->body, REMOTE_INO, S_IFREG, &whole);
    begin.shard = shards;
    begin.n_shard = 2;
    begin.step = steps;
    begin.n_step = 2;
    result = meta_fixture_run(&f, GABION__OP__BODY_TXN_BEGIN, &begin);
    ck_assert_int_eq(result->error, 0);
    return result->txn;
}

static int commit(uint64_t number)
{
    Gabion__TxnCommit body = GABION__TXN_COMMIT__INIT;

    body.number = number;
    return meta_fixture_apply_own(&f, GABION__OP__BODY_TXN_COMMIT, &body)
        ->error;
}

static void abort_txn(uint64_t number)
{
    Gabion__TxnAbort body = GABION__TXN_ABORT__INIT;

    body.number = number;
    ck_assert_int_eq(
        meta_fixture_apply_own(&f, GABION__OP__BODY_TXN_ABORT, &body)->error,
        0);
}

START_TEST(a_new_file_exists_only_after_the_commit)
{
    struct publish publish;
    uint64_t number = begin_to_replace(&publish);

    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM object"), 0);
    meta_fixture_reopen(&f);
    ck_assert_int_eq(commit(number), 0);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "a"), publish.body.ino);
    ck_assert_str_eq(meta_commit_layout(&f, publish.body.ino),
                     "0+100@1:0 100+3=abc");
    ck_assert_str_eq(whole_annotation(publish.body.ino), "new");
}
END_TEST

START_TEST(an_aborted_publish_leaves_its_objects_usable)
{
    struct publish publish;

    abort_txn(begin_to_replace(&publish));
    ck_assert_uint_eq(meta_fixture_resolve(&f, "a"), REMOTE_INO);
    publish.body.name = meta_fixture_bytes("b");
    ck_assert_int_eq(publish_run(&publish), 0);
}
END_TEST

START_TEST(an_object_refused_meanwhile_prevents_the_commit)
{
    Gabion__RefuseObjects refuse = GABION__REFUSE_OBJECTS__INIT;
    struct publish publish;
    uint64_t number = begin_to_replace(&publish);

    refuse.id = &publish.content.infos[0].id;
    refuse.n_id = 1;
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_REFUSE_OBJECTS, &refuse);
    ck_assert_int_eq(commit(number), EINVAL);
    abort_txn(number);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "a"), REMOTE_INO);
}
END_TEST

START_TEST(a_prepared_draft_is_not_reaped)
{
    uint64_t ino = whole_draft();
    struct whole_steps whole;
    struct publish publish;

    publish_init_existing(&publish, "a", GABION__PUBLISH_SOURCE__PUBLISH_DRAFT,
                          ino);
    publish.body.parent = REMOTE_INO;
    whole_steps_of_publish(&publish.body, 0, 0, &whole);
    ck_assert_int_eq(prepare(&whole.steps[1]), 0);
    whole_reap(ino);
    finish(true);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).nlink, 1);
    ck_assert_str_eq(whole_annotation(ino), "new");
}
END_TEST

START_TEST(a_checked_condition_holds_until_the_end)
{
    Gabion__TxnStep drop = GABION__TXN_STEP__INIT;
    Gabion__Condition condition = whole_condition(whole_file("a"), 2);

    drop.kind = TXN_STEP_DROP;
    drop.ino = condition.ino;
    drop.condition = &condition;
    ck_assert_int_eq(prepare(&drop), EUCLEAN);
    condition.content_version = 1;
    ck_assert_int_eq(prepare(&drop), 0);
    ck_assert_int_eq(meta_fixture_write(&f, drop.ino, 0, 1), EINPROGRESS);
    ck_assert_int_eq(whole_annotate(drop.ino, "new", ""), EINPROGRESS);
    finish(false);
}
END_TEST

START_TEST(a_participant_waits_for_its_migration)
{
    Gabion__TxnStep step = name_step("a", 0);

    meta_fixture_close(&f);
    meta_fixture_open(&f);
    step.old_ino = REMOTE_INO;
    step.mismatch = EIDRM;
    ck_assert_int_eq(prepare(&step), EAGAIN);
    whole_migrate();
    ck_assert_int_eq(prepare(&step), EIDRM);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_whole_txn");
    TCase *tcase = tcase_create("apply_whole_txn");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, whole_setup, whole_teardown);
    tcase_add_test(tcase, a_new_file_exists_only_after_the_commit);
    tcase_add_test(tcase, an_aborted_publish_leaves_its_objects_usable);
    tcase_add_test(tcase, an_object_refused_meanwhile_prevents_the_commit);
    tcase_add_test(tcase, a_prepared_draft_is_not_reaped);
    tcase_add_test(tcase, a_checked_condition_holds_until_the_end);
    tcase_add_test(tcase, a_participant_waits_for_its_migration);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
