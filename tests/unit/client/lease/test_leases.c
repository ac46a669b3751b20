/* What a mount does by itself in leased directories, against a service that
 * grants every lease, recalls them and forgets sessions. */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "proto/wire.h"
#include "tests/lib/leases_fixture.h"
#include "tests/run_suite.h"

static int move(uint64_t parent,
                const char *name,
                uint64_t new_parent,
                const char *new_name)
{
    Gabion__Rename body = GABION__RENAME__INIT;

    body.parent = parent;
    body.name = wire_text(name);
    body.new_parent = new_parent;
    body.new_name = wire_text(new_name);
    return leases_apply(leases, session_op(&body.base), NULL);
}

static int remove_file(uint64_t parent, const char *name)
{
    Gabion__Unlink body = GABION__UNLINK__INIT;

    body.parent = parent;
    body.name = wire_text(name);
    return leases_apply(leases, session_op(&body.base), NULL);
}

START_TEST(a_directory_that_is_worked_in_is_leased)
{
    fake.leased_size = 2;
    know(DIR);
    leases_note_change(leases, DIR);
    ck_assert(!leases_has(leases, DIR));
    leases_note_change(leases, DIR);
    ck_assert(leases_has(leases, DIR));
    ck_assert(is_own(DIR));
    ck_assert_int_eq(find(DIR, "old"), 0);
    ck_assert_int_eq(find(DIR, "new"), -ENOENT);
    ck_assert_int_eq(create(DIR, "old", 900), -EEXIST);
    ck_assert_int_eq(create(DIR, "new", 901), 0);
    ck_assert_int_eq(find(DIR, "new"), 0);
    work_in(1);
    ck_assert_msg(!leases_has(leases, 1), "the root of the mount");
}
END_TEST

START_TEST(the_next_directory_is_leased_ahead_until_one_makes_trouble)
{
    struct inode *inode;

    know(DIR);
    ck_assert(!leases_acquire_early(leases, DIR + 1));
    work_in(DIR);
    ck_assert_msg(!leases_acquire_early(leases, DIR), "it is leased already");
    ck_assert_msg(!leases_acquire_early(leases, 1), "the root of the mount");
    ck_assert(leases_acquire_early(leases, DIR + 1));
    ck_assert(leases_has(leases, DIR + 1));
    fake.leased_size = 2;
    listing_error = -EIO;
    ck_assert(!leases_acquire_early(leases, DIR + 2));
    listing_error = 0;
    fake.leased_size = 0;
    ck_assert(!leases_acquire_early(leases, DIR + 3));
    ck_assert_int_eq(inode_get(inodes, DIR + 3, &inode), 0);
    ck_assert_int_eq(inode_open(inode, NULL), 0);
    ck_assert_msg(leases_acquire_early(leases, DIR + 3), "as for rm -r");
}
END_TEST

/* How often the lease of SUB has been taken or given. */
static unsigned n_exchanges(void)
{
    unsigned n = 0;

    (void)pthread_mutex_lock(&fake.lock);
    for (size_t i = 0; i < fake.shards[0].n_ops; i++) {
        n += fake.shards[0].ops[i].ino == SUB;
    }
    (void)pthread_mutex_unlock(&fake.lock);
    return n;
}

static void get_spare(void)
{
    Gabion__ReadDirReply *page;
    inode_stamp stamp;

    ck_assert_int_eq(name_fetch_page(name_cache, DIR, 0, 2, &page, &stamp), 0);
    gabion__read_dir_reply__free_unpacked(page, NULL);
    work_in(OTHER);
    leases_note_rmdir(leases);
    work_in(DIR);
    ck_assert_uint_eq(n_exchanges(), 1);
    ck_assert(!leases_has(leases, SUB));
}

START_TEST(a_spare_lease_serves_unless_its_directory_has_changed)
{
    struct inode_change change;

    get_spare();
    if (_i == 1) {
        inode_change_begin(inodes, SUB, &change);
        inode_change_end(&change, NULL);
    }
    ck_assert(leases_acquire_early(leases, SUB));
    ck_assert_uint_eq(n_exchanges(), _i == 1 ? 2 : 1);
}
END_TEST

START_TEST(a_spare_lease_goes_back_and_is_none_then)
{
    int64_t end_ms = clock_mono_ms() + 20000;

    get_spare();
    while (!leases_has(leases, SUB)) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(10000);
        if (n_exchanges() > 1) {
            work_in(SUB);
        }
    }
    ck_assert_uint_eq(n_exchanges(), 3);
}
END_TEST

/* Each handle is told, and one that is opened later if nobody was. */
START_TEST(fsync_tells_what_was_lost)
{
    uint64_t first = leases_error_seq(leases);
    uint64_t second = first;
    uint64_t later;

    know(DIR);
    work_in(DIR);
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    ck_assert_int_eq(leases_sync(leases, &first), 0);
    ck_assert_int_eq(create(DIR, "b", 901), 0);
    lose_session();
    (void)pthread_mutex_lock(&fake.lock);
    fake.op_error = EEXIST; /* somebody else was there */
    (void)pthread_mutex_unlock(&fake.lock);
    ck_assert_int_eq(leases_flush(leases), 0);
    later = leases_error_seq(leases);
    ck_assert_int_eq(leases_sync(leases, &first), -EIO);
    ck_assert_int_eq(leases_sync(leases, &first), 0);
    ck_assert_int_eq(leases_sync(leases, &second), -EIO);
    ck_assert_int_eq(leases_sync(leases, &later), -EIO);
    later = leases_error_seq(leases);
    ck_assert_int_eq(leases_sync(leases, &later), 0);
    ck_assert(!leases_has(leases, DIR));
}
END_TEST

/* The session is lost, and that is found out. */
static void end_session(void)
{
    uint64_t old = session_number(session);
    uint64_t ino;

    lose_session();
    ck_assert_int_eq(session_new_ino(session, 0, &ino), 0);
    ck_assert_uint_ne(session_number(session), old);
}

/* The shard grants a lease; before its names are here the session is gone. */
START_TEST(a_lease_of_a_lost_session_is_none)
{
    fake.leased_size = 2;
    know(DIR);
    when_listing = end_session;
    work_in(DIR);
    ck_assert(!leases_has(leases, DIR));
    ck_assert(!is_own(DIR));
}
END_TEST

static void work_in_dir(void)
{
    work_in(DIR);
}

static void wait_idle(void)
{
    /* Only what has been idle for a second is given back along with others. */
    (void)nanosleep(&(struct timespec){ .tv_sec = 1, .tv_nsec = 100000000 },
                    NULL);
}

/* Programs go on working in a directory whose lease is on its way back. */
START_TEST(what_is_given_back_is_not_taken_meanwhile)
{
    int64_t end_ms = clock_mono_ms() + 20000;

    know(DIR);
    know(OTHER);
    work_in(OTHER);
    work_in(DIR);
    ck_assert(leases_has(leases, DIR) && leases_has(leases, OTHER));
    wait_idle();
    when_committing = work_in_dir;
    leases_recall(leases, 0, OTHER, 0);
    for (bool is_given = false; !is_given;) {
        const struct meta_fake_shard *shard = &fake.shards[0];

        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)pthread_mutex_lock(&fake.lock);
        is_given =
            shard->ops[shard->n_ops - 1].ino == OTHER && shard->n_ops > 2;
        (void)pthread_mutex_unlock(&fake.lock);
    }
    ck_assert(!leases_has(leases, OTHER));
    ck_assert(!leases_has(leases, DIR));
}
END_TEST

/* Whatever way its name came there. */
START_TEST(inodes_are_not_own_without_the_lease)
{
    know(DIR);
    know(OTHER);
    know(900);
    work_in(DIR);
    work_in(OTHER);
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    ck_assert(is_own(900));
    /* A shard has moved it. */
    leases_note_name(leases, OTHER, "b", 900, S_IFREG);
    leases_note_name(leases, DIR, "a", 0, 0);
    ck_assert(is_own(900));
    leases_invalidate(leases, OTHER, 0);
    ck_assert(!is_own(900));
    ck_assert_int_eq(find(OTHER, "b"), -EREMOTE);

    ck_assert_int_eq(create(DIR, "c", 900), 0);
    ck_assert(is_own(900));
    leases_note_name(leases, OTHER, "c", 900, S_IFREG);
    ck_assert(!is_own(900));
}
END_TEST

START_TEST(a_refused_change_leaves_the_directory_to_its_shard)
{
    uint64_t told = leases_error_seq(leases);

    know(DIR);
    know(900);
    work_in(DIR);
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    (void)pthread_mutex_lock(&fake.lock);
    fake.op_error = EEXIST;
    (void)pthread_mutex_unlock(&fake.lock);
    ck_assert_int_eq(leases_sync(leases, &told), -EIO);
    ck_assert(!leases_has(leases, DIR));
    ck_assert(!is_own(DIR) && !is_own(900));
    work_in(DIR);
    ck_assert(!leases_has(leases, DIR));
}
END_TEST

static void refuse_all(int error)
{
    (void)pthread_mutex_lock(&fake.lock);
    fake.op_error = error;
    (void)pthread_mutex_unlock(&fake.lock);
}

/* Neither directory has the name that it seemed to have. */
START_TEST(a_refused_rename_leaves_both_directories_to_their_shards)
{
    know(DIR);
    know(OTHER);
    know(900);
    work_in(DIR);
    work_in(OTHER);
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert_int_eq(move(DIR, "a", OTHER, "b"), 0);
    refuse_all(ENOENT);
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert_int_eq(find(DIR, "a"), -EREMOTE);
    ck_assert_int_eq(find(OTHER, "b"), -EREMOTE);
    ck_assert(!is_own(900));
}
END_TEST

/* It has its name, so what is known here of its links is wrong. */
START_TEST(a_file_that_was_not_removed_is_asked_for)
{
    know(DIR);
    know(900);
    work_in(DIR);
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert_int_eq(remove_file(DIR, "a"), 0);
    refuse_all(EPERM);
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert(!is_own(900));
}
END_TEST

/* Whoever has leased it may be waiting for one of ours. */
START_TEST(a_directory_that_others_may_have_is_renamed_by_its_shard)
{
    Gabion__Attr attr = {
        .ino = 500, .mode = S_IFREG, .nlink = 1, .is_shared = true
    };
    struct inode *old;

    fake.leased_size = 2;
    know(DIR);
    work_in(DIR);
    ck_assert_int_eq(move(DIR, "sub", DIR, "new"), -EREMOTE);
    ck_assert_msg(move(DIR, "old", DIR, "new") == -EREMOTE,
                  "it may have other names");
    ck_assert_int_eq(inode_get(inodes, attr.ino, &old), 0);
    ck_assert(inode_cache_attr(old, inode_table_now(inodes), &attr));
    ck_assert_msg(move(DIR, "old", DIR, "new") == -EREMOTE,
                  "it may have become immutable");
    inode_table_renew(inodes, 0, INT64_MAX);
    ck_assert_int_eq(move(DIR, "old", DIR, "new"), 0);
    inode_put(old);
}
END_TEST

/* As when the kernel is short of memory. */
START_TEST(a_lease_of_a_forgotten_inode_is_taken_again)
{
    know(DIR);
    work_in(DIR);
    inode_forget(inodes, DIR, 1);
    know(DIR);
    ck_assert(!is_own(DIR));
    work_in(DIR);
    ck_assert(is_own(DIR));
    ck_assert_int_eq(create(DIR, "a", 900), 0);
}
END_TEST

/* Of files that only this mount knows bytes are not committed at close. */
START_TEST(a_file_that_others_come_to_know_brings_its_bytes)
{
    know(DIR);
    know(900);
    work_in(DIR);
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    ck_assert_int_eq(leases_flush(leases), 0);
    exposed = 0;
    ck_assert(is_own(900));
    ck_assert_int_eq(leases_expose(leases, 900, DIR), 0);
    ck_assert(!is_own(900) && exposed == 900);
}
END_TEST

/* The answer says nothing of the lease, but the shard may have given it. */
START_TEST(a_lease_that_may_have_been_taken_can_be_recalled)
{
    const struct meta_fake_shard *shard = &fake.shards[0];
    int64_t end_ms = clock_mono_ms() + 20000;
    bool is_given = false;
    size_t n_before;

    know(DIR);
    (void)pthread_mutex_lock(&fake.lock);
    fake.op_error = EIO;
    (void)pthread_mutex_unlock(&fake.lock);
    work_in(DIR);
    ck_assert(!leases_has(leases, DIR));
    (void)pthread_mutex_lock(&fake.lock);
    fake.op_error = 0;
    n_before = shard->n_ops;
    (void)pthread_mutex_unlock(&fake.lock);
    leases_recall(leases, 0, DIR, 0);
    while (!is_given) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)nanosleep(&(struct timespec){ .tv_nsec = 10000000 }, NULL);
        (void)pthread_mutex_lock(&fake.lock);
        is_given =
            shard->n_ops > n_before && shard->ops[shard->n_ops - 1].ino == DIR;
        (void)pthread_mutex_unlock(&fake.lock);
    }
}
END_TEST

static void set_op_error(int error)
{
    (void)pthread_mutex_lock(&fake.lock);
    fake.op_error = error;
    (void)pthread_mutex_unlock(&fake.lock);
}

static size_t count_ops(void)
{
    size_t n;

    (void)pthread_mutex_lock(&fake.lock);
    n = fake.shards[0].n_ops;
    (void)pthread_mutex_unlock(&fake.lock);
    return n;
}

static void locks_taken(void *context,
                        uint64_t number,
                        inode_stamp stamp,
                        const Gabion__Attr *attr)
{
    (void)context;
    (void)number;
    (void)stamp;
    ck_assert_uint_eq(attr->ino, OTHER);
}

/* A mount that forgot such a lease would become idle, and miss its recall. The
 * failed op is that of a recall (0), of a last close (1), the request (2), or
 * that of unused locks (3).
 */
START_TEST(a_lease_is_returned_again_after_an_error)
{
    int64_t end_ms = clock_mono_ms() + 20000;
    size_t n_ops;

    set_op_error(_i == 2 ? ETIMEDOUT : 0);
    leases_acquire_locks(leases, OTHER, locks_taken, NULL);
    leases_acquire_locks(leases, OTHER, locks_taken, NULL);
    n_ops = count_ops() + (_i != 2);
    set_op_error(ETIMEDOUT);
    if (_i == 0) {
        leases_recall(leases, 0, OTHER, 0);
    } else if (_i == 1) {
        leases_release_locks(leases, OTHER, true);
    } else if (_i == 3) {
        leases_release_locks(leases, OTHER, false);
    }
    while (leases_any_from(leases, 0)) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        set_op_error(count_ops() < n_ops ? ETIMEDOUT : 0);
        (void)usleep(10000);
    }
    ck_assert_uint_gt(count_ops(), n_ops);
    ck_assert_int_eq(fake.shards[0].ops[n_ops].kinds,
                     GABION__LEASE_KINDS__LEASES_ALL);
}
END_TEST

static void recall_two(void)
{
    when_committing = NULL;
    leases_recall(leases, 0, ino_make(METADATA_SLOTS - 1, DIR), 0);
    leases_recall(leases, 0, DIR, 0);
}

/* The first inode of a batch is in shard 1 by now. */
START_TEST(a_moved_inode_takes_no_other_lease_to_its_shard)
{
    const struct meta_fake_shard *shard = &fake.shards[0];
    int64_t end_ms = clock_mono_ms() + 20000;

    tear_down();
    n_shards = 2;
    set_up();
    n_shards = 1;
    when_committing = recall_two;
    leases_recall(leases, 0, OTHER, 0);
    while (leases_any_from(leases, 0) || leases_any_from(leases, 1)) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(10000);
    }
    ck_assert_uint_eq(shard->ops[count_ops() - 1].ino, DIR);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("leases");
    TCase *tcase = tcase_create("leases");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, a_directory_that_is_worked_in_is_leased);
    tcase_add_test(tcase,
                   the_next_directory_is_leased_ahead_until_one_makes_trouble);
    tcase_add_loop_test(
        tcase, a_spare_lease_serves_unless_its_directory_has_changed, 0, 2);
    tcase_add_test(tcase, a_spare_lease_goes_back_and_is_none_then);
    tcase_add_test(tcase, fsync_tells_what_was_lost);
    tcase_add_test(tcase, a_lease_of_a_lost_session_is_none);
    tcase_add_test(tcase, what_is_given_back_is_not_taken_meanwhile);
    tcase_add_test(tcase, inodes_are_not_own_without_the_lease);
    tcase_add_test(tcase, a_refused_change_leaves_the_directory_to_its_shard);
    tcase_add_test(tcase,
                   a_refused_rename_leaves_both_directories_to_their_shards);
    tcase_add_test(tcase, a_file_that_was_not_removed_is_asked_for);
    tcase_add_test(tcase,
                   a_directory_that_others_may_have_is_renamed_by_its_shard);
    tcase_add_test(tcase, a_lease_of_a_forgotten_inode_is_taken_again);
    tcase_add_test(tcase, a_file_that_others_come_to_know_brings_its_bytes);
    tcase_add_test(tcase, a_lease_that_may_have_been_taken_can_be_recalled);
    tcase_add_loop_test(tcase, a_lease_is_returned_again_after_an_error, 0, 4);
    tcase_add_test(tcase, a_moved_inode_takes_no_other_lease_to_its_shard);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
