/* client/api/fs.h: file locks between two clients. */
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>

#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/session/sessions.h"
#include "tests/lib/fs_calls.h"
#include "tests/lib/fs_fixture.h"
#include "tests/run_suite.h"

#include "client/fs/client.h"

static _Atomic bool fails_next_count;

typeof(meta_read_lock_count) __real_meta_read_lock_count,
    __wrap_meta_read_lock_count;

int __wrap_meta_read_lock_count(struct meta_reader *reader,
                                uint64_t session,
                                uint64_t *ret_n)
{
    return atomic_exchange(&fails_next_count, false)
               ? -EIO
               : __real_meta_read_lock_count(reader, session, ret_n);
}

typeof(sessions_use_quota) __real_sessions_use_quota, __wrap_sessions_use_quota;

/* A new leader must count a session's locks in its database. */
int __wrap_sessions_use_quota(struct sessions *sessions,
                              uint64_t id,
                              uint64_t n)
{
    return fails_next_count && n > 0
               ? -EAGAIN
               : __real_sessions_use_quota(sessions, id, n);
}

static void bind_thread(void *context)
{
    bound_wait = context;
}

static void start_lock(struct fs_caller caller,
                       struct fs_file *file,
                       struct fs_lock lock,
                       bool may_wait,
                       int *result)
{
    *result = PENDING;
    caller.bind_thread = bind_thread;
    caller.context = result;
    fs_setlk(&caller, file, &lock, may_wait, store_result);
}

static int try_lock(struct fs_caller caller,
                    struct fs_file *file,
                    struct fs_lock lock)
{
    int result;

    start_lock(caller, file, lock, false, &result);
    return await_result(&result);
}

/* SQLite tests the lock first, but another client may take it after that. */
START_TEST(only_one_client_uses_a_wal_index)
{
    const struct fs_lock lock = {
        .type = F_RDLCK, .owner = 1, .start = 128, .length = 1
    };
    const char *const names[] = { "db-shm", "other" };

    (void)begin(_i);
    for (size_t i = 0; i < 2; i++) {
        struct fs_file *first = open_file(&a, make_file(names[i], ""), O_RDWR);
        struct fs_lock neighbor = lock;
        struct fs_file *second;
        struct fs_entry entry;

        OK(fs_lookup(b.client, dir, names[i], &entry));
        second = open_file(&b, entry.ino, O_RDWR);
        neighbor.owner = 2;
        OK(try_lock(a, first, lock));
        ck_assert_int_eq(try_lock(b, second, lock), i == 0 ? -ENOLCK : 0);
        OK(try_lock(a, first, neighbor));
        OK(fs_close(first, nullptr, nullptr));
        OK(try_lock(b, second, lock));
        OK(fs_close(second, nullptr, nullptr));
    }
}
END_TEST

START_TEST(the_next_lock_holder_sees_what_was_written)
{
    struct fs_lock lock = {
        .type = F_WRLCK, .owner = 1, .start = 5, .length = 9
    };
    struct fs_lock conflict;
    struct fs_file *first;
    struct fs_file *second;
    int result;

    (void)begin(_i);
    first = open_file(&a, make_file("f", "old"), O_RDWR);
    second = open_file(&b, find(&b, "f"), O_RDWR);
    expect_text(second, "old");
    OK(try_lock(a, first, lock));
    FAILS(try_lock(b, second, lock), EBUSY);
    OK(fs_getlk(second, &(struct fs_lock){ .type = F_RDLCK }, &conflict));
    ck_assert_int_eq(conflict.type, F_WRLCK);
    ck_assert(conflict.start == 5 && conflict.length == 9);

    start_lock(b, second, lock, true, &result);
    OK(fs_write(&a, first, 0, "new", 3));
    ck_assert_int_eq(__atomic_load_n(&result, __ATOMIC_SEQ_CST), PENDING);
    lock.type = F_UNLCK;
    OK(try_lock(a, first, lock));
    OK(await_result(&result));
    expect_text(second, "new");

    OK(fs_flush(second, lock.owner));
    OK(fs_getlk(first, &(struct fs_lock){ .type = F_WRLCK }, &conflict));
    ck_assert_int_eq(conflict.type, F_UNLCK);
    OK(fs_close(first, nullptr, nullptr));
    OK(fs_close(second, nullptr, nullptr));
}
END_TEST

START_TEST(flock_lasts_until_close_and_allows_appends)
{
    const struct fs_lock lock = { .type = F_WRLCK, .is_flock = true };
    struct fs_file *first;
    struct fs_file *second;
    int result;

    (void)begin(_i);
    first = open_file(&a, make_file("f", ""), O_RDWR);
    second = open_file(&b, find(&b, "f"), O_RDWR);
    OK(try_lock(a, first, lock));
    OK(fs_flush(first, lock.owner));
    OK(fs_append(&b, second, "x", 1));

    start_lock(b, second, lock, true, &result);
    __atomic_store_n(&interrupted, true, __ATOMIC_SEQ_CST);
    result = await_result(&result);
    __atomic_store_n(&interrupted, false, __ATOMIC_SEQ_CST);
    FAILS(result, EINTR);

    result = PENDING;
    OK(fs_close(first, store_result, &result));
    OK(result);
    OK(try_lock(b, second, lock));
    OK(fs_close(second, nullptr, nullptr));
}
END_TEST

/* With leases, the later rounds are granted locally. */
START_TEST(a_client_knows_whether_it_holds_a_lock)
{
    const struct fs_lock lock = { .type = F_WRLCK, .is_flock = true };
    const struct fs_lock unlock = { .type = F_UNLCK, .is_flock = true };
    struct fs_file *file;

    (void)begin(_i);
    file = open_file(&a, make_file("f", ""), O_RDWR);
    for (int i = 0; i < 8; i++) {
        OK(try_lock(a, file, lock));
        ck_assert(file_locks_any_held(a.client->locks));
        OK(try_lock(a, file, unlock));
    }
    OK(fs_close(file, nullptr, nullptr));
    ck_assert(!file_locks_any_held(a.client->locks));
}
END_TEST

START_TEST(a_lock_is_retried_if_the_leaders_disk_fails)
{
    const struct fs_lock lock = { .type = F_WRLCK, .owner = 1 };
    struct fs_file *file;

    (void)begin(_i);
    (void)make_file("f", "");
    file = open_file(&b, find(&b, "f"), O_RDWR);
    fails_next_count = true;
    OK(try_lock(b, file, lock));
    ck_assert(!fails_next_count);
    OK(fs_close(file, nullptr, nullptr));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        only_one_client_uses_a_wal_index,
        the_next_lock_holder_sees_what_was_written,
        flock_lasts_until_close_and_allows_appends,
        a_client_knows_whether_it_holds_a_lock,
        a_lock_is_retried_if_the_leaders_disk_fails,
        nullptr,
    };
    Suite *suite = suite_create("fs_lock");

    (void)add_fs_tests(suite, tests);
    return run_suite(suite);
}
