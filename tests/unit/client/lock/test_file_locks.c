/* Locks that programs of a mount have on a file, against a shard that knows who
 * has the one exclusive lock there is. */
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <check.h>

#include "common/clock.h"
#include "proto/services.pb-c.h"
#include "tests/run_suite.h"

#include "client/lock/file_locks.h"

#define INO         7u
#define PATIENCE_MS 20000

static struct file_locks *locks;
static struct inode_table *inodes;

/* The shard, and what it is to do; guarded by `lock`. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static uint64_t owner;      /* 0: nobody */
static unsigned n_given;    /* times that a lock was given back */
static int give_rc;         /* what comes of the next such op */
static int64_t alive_until; /* of the session */
static bool can_lease;      /* locks can be leased */
static _Atomic bool is_leased;
static bool loses_session; /* during the next op */
static bool is_watching;   /* FindLock grants a shared lease */
static unsigned n_queries; /* atomic, as the next */
static unsigned n_left;    /* places in the queue that were given up */

/* ----------------------------------------------------------- in their place */

int __wrap_session_submit(struct session *session,
                          uint64_t ino,
                          Gabion__Op *op,
                          struct session_result *ret_result);
const Gabion__Attr *__wrap_session_result_attr(
    const struct session_result *result,
    uint64_t ino);
uint64_t __wrap_session_number(struct session *session);
bool __wrap_session_is_current(struct session *session, uint64_t number);
void __wrap_leases_acquire_locks(struct leases *leases,
                                 uint64_t ino,
                                 leases_lock_acquired *taken,
                                 void *context);
void __wrap_leases_release_locks(struct leases *leases,
                                 uint64_t ino,
                                 bool is_flushed);
int64_t __wrap_session_alive_until(struct session *session);
bool __wrap_meta_client_is_interrupted(const struct meta_client *client);
__typeof__(meta_to_inode) __wrap_meta_to_inode;
uint32_t __wrap_meta_client_shard(struct meta_client *client, uint64_t ino);
void __wrap_leases_note_use(struct leases *leases,
                            uint64_t ino,
                            bool is_change);
bool __wrap_leases_exclude_locks(struct leases *leases, uint64_t ino);

uint32_t __wrap_meta_client_shard(struct meta_client *client, uint64_t ino)
{
    (void)client;
    (void)ino;
    return 0;
}

/* test_mount_locks.c has the owned files. */
bool __wrap_leases_exclude_locks(struct leases *leases, uint64_t ino)
{
    (void)leases;
    (void)ino;
    return false;
}

void __wrap_leases_note_use(struct leases *leases, uint64_t ino, bool is_change)
{
    (void)is_change;
    (void)leases;
    ck_assert_uint_eq(ino, INO);
}

int __wrap_session_submit(struct session *session,
                          uint64_t ino,
                          Gabion__Op *op,
                          struct session_result *ret_result)
{
    static const Gabion__OpResult with_attributes = { .n_attr = 1 };
    const Gabion__LockFile *body = op->lock_file;
    int rc = 0;

    (void)session;
    ck_assert_uint_eq(ino, INO);
    memset(ret_result, 0, sizeof *ret_result);
    op->session = 1;
    if (loses_session) {
        loses_session = false;
        file_locks_session_lost(locks);
        return -EIO;
    }
    (void)pthread_mutex_lock(&lock);
    if (body->ends_wait) {
        (void)__atomic_add_fetch(&n_left, 1, __ATOMIC_SEQ_CST);
    } else if (body->type == FILE_LOCK_NONE) {
        rc = give_rc;
        give_rc = 0;
        n_given += body->owner != 0;
        owner = rc == 0 && owner == body->owner ? 0 : owner;
    } else if (owner != 0 && owner != body->owner) {
        rc = -EBUSY;
    } else {
        owner = body->owner;
    }
    (void)pthread_mutex_unlock(&lock);
    ret_result->op = rc == 0 ? &with_attributes : NULL;
    return rc;
}

const Gabion__Attr *__wrap_session_result_attr(
    const struct session_result *result,
    uint64_t ino)
{
    static Gabion__Attr attr = GABION__ATTR__INIT;

    (void)result;
    (void)ino;
    return &attr;
}

bool __wrap_session_is_current(struct session *session, uint64_t number)
{
    (void)session;
    return number == 1;
}

void __wrap_leases_acquire_locks(struct leases *leases,
                                 uint64_t ino,
                                 leases_lock_acquired *taken,
                                 void *context)
{
    Gabion__Attr attr = GABION__ATTR__INIT;

    (void)leases;
    attr.ino = ino;
    if (can_lease) {
        is_leased = true;
        taken(context, 1, 0, &attr);
    }
}

void __wrap_leases_release_locks(struct leases *leases,
                                 uint64_t ino,
                                 bool is_flushed)
{
    (void)is_flushed;
    (void)leases;
    ck_assert_uint_eq(ino, INO);
    is_leased = false;
}

uint64_t __wrap_session_number(struct session *session)
{
    (void)session;
    return 1;
}

int64_t __wrap_session_alive_until(struct session *session)
{
    (void)session;
    return alive_until;
}

bool __wrap_meta_client_is_interrupted(const struct meta_client *client)
{
    (void)client;
    return false;
}

static int find_lock(struct stub_route route,
                     const struct rpc_method *method,
                     ProtobufCMessage *request,
                     ProtobufCMessage **ret_reply)
{
    const Gabion__LockFile *wanted = ((Gabion__FindLockRequest *)request)->lock;
    Gabion__FindLockReply *reply = malloc(sizeof *reply);

    ck_assert_uint_eq(route.target, wanted->ino);
    ck_assert_ptr_eq(method, &rpc_meta_find_lock);
    gabion__find_lock_reply__init(reply);
    (void)pthread_mutex_lock(&lock);
    if (owner != 0 && owner != wanted->owner) {
        reply->lock = malloc(sizeof *reply->lock);
        gabion__lock_file__init(reply->lock);
        reply->lock->type = FILE_LOCK_EXCLUSIVE;
        reply->lock->pid = 99;
        reply->session = owner < 100 ? 1 : 2;
    }
    reply->is_watched = is_watching;
    (void)__atomic_add_fetch(&n_queries, 1, __ATOMIC_SEQ_CST);
    (void)pthread_mutex_unlock(&lock);
    *ret_reply = &reply->base;
    return 0;
}

struct stub_route __wrap_meta_to_inode(struct meta_client *client, uint64_t ino)
{
    return (struct stub_route){ find_lock, client, ino };
}

/* ----------------------------------------------------------------- fixture */

static Gabion__LockFile lock_of(uint64_t who, uint32_t type)
{
    Gabion__LockFile file = GABION__LOCK_FILE__INIT;

    file.ino = INO;
    file.owner = who;
    file.type = type;
    file.last = INT64_MAX;
    return file;
}

static int set(uint64_t who, uint32_t type, struct file_lock_holder *holder)
{
    Gabion__LockFile file = lock_of(who, type);
    struct file_lock_grant view;

    return file_locks_set(locks, &file, holder, &view);
}

static uint64_t get_owner(void)
{
    uint64_t now;

    (void)pthread_mutex_lock(&lock);
    now = owner;
    (void)pthread_mutex_unlock(&lock);
    return now;
}

static void pause_a_moment(void)
{
    const struct timespec pause = { .tv_nsec = 1000000 };

    (void)nanosleep(&pause, NULL);
}

static void await_owner(uint64_t who)
{
    int64_t end_ms = clock_mono_ms() + PATIENCE_MS;

    while (get_owner() != who) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        pause_a_moment();
    }
}

static void set_up(void)
{
    /* Never looked into. */
    struct file_locks_config config = { .leases = (struct leases *)&can_lease };

    owner = 0;
    n_given = n_queries = n_left = 0;
    is_watching = false;
    give_rc = 0;
    alive_until = INT64_MAX;
    can_lease = false;
    is_leased = false;
    ck_assert_int_eq(inode_table_new(1000, 1, &inodes), 0);
    config.inodes = inodes;
    ck_assert_int_eq(file_locks_new(&config, &locks), 0);
}

static void tear_down(void)
{
    file_locks_free(locks);
    inode_table_free(inodes);
}

/* ------------------------------------------------------------------ waiting */

struct waiter {
    struct file_lock_wait wait;
    struct file_lock_holder holder;
    bool is_cancelled; /* atomic, as the next */
    bool is_done;
    int rc;
};

static bool is_cancelled(struct file_lock_wait *wait)
{
    return __atomic_load_n(&((struct waiter *)wait)->is_cancelled,
                           __ATOMIC_ACQUIRE);
}

static void done(struct file_lock_wait *wait,
                 int rc,
                 const struct file_lock_grant *view)
{
    struct waiter *waiter = (struct waiter *)wait;

    (void)view;
    waiter->rc = rc;
    __atomic_store_n(&waiter->is_done, true, __ATOMIC_RELEASE);
}

static void start_wait(struct waiter *waiter, uint64_t who)
{
    *waiter = (struct waiter){ .wait = { .is_cancelled = is_cancelled,
                                         .done = done } };
    waiter->wait.lock = lock_of(who, FILE_LOCK_EXCLUSIVE);
    waiter->wait.holder = &waiter->holder;
    file_locks_wait(locks, &waiter->wait);
}

static bool is_done(const struct waiter *waiter)
{
    return __atomic_load_n(&waiter->is_done, __ATOMIC_ACQUIRE);
}

static int end_wait(struct waiter *waiter)
{
    int64_t end_ms = clock_mono_ms() + PATIENCE_MS;

    while (!is_done(waiter)) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        pause_a_moment();
    }
    return waiter->rc;
}

START_TEST(who_waits_gets_the_lock_when_it_is_free)
{
    struct file_lock_holder holder = { 0 };
    struct waiter waiters[3];

    ck_assert_int_eq(set(1, FILE_LOCK_EXCLUSIVE, &holder), 0);
    for (unsigned i = 0; i < 3; i++) {
        start_wait(&waiters[i], 10 + i);
    }
    ck_assert_int_eq(set(10, FILE_LOCK_SHARED, &holder), -EBUSY);
    ck_assert_int_eq(set(1, FILE_LOCK_NONE, &holder), 0);
    /* A later waiter wins if the lock becomes free during its attempt. */
    for (int n = 1; n <= 3; n++) {
        int64_t end_ms = clock_mono_ms() + PATIENCE_MS;
        uint64_t who;

        while ((who = get_owner()) == 0) {
            ck_assert_int_lt(clock_mono_ms(), end_ms);
            pause_a_moment();
        }
        ck_assert(who >= 10 && who < 13);
        ck_assert_int_eq(end_wait(&waiters[who - 10]), 0);
        ck_assert_int_eq(is_done(&waiters[0]) + is_done(&waiters[1]) +
                             is_done(&waiters[2]),
                         n);
        file_locks_close(locks, INO, &waiters[who - 10].holder, false);
    }
}
END_TEST

START_TEST(a_lock_of_another_mount_is_waited_for)
{
    struct waiter waiter;

    owner = 100;
    start_wait(&waiter, 1);
    pause_a_moment();
    ck_assert(!is_done(&waiter));
    (void)pthread_mutex_lock(&lock);
    owner = 0;
    (void)pthread_mutex_unlock(&lock);
    ck_assert_int_eq(end_wait(&waiter), 0);
}
END_TEST

static void await_count(const unsigned *count, unsigned n)
{
    int64_t end_ms = clock_mono_ms() + PATIENCE_MS;

    while (__atomic_load_n(count, __ATOMIC_SEQ_CST) < n) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        pause_a_moment();
    }
}

/* The safeguard adds one query in 5 s. */
START_TEST(a_queued_request_queries_once_per_recall)
{
    int64_t began_ms = clock_mono_ms();
    struct waiter waiter;

    owner = 100;
    is_watching = true;
    inode_table_renew(inodes, 0, INT64_MAX);
    start_wait(&waiter, 1);
    for (unsigned i = 1; i < 20; i++) {
        await_count(&n_queries, i);
        inode_recall(inodes, INO);
        ck_assert_int_lt(clock_mono_ms(), began_ms + PATIENCE_MS);
    }
    for (int i = 0; i < 600; i++) {
        pause_a_moment();
    }
    __atomic_store_n(&waiter.is_cancelled, true, __ATOMIC_RELEASE);
    ck_assert_int_eq(end_wait(&waiter), -EINTR);
    await_count(&n_left, 1);
    ck_assert_int_le(n_queries, 20 + (clock_mono_ms() - began_ms) / 5000);
}
END_TEST

START_TEST(leased_locks_are_granted_in_order)
{
    struct file_lock_holder holder = { 0 };
    struct waiter waiters[3];

    can_lease = true;
    ck_assert_int_eq(set(1, FILE_LOCK_EXCLUSIVE, &holder), 0);
    for (unsigned i = 0; i < 3; i++) {
        start_wait(&waiters[i], 10 + i);
    }
    ck_assert_int_eq(set(1, FILE_LOCK_NONE, &holder), 0);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_int_eq(set(1, FILE_LOCK_EXCLUSIVE, &holder), -EBUSY);
        ck_assert_int_eq(end_wait(&waiters[i]), 0);
        file_locks_close(locks, INO, &waiters[i].holder, false);
    }
}
END_TEST

START_TEST(a_wait_can_be_given_up)
{
    struct waiter waiters[2];

    owner = 100;
    start_wait(&waiters[0], 1);
    start_wait(&waiters[1], 2);
    __atomic_store_n(&waiters[0].is_cancelled, true, __ATOMIC_RELEASE);
    ck_assert_int_eq(end_wait(&waiters[0]), -EINTR);
    ck_assert(!is_done(&waiters[1]));
    file_locks_stop(locks);
    ck_assert_int_eq(end_wait(&waiters[1]), -EINTR);
}
END_TEST

/* ------------------------------------------------------------------ closing */

START_TEST(a_close_gives_back_what_there_is)
{
    struct file_lock_holder first = { 0 };
    struct file_lock_holder second = { 0 };

    file_locks_release_owner(locks, INO, 1);
    file_locks_close(locks, INO, &first, false);
    ck_assert_msg(n_given == 0, "nothing was there");
    ck_assert(!file_locks_has(locks, INO, 1, false));
    ck_assert(!file_locks_begin_close(locks, INO, &first));
    ck_assert_int_eq(set(1, FILE_LOCK_EXCLUSIVE, &first), 0);
    ck_assert(file_locks_has(locks, INO, 1, false));
    ck_assert(!file_locks_has(locks, INO, 1, true));
    ck_assert(!file_locks_has(locks, INO, 2, false));
    ck_assert_int_eq(set(1, FILE_LOCK_EXCLUSIVE, &second), 0);
    file_locks_close(locks, INO, &first, false);
    ck_assert_msg(get_owner() == 1, "he has it by the other one, too");
    file_locks_close(locks, INO, &second, false);
    ck_assert_uint_eq(get_owner(), 0);
    ck_assert_int_eq(set(1, FILE_LOCK_EXCLUSIVE, &first), 0);
    file_locks_release_owner(locks, INO, 1);
    ck_assert_uint_eq(get_owner(), 0);
    file_locks_close(locks, INO, &first, false);
    ck_assert_uint_eq(n_given, 2);
}
END_TEST

START_TEST(what_the_shard_did_not_hear_is_told_again)
{
    struct file_lock_holder holder = { 0 };

    ck_assert_int_eq(set(1, FILE_LOCK_EXCLUSIVE, &holder), 0);
    give_rc = -ETIMEDOUT;
    file_locks_close(locks, INO, &holder, false);
    ck_assert_uint_eq(get_owner(), 1);
    await_owner(0);
}
END_TEST

static void *take_second(void *context)
{
    int *rc = context;
    static struct file_lock_holder holder;

    *rc = set(2, FILE_LOCK_EXCLUSIVE, &holder);
    return NULL;
}

START_TEST(nobody_tries_while_a_file_is_being_closed)
{
    struct file_lock_holder holder = { 0 };
    pthread_t thread;
    int rc = -1;

    ck_assert_int_eq(set(1, FILE_LOCK_EXCLUSIVE, &holder), 0);
    ck_assert(file_locks_begin_close(locks, INO, &holder));
    ck_assert_int_eq(pthread_create(&thread, NULL, take_second, &rc), 0);
    for (int i = 0; i < 20; i++) {
        pause_a_moment();
    }
    file_locks_close(locks, INO, &holder, false);
    (void)pthread_join(thread, NULL);
    ck_assert_int_eq(rc, 0);
    ck_assert_uint_eq(get_owner(), 2);
}
END_TEST

/* ------------------------------------------------------------------- losing */

START_TEST(who_has_lost_a_lock_is_told)
{
    struct file_lock_holder holder = { 0 };
    struct file_lock_holder without = { 0 };

    ck_assert_int_eq(set(1, FILE_LOCK_EXCLUSIVE, &holder), 0);
    ck_assert_int_eq(file_locks_check(locks, INO, &holder), 0);
    file_locks_session_lost(locks);
    ck_assert_int_eq(file_locks_check(locks, INO, &holder), -EIO);
    ck_assert_int_eq(file_locks_check(locks, INO, &without), 0);
    file_locks_close(locks, INO, &holder, false);
    ck_assert_uint_eq(n_given, 0);
}
END_TEST

START_TEST(a_lock_that_is_lost_during_its_close_blocks_nobody)
{
    struct file_lock_holder first = { 0 };
    struct file_lock_holder second = { 0 };

    ck_assert_int_eq(set(1, FILE_LOCK_EXCLUSIVE, &first), 0);
    ck_assert(file_locks_begin_close(locks, INO, &first));
    file_locks_session_lost(locks);
    owner = 0;
    file_locks_close(locks, INO, &first, false);
    ck_assert(!file_locks_any_held(locks));
    ck_assert_int_eq(set(2, FILE_LOCK_EXCLUSIVE, &second), 0);
}
END_TEST

START_TEST(a_mount_that_may_be_thought_dead_asks)
{
    struct file_lock_holder holder = { 0 };

    ck_assert_int_eq(set(1, FILE_LOCK_EXCLUSIVE, &holder), 0);
    alive_until = 0;
    ck_assert_int_eq(file_locks_check(locks, INO, &holder), 0);
    give_rc = -ETIMEDOUT;
    ck_assert_int_eq(file_locks_check(locks, INO, &holder), -ETIMEDOUT);
}
END_TEST

START_TEST(leased_locks_are_no_business_of_the_shard)
{
    const Gabion__LockFile wanted = lock_of(2, FILE_LOCK_SHARED);
    struct file_lock_holder first = { 0 };
    struct file_lock_holder second = { 0 };
    struct waiter waiter;
    Gabion__LockFile found;

    can_lease = true;
    ck_assert_int_eq(set(1, FILE_LOCK_EXCLUSIVE, &first), 0);
    ck_assert_int_eq(set(2, FILE_LOCK_EXCLUSIVE, &second), -EBUSY);
    ck_assert_int_eq(file_locks_find(locks, &wanted, &found, NULL), 0);
    ck_assert_uint_eq(found.type, FILE_LOCK_EXCLUSIVE);
    start_wait(&waiter, 2);
    ck_assert_int_eq(set(1, FILE_LOCK_NONE, &first), 0);
    ck_assert_int_eq(end_wait(&waiter), 0);
    file_locks_release_owner(locks, INO, 2);
    ck_assert_int_eq(set(1, FILE_LOCK_EXCLUSIVE, &first), 0);
    ck_assert(!file_locks_has(locks, INO, 1, false));
    ck_assert(!file_locks_begin_close(locks, INO, &first));
    ck_assert_int_eq(set(2, FILE_LOCK_EXCLUSIVE, &second), 0);
    file_locks_close(locks, INO, &first, false);
    ck_assert(is_leased);
    file_locks_close(locks, INO, &second, true);
    ck_assert(!is_leased);
    ck_assert_uint_eq(get_owner(), 0);
    ck_assert_uint_eq(n_given, 0);
}
END_TEST

START_TEST(a_recall_tells_the_shard_who_has_locks)
{
    struct file_lock_holder holder = { 0 };

    can_lease = true;
    ck_assert_int_eq(set(1, FILE_LOCK_EXCLUSIVE, &holder), 0);
    ck_assert_uint_eq(get_owner(), 0);
    can_lease = false;
    (void)pthread_mutex_lock(&lock);
    owner = 100; /* so that it cannot be told */
    (void)pthread_mutex_unlock(&lock);
    ck_assert_int_eq(file_locks_recalled(locks, INO), -EBUSY);
    ck_assert_int_eq(set(2, FILE_LOCK_SHARED, &holder), -EBUSY);
    (void)pthread_mutex_lock(&lock);
    owner = 0;
    (void)pthread_mutex_unlock(&lock);
    ck_assert_int_eq(file_locks_recalled(locks, INO), 0);
    ck_assert_uint_eq(get_owner(), 1);
    ck_assert_int_eq(set(1, FILE_LOCK_NONE, &holder), 0);
    ck_assert_uint_eq(get_owner(), 0);
    ck_assert_int_eq(file_locks_recalled(locks, INO), 0);
}
END_TEST

START_TEST(leased_locks_are_lost_with_the_session)
{
    struct file_lock_holder holder = { 0 };

    can_lease = true;
    ck_assert_int_eq(set(1, FILE_LOCK_EXCLUSIVE, &holder), 0);
    file_locks_session_lost(locks);
    ck_assert_int_eq(file_locks_check(locks, INO, &holder), -EIO);
    can_lease = false;
    ck_assert_int_eq(set(2, FILE_LOCK_EXCLUSIVE, &holder), 0);
    ck_assert_uint_eq(get_owner(), 2);
}
END_TEST

START_TEST(a_lease_ends_with_a_session_that_is_lost_during_its_recall)
{
    struct file_lock_holder first = { 0 };
    struct file_lock_holder second = { 0 };

    can_lease = true;
    ck_assert_int_eq(set(1, FILE_LOCK_SHARED, &first), 0);
    can_lease = false;
    loses_session = true;
    ck_assert_int_eq(file_locks_recalled(locks, INO), -EIO);
    owner = 100;
    ck_assert_int_eq(set(2, FILE_LOCK_SHARED, &second), -EBUSY);
}
END_TEST

START_TEST(a_lease_without_locks_is_returned_while_the_file_is_open)
{
    struct file_lock_holder holder = { 0 };
    int64_t end_ms = clock_mono_ms() + 30000;

    can_lease = true;
    ck_assert_int_eq(set(1, FILE_LOCK_EXCLUSIVE, &holder), 0);
    ck_assert_int_eq(set(1, FILE_LOCK_NONE, &holder), 0);
    while (is_leased) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        pause_a_moment();
    }
    can_lease = false;
    ck_assert_int_eq(set(1, FILE_LOCK_EXCLUSIVE, &holder), 0);
    ck_assert_uint_eq(get_owner(), 1);
}
END_TEST

START_TEST(processes_of_other_mounts_have_no_number)
{
    const Gabion__LockFile wanted = lock_of(1, FILE_LOCK_SHARED);
    Gabion__LockFile found;

    ck_assert_int_eq(file_locks_find(locks, &wanted, &found, NULL), 0);
    ck_assert_uint_eq(found.type, FILE_LOCK_NONE);
    owner = 2;
    ck_assert_int_eq(file_locks_find(locks, &wanted, &found, NULL), 0);
    ck_assert_uint_eq(found.pid, 99);
    owner = 100;
    ck_assert_int_eq(file_locks_find(locks, &wanted, &found, NULL), 0);
    ck_assert_uint_eq(found.type, FILE_LOCK_EXCLUSIVE);
    ck_assert_uint_eq(found.pid, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("file_locks");
    TCase *tcase = tcase_create("file_locks");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, who_waits_gets_the_lock_when_it_is_free);
    tcase_add_test(tcase, a_lock_of_another_mount_is_waited_for);
    tcase_add_test(tcase, a_wait_can_be_given_up);
    tcase_add_test(tcase, a_close_gives_back_what_there_is);
    tcase_add_test(tcase, what_the_shard_did_not_hear_is_told_again);
    tcase_add_test(tcase, nobody_tries_while_a_file_is_being_closed);
    tcase_add_test(tcase, who_has_lost_a_lock_is_told);
    tcase_add_test(tcase, a_mount_that_may_be_thought_dead_asks);
    tcase_add_test(tcase, leased_locks_are_no_business_of_the_shard);
    tcase_add_test(tcase, a_recall_tells_the_shard_who_has_locks);
    tcase_add_test(tcase, leased_locks_are_lost_with_the_session);
    tcase_add_test(tcase, processes_of_other_mounts_have_no_number);
    tcase_add_test(tcase, a_queued_request_queries_once_per_recall);
    tcase_add_test(tcase, leased_locks_are_granted_in_order);
    tcase_add_test(tcase, a_lock_that_is_lost_during_its_close_blocks_nobody);
    tcase_add_test(tcase,
                   a_lease_ends_with_a_session_that_is_lost_during_its_recall);
    tcase_add_test(tcase,
                   a_lease_without_locks_is_returned_while_the_file_is_open);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
