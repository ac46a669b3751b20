/* Locks of files in the state machine. Owners 0 and 1 are of session 1, 2 and 3
 * of session 2. */
#include <errno.h>
#include <stdlib.h>

#include <check.h>

#include "common/feature.h"
#include "storaged/meta/check/meta_check.h"
#include "tests/lib/lock_model.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

#define N_STEPS 2000u

#define NONE      0u
#define SHARED    1u
#define EXCLUSIVE 2u

static struct meta_fixture f;
static uint64_t sequences[3]; /* of the sessions, but the current one */
static uint64_t file;

static void become(uint64_t session)
{
    sequences[f.session] = f.sequence;
    f.session = session;
    f.sequence = sequences[session];
}

static Gabion__LockFile lock_of(uint64_t owner,
                                uint32_t type,
                                uint64_t first,
                                uint64_t last)
{
    Gabion__LockFile lock = GABION__LOCK_FILE__INIT;

    lock.ino = file;
    lock.owner = owner;
    lock.type = type;
    lock.first = first;
    lock.last = last;
    lock.pid = (uint32_t)owner + 100;
    return lock;
}

/* Errno of the op. */
static int set(uint64_t owner, uint32_t type, uint64_t first, uint64_t last)
{
    Gabion__LockFile lock = lock_of(owner, type, first, last);

    become(1 + owner / 2);
    return meta_fixture_run(&f, GABION__OP__BODY_LOCK_FILE, &lock)->error;
}

/* The lock that is in the way; zeros when there is none. */
static Gabion__LockFile find(uint64_t owner,
                             uint32_t type,
                             uint64_t first,
                             uint64_t last)
{
    Gabion__LockFile lock = lock_of(owner, type, first, last);
    Gabion__FindLockRequest request = GABION__FIND_LOCK_REQUEST__INIT;
    Gabion__LockFile found = GABION__LOCK_FILE__INIT;
    Gabion__FindLockReply *reply;

    request.lock = &lock;
    request.session = 1 + owner / 2;
    ck_assert_int_eq(meta_read_file_lock(f.reader, &request, &reply), 0);
    if (reply->lock != NULL) {
        found = *reply->lock;
        ck_assert_uint_eq(reply->session, 1 + found.owner / 2);
    }
    gabion__find_lock_reply__free_unpacked(reply, NULL);
    return found;
}

static int64_t n_rows(void)
{
    return meta_fixture_query(&f, "SELECT count(*) FROM file_lock");
}

static void setup(void)
{
    meta_fixture_open(&f);
    sequences[2] = 1;
    meta_fixture_open_session(&f, 2);
    file = meta_fixture_file(&f, META_ROOT_INO, "file");
}

static void teardown(void)
{
    meta_fixture_check_and_close(&f);
}

/* -------------------------------------------------------------- by the model
 */

START_TEST(each_byte_has_the_latest_lock_of_its_owner)
{
    struct lock_model model = { 0 };

    srand((unsigned)_i);
    for (unsigned step = 0; step < N_STEPS; step++) {
        struct lock_wish wish = lock_wish_draw();
        bool ok = lock_model_may(&model, &wish);

        if (wish.type != NONE) {
            ck_assert_msg(
                (find(wish.owner, wish.type, wish.first, wish.last).type ==
                 NONE) == ok,
                "seed %d step %u", _i, step);
        }
        ck_assert_msg(set(wish.owner, wish.type, wish.first, wish.last) ==
                          (ok ? 0 : EBUSY),
                      "seed %d step %u", _i, step);
        if (ok) {
            lock_model_set(&model, &wish);
        }
        ck_assert_msg(n_rows() == lock_model_count(&model), "seed %d step %u",
                      _i, step);
    }
}
END_TEST

/* --------------------------------------------------------------------- others
 */

START_TEST(who_asks_is_told_who_has_the_lock)
{
    Gabion__LockFile found;

    ck_assert_int_eq(set(2, EXCLUSIVE, 10, 19), 0);
    found = find(0, SHARED, 0, INT64_MAX);
    ck_assert_uint_eq(found.owner, 2);
    ck_assert_uint_eq(found.type, EXCLUSIVE);
    ck_assert_uint_eq(found.first, 10);
    ck_assert_uint_eq(found.last, 19);
    ck_assert_uint_eq(found.pid, 102);
    ck_assert_uint_eq(find(0, SHARED, 0, 9).type, NONE);
    ck_assert_uint_eq(find(2, EXCLUSIVE, 0, INT64_MAX).type, NONE);
}
END_TEST

START_TEST(a_lock_reaches_to_the_last_byte)
{
    ck_assert_int_eq(set(0, SHARED, 5, INT64_MAX), 0);
    ck_assert_int_eq(set(2, EXCLUSIVE, INT64_MAX, INT64_MAX), EBUSY);
    ck_assert_int_eq(set(0, NONE, INT64_MAX, INT64_MAX), 0);
    ck_assert_int_eq(set(2, EXCLUSIVE, INT64_MAX, INT64_MAX), 0);
    ck_assert_int_eq(set(0, NONE, 0, INT64_MAX), 0);
    ck_assert_int_eq(n_rows(), 1);
}
END_TEST

START_TEST(flock_and_fcntl_do_not_see_each_other)
{
    Gabion__LockFile lock = lock_of(2, EXCLUSIVE, 0, INT64_MAX);

    ck_assert_int_eq(set(0, EXCLUSIVE, 0, INT64_MAX), 0);
    become(2);
    lock.whole = true;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_LOCK_FILE, &lock)->error, 0);
    ck_assert_int_eq(n_rows(), 2);
}
END_TEST

START_TEST(locks_end_with_their_session)
{
    Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;

    ck_assert_int_eq(set(0, EXCLUSIVE, 0, 4), 0);
    ck_assert_int_eq(set(2, EXCLUSIVE, 5, 9), 0);
    body.expired = true;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CLOSE_SESSION, &body)->error, 0);
    ck_assert_int_eq(set(0, EXCLUSIVE, 0, 9), 0);
}
END_TEST

/* Errno of the op. */
static int lease(uint64_t session, bool is_wanted)
{
    Gabion__TakeLease body = GABION__TAKE_LEASE__INIT;

    become(session);
    body.ino = file;
    body.is_wanted = is_wanted;
    return meta_fixture_run(&f, GABION__OP__BODY_TAKE_LEASE, &body)->error;
}

static void give_lease(uint64_t session)
{
    Gabion__GiveLeases body = GABION__GIVE_LEASES__INIT;

    become(session);
    body.ino = &file;
    body.n_ino = 1;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_GIVE_LEASES, &body)->error, 0);
}

START_TEST(a_session_can_lease_the_locks_of_a_file)
{
    struct meta_lease_conflict leased;

    ck_assert_int_eq(set(0, SHARED, 0, 9), 0);
    ck_assert_msg(lease(2, false) == EBUSY, "there are locks of others");
    ck_assert_int_eq(lease(1, true), EBUSY);
    ck_assert_int_eq(lease(1, false), 0);
    ck_assert_int_eq(lease(1, true), 0);
    ck_assert_int_eq(lease(2, false), EBUSY);

    ck_assert_int_eq(set(2, SHARED, 20, 29), EINPROGRESS);
    ck_assert_uint_eq(f.results.results[0]->leased, file);
    ck_assert_uint_eq(f.results.results[0]->holder, 1);
    (void)find(2, SHARED, 20, 29);
    leased = meta_reader_take_conflict(f.reader);
    ck_assert_uint_eq(leased.ino, file);
    ck_assert_uint_eq(leased.holder, 1);
    ck_assert_int_eq(set(0, EXCLUSIVE, 20, 29), 0);

    give_lease(2);
    ck_assert_int_eq(set(2, SHARED, 30, 30), EINPROGRESS);
    give_lease(1);
    ck_assert_int_eq(set(2, SHARED, 20, 29), EBUSY);
    ck_assert_int_eq(set(2, SHARED, 30, 30), 0);
}
END_TEST

START_TEST(a_lease_of_locks_ends_with_its_session)
{
    Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;

    ck_assert_int_eq(lease(2, false), 0);
    body.expired = true;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CLOSE_SESSION, &body)->error, 0);
    ck_assert_int_eq(set(0, EXCLUSIVE, 0, 9), 0);
}
END_TEST

START_TEST(locks_outlive_the_process)
{
    ck_assert_int_eq(set(0, EXCLUSIVE, 0, 4), 0);
    meta_fixture_reopen(&f);
    ck_assert_int_eq(set(2, SHARED, 4, 4), EBUSY);
}
END_TEST

START_TEST(a_lock_tells_what_the_file_is_now)
{
    Gabion__LockFile lock = lock_of(0, SHARED, 0, 0);
    const Gabion__OpResult *result;

    ck_assert_int_eq(meta_fixture_set_size(&f, file, 77), 0);
    result = meta_fixture_run(&f, GABION__OP__BODY_LOCK_FILE, &lock);
    ck_assert_uint_eq(result->n_attr, 1);
    ck_assert_uint_eq(result->attr[0]->size, 77);
}
END_TEST

START_TEST(what_is_gone_can_be_unlocked_only)
{
    ck_assert_int_eq(set(0, SHARED, 0, 9), 0);
    ck_assert_int_eq(meta_fixture_unlink(&f, META_ROOT_INO, "file", false), 0);
    file += 1000; /* as if it had been freed */
    ck_assert_int_eq(set(0, SHARED, 0, 9), ENOENT);
    ck_assert_int_eq(set(0, NONE, 0, 9), 0);
    file -= 1000;
    ck_assert_int_eq(set(0, NONE, 0, 9), 0);
    ck_assert_int_eq(n_rows(), 0);
}
END_TEST

START_TEST(a_file_has_only_so_many_locks)
{
    for (uint64_t i = 0; i < 4096; i++) {
        ck_assert_int_eq(set(0, SHARED, 2 * i, 2 * i), 0);
    }
    ck_assert_int_eq(set(0, SHARED, 10000, 10000), ENOLCK);
    ck_assert_int_eq(set(0, NONE, 0, 0), 0);
    ck_assert_int_eq(set(0, SHARED, 10000, 10000), 0);
}
END_TEST

/* Wait for byte 0; with NONE, stop waiting. */
static int wait_for(uint64_t owner, uint32_t type)
{
    Gabion__LockFile lock = lock_of(owner, type, 0, 0);

    lock.waits = true;
    lock.ends_wait = type == NONE;
    become(1 + owner / 2);
    return meta_fixture_run(&f, GABION__OP__BODY_LOCK_FILE, &lock)->error;
}

/* Owners 3, 1 and 2 have waited for a lock that is free now. */
static void form_queue(bool migrates)
{
    Gabion__Migrate migrate = GABION__MIGRATE__INIT;

    migrate.feature_level = FEATURE_LEVEL_LOCK_QUEUE - !migrates;
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_MIGRATE, &migrate);
    ck_assert_int_eq(set(0, SHARED, 0, 0), 0);
    ck_assert_int_eq(wait_for(3, EXCLUSIVE), EBUSY);
    ck_assert_int_eq(wait_for(1, EXCLUSIVE), EBUSY);
    ck_assert_int_eq(wait_for(2, EXCLUSIVE), EBUSY);
    ck_assert_int_eq(wait_for(3, EXCLUSIVE), EBUSY);
    ck_assert_msg(set(0, EXCLUSIVE, 0, 0) == 0, "waiters block the holder");
    ck_assert_int_eq(set(0, NONE, 0, 0), 0);
}

START_TEST(waiters_are_served_in_order)
{
    form_queue(true);
    meta_fixture_reopen(&f);
    ck_assert_int_eq(set(0, SHARED, 0, 0), EBUSY);
    ck_assert_int_eq(set(0, SHARED, 1, 1), 0);
    ck_assert_int_eq(wait_for(1, EXCLUSIVE), EBUSY);
    ck_assert_int_eq(wait_for(3, EXCLUSIVE), 0);
    ck_assert_int_eq(set(3, NONE, 0, 0), 0);
    ck_assert_int_eq(wait_for(2, EXCLUSIVE), EBUSY);
    ck_assert_int_eq(wait_for(1, NONE), 0);
    ck_assert_int_eq(wait_for(2, EXCLUSIVE), 0);
    ck_assert_int_eq(n_rows(), 2);
}
END_TEST

START_TEST(only_the_first_waiter_gets_the_lease)
{
    Gabion__TakeLease op = GABION__TAKE_LEASE__INIT;

    form_queue(true);
    op.ino = file;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_TAKE_LEASE, &op)->error, EBUSY);
    become(2);
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_TAKE_LEASE, &op)->error, 0);
    ck_assert_int_eq(n_rows(), 2);
    ck_assert_msg(set(2, EXCLUSIVE, 0, 0) == 0, "its locks are not registered");
}
END_TEST

START_TEST(a_file_lease_does_not_overtake_waiters)
{
    Gabion__Migrate migrate = GABION__MIGRATE__INIT;
    Gabion__TakeLease op = GABION__TAKE_LEASE__INIT;

    form_queue(true);
    migrate.feature_level = FEATURE_LEVEL_COHERENCE;
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_MIGRATE, &migrate);
    op.ino = file;
    op.is_file_lease = true;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_TAKE_LEASE, &op)->error, EBUSY);
    ck_assert_int_eq(wait_for(1, NONE), 0);
    become(2);
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_TAKE_LEASE, &op)->error, 0);
}
END_TEST

START_TEST(a_shard_with_older_replicas_has_no_queue)
{
    form_queue(false);
    ck_assert_int_eq(n_rows(), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_file_lock");
    TCase *tcase = tcase_create("apply_file_lock");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, each_byte_has_the_latest_lock_of_its_owner, 1,
                        4);
    tcase_add_test(tcase, who_asks_is_told_who_has_the_lock);
    tcase_add_test(tcase, a_lock_reaches_to_the_last_byte);
    tcase_add_test(tcase, flock_and_fcntl_do_not_see_each_other);
    tcase_add_test(tcase, locks_end_with_their_session);
    tcase_add_test(tcase, a_session_can_lease_the_locks_of_a_file);
    tcase_add_test(tcase, a_lease_of_locks_ends_with_its_session);
    tcase_add_test(tcase, locks_outlive_the_process);
    tcase_add_test(tcase, a_lock_tells_what_the_file_is_now);
    tcase_add_test(tcase, what_is_gone_can_be_unlocked_only);
    tcase_add_test(tcase, a_file_has_only_so_many_locks);
    tcase_add_test(tcase, waiters_are_served_in_order);
    tcase_add_test(tcase, only_the_first_waiter_gets_the_lease);
    tcase_add_test(tcase, a_file_lease_does_not_overtake_waiters);
    tcase_add_test(tcase, a_shard_with_older_replicas_has_no_queue);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
