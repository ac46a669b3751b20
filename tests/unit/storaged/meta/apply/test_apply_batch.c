/* The steps of feature level 7, in a part that another shard has prepared. */
#include <errno.h>
#include <sys/stat.h>

#include <check.h>

#include "cluster/validate/validate.h"
#include "common/feature.h"
#include "common/op_flags.h"
#include "storaged/meta/trash/trash_read.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

constexpr uint32_t COORDINATOR = 5;
constexpr unsigned REMOTE_SLOT = 400;
constexpr uint64_t REMOTE_DIRECTORY =
    (uint64_t)REMOTE_SLOT << META_SLOT_SHIFT | 1;

static struct meta_fixture f;

static void setup(void)
{
    meta_fixture_open(&f);
    meta_fixture_migrate(&f, FEATURE_LEVEL_FULL_BATCHES);
}

static void teardown(void)
{
    meta_fixture_close(&f);
}

static Gabion__TxnStep step_of(enum txn_step kind, uint64_t ino)
{
    Gabion__TxnStep step = GABION__TXN_STEP__INIT;

    step.kind = kind;
    step.ino = ino;
    step.op = 1;
    step.now_ns = f.now_ns;
    return step;
}

static int prepare(Gabion__TxnStep **steps, size_t n)
{
    Gabion__TxnPrepare body = GABION__TXN_PREPARE__INIT;

    body.coordinator = COORDINATOR;
    body.number = 1;
    body.part = 1;
    body.session = f.session;
    body.n_step = n;
    body.step = steps;
    return meta_fixture_apply_own(&f, GABION__OP__BODY_TXN_PREPARE, &body)
        ->error;
}

static void finish(uint32_t n_ops)
{
    Gabion__TxnFinish body = GABION__TXN_FINISH__INIT;

    body.coordinator = COORDINATOR;
    body.number = 1;
    body.part = 1;
    body.commit = true;
    body.n_ops = n_ops;
    ck_assert_int_eq(
        meta_fixture_apply_own(&f, GABION__OP__BODY_TXN_FINISH, &body)->error,
        0);
}

static int64_t count_leases(void)
{
    return meta_fixture_query(&f, "SELECT count(*) FROM inode WHERE lease = 1");
}

static void close_session(void)
{
    Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;

    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CLOSE_SESSION, &body)->error, 0);
}

/* ------------------------------------------------------------------- files */

static int prepare_name(enum txn_step kind, uint64_t ino, uint64_t version)
{
    Gabion__TxnStep step = step_of(kind, ino);

    step.gained_parent = REMOTE_DIRECTORY;
    step.gained_name = meta_fixture_bytes("new");
    step.data_version = version;
    step.takes_lease = true;
    return prepare((Gabion__TxnStep *[]){ &step }, 1);
}

START_TEST(a_name_needs_its_data_and_brings_a_lease)
{
    enum txn_step kind = _i == 0 ? TXN_STEP_LINK : TXN_STEP_MOVE;
    uint64_t ino = meta_fixture_file(&f, META_ROOT_INO, "file");
    uint64_t version = meta_fixture_attr(&f, ino).data_version + 1;

    ck_assert_int_eq(prepare_name(kind, ino, version), EUCLEAN);
    ck_assert_int_eq(meta_fixture_write(&f, ino, 0, 4096), 0);
    ck_assert_int_eq(prepare_name(kind, ino, version), 0);
    ck_assert_int_eq(count_leases(), 0);
    finish(1);
    ck_assert_int_eq(count_leases(), 1);
}
END_TEST

START_TEST(a_shard_of_the_last_release_prepares_no_new_step)
{
    meta_fixture_close(&f);
    meta_fixture_open(&f);
    meta_fixture_reach_floor(&f);
    ck_assert_int_eq(prepare_name(TXN_STEP_LINK,
                                  meta_fixture_file(&f, META_ROOT_INO, "a"), 0),
                     EAGAIN);
}
END_TEST

/* ------------------------------------------------------------- directories */

/* Prepare a mkdir and a chmod of the new directory, which this returns. */
static uint64_t prepare_directory(void)
{
    Gabion__Create create = GABION__CREATE__INIT;
    Gabion__SetAttr set = GABION__SET_ATTR__INIT;
    uint64_t ino = f.next_ino++;
    Gabion__TxnStep name = step_of(TXN_STEP_NAME, META_ROOT_INO);
    Gabion__TxnStep make = step_of(TXN_STEP_MKDIR, ino);
    Gabion__TxnStep change = step_of(TXN_STEP_SET_ATTR, ino);

    create.parent = META_ROOT_INO;
    create.name = name.name = meta_fixture_bytes("new");
    create.ino = name.new_ino = set.ino = ino;
    create.mode = S_IFDIR | 0777;
    create.umask = 022;
    create.lease = true;
    name.new_type = S_IFDIR;
    make.create = &create;
    set.valid = SET_ATTR_MODE;
    set.mode = 0700;
    change.set_attr = &set;
    change.op = 2;
    ck_assert_int_eq(prepare((Gabion__TxnStep *[]){ &name, &make, &change }, 3),
                     0);
    return ino;
}

START_TEST(a_batch_ends_after_any_of_its_ops)
{
    uint64_t ino = prepare_directory();

    finish((uint32_t)_i);
    f.reads_as = f.session;
    ck_assert_uint_eq(meta_fixture_resolve(&f, "new"), ino);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).mode,
                      S_IFDIR | (_i == 1 ? 0755 : 0700));
    ck_assert_int_eq(count_leases(), 1);
    meta_fixture_check(&f);
}
END_TEST

START_TEST(a_session_that_has_ended_gets_no_lease)
{
    if (_i == 0) {
        (void)prepare_directory();
    } else {
        ck_assert_int_eq(
            prepare_name(TXN_STEP_LINK,
                         meta_fixture_file(&f, META_ROOT_INO, "file"), 0),
            0);
    }
    close_session();
    finish(1);
    ck_assert_int_eq(count_leases(), 0);
}
END_TEST

static int give_lease(uint64_t ino)
{
    Gabion__GiveLeases body = GABION__GIVE_LEASES__INIT;

    body.n_ino = 1;
    body.ino = &ino;
    return meta_fixture_run(&f, GABION__OP__BODY_GIVE_LEASES, &body)->error;
}

static int deliver_share(uint64_t directory)
{
    Gabion__ChangeUsage body = GABION__CHANGE_USAGE__INIT;
    Gabion__UsageShare share = GABION__USAGE_SHARE__INIT;

    share.slot = REMOTE_SLOT;
    share.directory = directory;
    share.files = 1;
    body.action = GABION__USAGE_ACTION__USAGE_DELIVER;
    body.n_share = 1;
    body.share = (Gabion__UsageShare *[]){ &share };
    return meta_fixture_apply_own(&f, GABION__OP__BODY_CHANGE_USAGE, &body)
        ->error;
}

static int read_trash_rule(uint64_t directory)
{
    Gabion__ReadTrashRequest request = GABION__READ_TRASH_REQUEST__INIT;
    Gabion__ReadTrashReply *reply;
    int error;

    request.directory = directory;
    ck_assert_int_eq(trash_read(f.reader, &request, &reply), 0);
    error = reply->error;
    gabion__read_trash_reply__free_unpacked(reply, nullptr);
    return error;
}

/* The coordinator has already moved files into it, and replied to the mount. */
static int create_numbered(uint64_t ino)
{
    Gabion__Create body = GABION__CREATE__INIT;

    body.parent = META_ROOT_INO;
    body.name = meta_fixture_bytes("other");
    body.ino = ino;
    body.mode = S_IFREG | 0644;
    return meta_fixture_run(&f, GABION__OP__BODY_CREATE, &body)->error;
}

START_TEST(what_needs_a_prepared_directory_waits_for_it)
{
    uint64_t ino = prepare_directory();

    ck_assert_int_eq(create_numbered(ino), EINPROGRESS);
    ck_assert_int_eq(give_lease(ino), EINPROGRESS);
    ck_assert_int_eq(give_lease(META_ROOT_INO), EINPROGRESS);
    ck_assert_int_eq(deliver_share(ino), EAGAIN);
    ck_assert_int_eq(read_trash_rule(ino), EINPROGRESS);
    finish(2);
    ck_assert_int_eq(give_lease(ino), 0);
    ck_assert_int_eq(count_leases(), 0);
    ck_assert_int_eq(deliver_share(ino), 0);
    ck_assert_int_eq(read_trash_rule(ino), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_batch");
    TCase *tcase = tcase_create("apply_batch");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_loop_test(tcase, a_name_needs_its_data_and_brings_a_lease, 0, 2);
    tcase_add_test(tcase, a_shard_of_the_last_release_prepares_no_new_step);
    tcase_add_loop_test(tcase, a_batch_ends_after_any_of_its_ops, 1, 3);
    tcase_add_loop_test(tcase, a_session_that_has_ended_gets_no_lease, 0, 2);
    tcase_add_test(tcase, what_needs_a_prepared_directory_waits_for_it);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
