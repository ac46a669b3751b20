/* Dormant sessions in the state machine. Session 1 has locked bytes 0 to 9. */
#include <errno.h>

#include <check.h>

#include "common/feature.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

constexpr int BEGINS = GABION__DORMANCY__DORMANCY_BEGINS;
constexpr int ENDS = GABION__DORMANCY__DORMANCY_ENDS;
constexpr int CLOSES = GABION__DORMANCY__DORMANCY_UNCHANGED;

static struct meta_fixture f;
static uint64_t sequences[3]; /* of the sessions, but the current one */
static uint64_t file;

static void become(uint64_t session)
{
    sequences[f.session] = f.sequence;
    f.session = session;
    f.sequence = sequences[session];
}

/* Request an exclusive lock on ten bytes. */
static const Gabion__OpResult *lock(uint64_t session,
                                    uint64_t first,
                                    bool waits)
{
    Gabion__LockFile body = GABION__LOCK_FILE__INIT;

    body.ino = file;
    body.type = 2;
    body.first = first;
    body.last = first + 9;
    body.waits = waits;
    become(session);
    return meta_fixture_run(&f, GABION__OP__BODY_LOCK_FILE, &body);
}

static int change(uint64_t session, Gabion__Dormancy dormancy)
{
    Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.expired = true;
    body.dormancy = dormancy;
    op.session = session;
    op.body_case = GABION__OP__BODY_CLOSE_SESSION;
    op.close_session = &body;
    return meta_fixture_apply(&f, &op)->error;
}

static int64_t n_locks(void)
{
    return meta_fixture_query(&f, "SELECT count(*) FROM file_lock");
}

static void open_at(uint32_t level)
{
    meta_fixture_open(&f);
    meta_fixture_migrate(&f, level);
    sequences[2] = 1;
    meta_fixture_open_session(&f, 2);
    file = meta_fixture_file(&f, META_ROOT_INO, "file");
    ck_assert_int_eq(lock(1, 0, false)->error, 0);
}

static void teardown(void)
{
    meta_fixture_check_and_close(&f);
}

START_TEST(a_conflict_with_a_dormant_lock_is_passed_to_the_leader)
{
    const Gabion__OpResult *result;

    open_at(FEATURE_LEVEL_DORMANCY);
    ck_assert_int_eq(change(1, BEGINS), 0);
    meta_fixture_reopen(&f);
    ck_assert_int_eq(lock(2, 10, false)->error, 0);
    result = lock(2, 0, _i == 1);
    ck_assert_int_eq(result->error, EINPROGRESS);
    ck_assert_uint_eq(result->leased, file);
    ck_assert_uint_eq(result->holder, 1);
    ck_assert_int_eq(change(1, CLOSES), 0);
    ck_assert_int_eq(lock(2, 0, false)->error, 0);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM meta"
                                            " WHERE key LIKE 'dormant:%'"),
                     0);
}
END_TEST

START_TEST(a_session_that_has_woken_has_its_locks)
{
    open_at(FEATURE_LEVEL_DORMANCY);
    ck_assert_int_eq(change(1, BEGINS), 0);
    ck_assert_int_eq(change(1, ENDS), 0);
    ck_assert_int_eq(lock(2, 0, false)->error, EBUSY);
}
END_TEST

START_TEST(a_dormant_session_neither_has_waiters_nor_waits)
{
    open_at(FEATURE_LEVEL_DORMANCY);
    ck_assert_int_eq(lock(2, 0, true)->error, EBUSY);
    ck_assert_int_eq(n_locks(), 2);
    ck_assert_int_eq(change(1, BEGINS), EBUSY);
    ck_assert_int_eq(change(2, BEGINS), 0);
    ck_assert_int_eq(n_locks(), 1);
    ck_assert_int_eq(change(1, BEGINS), 0);
}
END_TEST

START_TEST(an_object_of_a_dormant_session_ends_it)
{
    Gabion__CommitWrites body = GABION__COMMIT_WRITES__INIT;
    Gabion__FileWrite write = GABION__FILE_WRITE__INIT;
    const Gabion__OpResult *result;
    Gabion__ObjectInfo object;
    uint8_t id[16];

    open_at(FEATURE_LEVEL_DORMANCY);
    object = meta_fixture_object(&f, 100000, id);
    write.ino = file;
    body.object = (Gabion__ObjectInfo *[]){ &object };
    body.file = (Gabion__FileWrite *[]){ &write };
    body.n_object = body.n_file = 1;
    ck_assert_int_eq(change(1, BEGINS), 0);
    become(2);
    result = meta_fixture_run(&f, GABION__OP__BODY_COMMIT_WRITES, &body);
    ck_assert_int_eq(result->error, EINPROGRESS);
    ck_assert_uint_eq(result->holder, 1);
}
END_TEST

static int read_error(uint64_t session, uint64_t ino)
{
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    Gabion__AttrReply *reply;
    int error;

    request.session = session;
    request.ino = ino;
    ck_assert_int_eq(meta_read_attr(f.reader, &request, &reply), 0);
    error = reply->error;
    gabion__attr_reply__free_unpacked(reply, nullptr);
    return error;
}

START_TEST(only_a_read_without_a_session_passes_a_dormant_lease)
{
    Gabion__TakeLease body = GABION__TAKE_LEASE__INIT;

    open_at(FEATURE_LEVEL_DORMANCY);
    body.ino = meta_fixture_directory(&f, META_ROOT_INO, "directory");
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_TAKE_LEASE, &body)->error, 0);
    ck_assert_int_eq(read_error(0, body.ino), EINPROGRESS);
    ck_assert_int_eq(change(1, BEGINS), 0);
    ck_assert_int_eq(read_error(0, body.ino), 0);
    ck_assert_int_eq(read_error(2, body.ino), EINPROGRESS);
}
END_TEST

START_TEST(the_session_of_a_dead_mount_leaves_receipts)
{
    Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;

    open_at(FEATURE_LEVEL_DORMANCY);
    f.sequence = INT64_MAX - 1;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CLOSE_SESSION, &body)->error, 0);
    ck_assert_int_gt(meta_fixture_query(&f, "SELECT count(*) FROM receipt"), 0);
}
END_TEST

START_TEST(dormancy_needs_its_level)
{
    open_at(FEATURE_LEVEL_DORMANCY - 1);
    ck_assert_int_eq(change(1, BEGINS), EOPNOTSUPP);
    ck_assert_int_eq(n_locks(), 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_dormancy");
    TCase *tcase = tcase_create("apply_dormancy");

    tcase_add_checked_fixture(tcase, nullptr, teardown);
    tcase_add_loop_test(
        tcase, a_conflict_with_a_dormant_lock_is_passed_to_the_leader, 0, 2);
    tcase_add_test(tcase, a_session_that_has_woken_has_its_locks);
    tcase_add_test(tcase, a_dormant_session_neither_has_waiters_nor_waits);
    tcase_add_test(tcase, an_object_of_a_dormant_session_ends_it);
    tcase_add_test(tcase, only_a_read_without_a_session_passes_a_dormant_lease);
    tcase_add_test(tcase, the_session_of_a_dead_mount_leaves_receipts);
    tcase_add_test(tcase, dormancy_needs_its_level);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
