/* When and how bytes leave a mount's memory, with nodes and shards in trouble,
 * too. */
#include <errno.h>
#include <stdbool.h>
#include <time.h>

#include <check.h>

#include "common/clock.h"
#include "common/object/policy.h"
#include "tests/lib/file_fixture.h"
#include "tests/run_suite.h"

/* The timeout of the nodes, where a test counts how often it expires. */
#define SLOW_MS 1000

static void pause_ms(long ms)
{
    struct timespec pause = { 0, ms * 1000000 };

    (void)nanosleep(&pause, NULL);
}

/* ------------------------------------------------------------------ flushing
 */

START_TEST(files_flushed_together_share_one_object_and_one_commit)
{
    struct file_fake_counts counts;
    uint64_t lost;

    for (uint64_t i = 0; i < 20; i++) {
        struct file *file = create_file(INO + i);

        ck_assert_int_eq(write_at(file, 0, 20000 + i), 0);
        file_put(file);
    }
    ck_assert_int_eq(file_store_sync(file_fake_store(fake), &lost), 0);
    ck_assert_uint_eq(lost, 0);
    counts = counts_now();
    ck_assert_uint_eq(counts.n_files_committed, 20);
    /* Two if the background came by. */
    ck_assert_uint_le(counts.n_commits, 2);
    ck_assert_uint_le(counts.n_objects_committed, 2);
    for (uint64_t i = 0; i < 20; i++) {
        struct file *file = open_file(INO + i);

        ck_assert(reads_back(file, 0, 20000 + i));
        file_put(file);
    }
}
END_TEST

/* Nobody else can look at it. */
START_TEST(a_close_that_leaves_bytes_pending_does_not_end_the_making)
{
    struct file *file = create_file(INO);
    const struct file_set set = { .valid = SET_ATTR_MODE, .mode = 0640 };
    struct file_set at_shard;

    ck_assert_int_eq(write_at(file, 0, 100), 0);
    ck_assert_int_eq(file_close(file), 0);
    ck_assert_msg(!file_defer_attr(file, &set, false), "others may look now");
    ck_assert(file_defer_attr(file, &set, true));
    ck_assert_uint_eq(counts_now().n_commits, 0);
    ck_assert_int_eq(file_store_commit(file_fake_store(fake), UINT32_MAX), 0);
    ck_assert_uint_eq(counts_now().n_commits, 1);
    file_fake_set(fake, INO, &at_shard);
    ck_assert_uint_eq(at_shard.mode, 0640);
    ck_assert_msg(!file_defer_attr(file, &set, true), "it is made");
    file_put(file);
}
END_TEST

/* Of a file that nobody else can look at. */
START_TEST(a_close_that_leaves_bytes_pending_tells_when_they_will_not_go)
{
    struct file *file = create_file(INO);
    uint64_t n_commits;

    ck_assert_int_eq(write_at(file, 0, 100), 0);
    ck_assert_int_eq(file_close(file), 0);
    ck_assert_uint_eq(counts_now().n_commits, 0);
    file_fake_fail_commits(fake, 2, -ENOSPC, false);
    ck_assert_int_eq(file_store_commit(file_fake_store(fake), UINT32_MAX),
                     -ENOSPC);
    file_put(file);

    file = create_file(INO + 1);
    ck_assert_int_eq(write_at(file, 0, 100), 0);
    ck_assert_int_eq(file_close(file), -ENOSPC);
    n_commits = counts_now().n_commits;
    ck_assert_int_eq(file_close(file), 0);
    ck_assert_uint_eq(counts_now().n_commits, n_commits + 1);
    ck_assert_int_eq(write_at(file, 0, 100), 0);
    ck_assert_int_eq(file_close(file), 0);
    ck_assert_uint_eq(counts_now().n_commits, n_commits + 1);
    ck_assert_int_eq(file_store_commit(file_fake_store(fake), UINT32_MAX), 0);
    file_put(file);
}
END_TEST

START_TEST(files_that_do_not_fit_go_with_the_next_commit)
{
    uint64_t lost;

    for (uint64_t i = 0; i < 10; i++) {
        struct file *file = create_file(INO + i);

        file_fake_change_name(fake);
        ck_assert_int_eq(write_at(file, 0, 100 + i), 0);
        file_put(file);
    }
    ck_assert_int_eq(file_store_sync(file_fake_store(fake), &lost), 0);
    ck_assert_uint_eq(lost, 0);
    ck_assert_uint_eq(counts_now().n_files_committed, 10);
    ck_assert_uint_ge(counts_now().n_commits, 4);
}
END_TEST

static const uint32_t policies[] = { 1u << 8 | 2, 2u << 8 | 1, 4u << 8 | 2, 0 };
#define N_POLICIES (sizeof policies / sizeof policies[0])

/* As the nodes have it: the default one has a number there, too. */
static uint32_t stored_policy(uint64_t i)
{
    uint32_t policy = policies[i % N_POLICIES];

    return policy != 0 ? policy : policy_pack(4, 2);
}

START_TEST(files_of_different_policies_do_not_share_objects)
{
    struct file_fake_counts counts;
    uint64_t lost;

    for (uint64_t i = 0; i < 20; i++) {
        struct file *file = create_file(INO + i);

        file_set_policy(file, policies[i % N_POLICIES]);
        ck_assert_int_eq(write_at(file, 0, 20000 + i), 0);
        file_put(file);
    }
    ck_assert_int_eq(file_store_sync(file_fake_store(fake), &lost), 0);
    counts = counts_now();
    ck_assert_uint_eq(counts.n_files_committed, 20);
    /* One for each, one more if the background came by. */
    ck_assert_uint_le(counts.n_objects_committed, 2 * N_POLICIES);
    for (uint64_t i = 0; i < 20; i++) {
        struct file *file = open_file(INO + i);

        ck_assert_uint_eq(file_fake_policy(fake, INO + i), stored_policy(i));
        ck_assert(reads_back(file, 0, 20000 + i));
        file_put(file);
    }
}
END_TEST

/* file_order.c relies on that. */
START_TEST(inline_and_stored_files_of_a_policy_share_a_commit)
{
    uint64_t lost;

    for (uint64_t i = 0; i < 4; i++) {
        struct file *file = create_file(INO + i);

        file_set_policy(file, policy_pack(1, 2));
        ck_assert_int_eq(write_at(file, 0, i % 2 == 0 ? 100 : 20000), 0);
        file_put(file);
    }
    ck_assert_int_eq(file_store_sync(file_fake_store(fake), &lost), 0);
    ck_assert_uint_eq(counts_now().n_commits, 1);
}
END_TEST

/* Whole stripes, of which each policy has its own size, and a rest. */
START_TEST(a_long_file_is_stored_by_its_policy)
{
    uint32_t policy = policies[(size_t)_i];
    struct file *file = create_file(INO);

    file_set_policy(file, policy);
    for (uint64_t offset = 0; offset < 5 * MIB; offset += PIECE) {
        ck_assert_int_eq(write_at(file, offset, PIECE), 0);
    }
    ck_assert_int_eq(write_at(file, 5 * MIB, 12345), 0);
    ck_assert_int_eq(file_fsync(file), 0);
    ck_assert_uint_eq(file_fake_policy(fake, INO), stored_policy((uint64_t)_i));
    for (uint64_t offset = 0; offset < 5 * MIB; offset += MIB) {
        ck_assert(reads_back(file, offset, MIB));
    }
    ck_assert(reads_back(file, 5 * MIB, 12345));
    file_put(file);
}
END_TEST

START_TEST(another_policy_holds_for_what_is_written_later)
{
    struct file *file = create_file(INO);

    ck_assert_int_eq(write_at(file, 0, 100000), 0);
    file_set_policy(file, policy_pack(1, 2));
    ck_assert_int_eq(write_at(file, 100000, 100000), 0);
    ck_assert(reads_back(file, 0, 200000));
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_uint_eq(file_fake_policy(fake, INO), 0);
    ck_assert(reads_back(file, 0, 200000));
    ck_assert_int_eq(write_at(file, 0, 200000), 0);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_uint_eq(file_fake_policy(fake, INO), policy_pack(1, 2));
    ck_assert(reads_back(file, 0, 200000));
    file_put(file);
}
END_TEST

START_TEST(a_copy_has_the_policy_of_where_it_is)
{
    struct file *source = create_file(INO);
    struct file *file = create_file(INO + 1);
    uint64_t done;

    file_set_policy(file, policy_pack(2, 1));
    ck_assert_int_eq(write_at(source, 0, MIB), 0);
    ck_assert_int_eq(file_flush(source), 0);
    ck_assert_int_eq(file_clone(source, 0, file, 0, INT64_MAX, &done), 0);
    ck_assert_uint_eq(done, MIB);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_uint_eq(counts_now().n_clones, 0);
    ck_assert_uint_eq(file_fake_policy(fake, INO + 1), policy_pack(2, 1));
    ck_assert(reads_back(file, 0, MIB));
    file_put(source);
    file_put(file);
}
END_TEST

/* The fake counts an object in the shard of its first commit. */
START_TEST(files_of_different_shards_share_neither_object_nor_commit)
{
    struct file_fake_counts counts;
    uint64_t lost;

    for (uint64_t i = 0; i < 20; i++) {
        struct file *file = create_file(INO + i);

        ck_assert_int_eq(write_at(file, 0, 20000 + i), 0);
        file_put(file);
    }
    ck_assert_int_eq(file_store_sync(file_fake_store(fake), &lost), 0);
    counts = counts_now();
    ck_assert_uint_eq(counts.n_files_committed, 20);
    /* One of each for each shard, one more if the background came by. */
    ck_assert_uint_ge(counts.n_commits, N_SHARDS);
    ck_assert_uint_le(counts.n_commits, 2 * N_SHARDS);
    ck_assert_uint_le(counts.n_objects_committed, 2 * N_SHARDS);
    for (uint64_t i = 0; i < 20; i++) {
        struct file *file = open_file(INO + i);

        ck_assert(reads_back(file, 0, 20000 + i));
        file_put(file);
    }
}
END_TEST

START_TEST(a_clone_between_shards_copies_only_short_ranges)
{
    struct file *source = create_file(INO);
    struct file *near = create_file(INO + N_SHARDS);
    struct file *far = create_file(INO + 1);
    uint64_t done;

    ck_assert_int_eq(write_at(source, 0, 3 * MIB), 0);
    ck_assert_int_eq(file_clone(source, 0, far, 0, 100000, &done), 0);
    ck_assert_uint_eq(done, 100000);
    ck_assert_uint_eq(counts_now().n_clones, 0);
    ck_assert_int_eq(file_clone(source, done, far, done, INT64_MAX, &done), 0);
    ck_assert_uint_eq(done, 3 * MIB - 100000);
    ck_assert_uint_eq(counts_now().n_clones, 1);
    ck_assert(reads_back(far, 0, 3 * MIB));
    ck_assert_int_eq(file_clone(source, 0, near, 0, 100000, &done), 0);
    ck_assert_uint_eq(counts_now().n_clones, 2);
    ck_assert_int_eq(file_flush(far), 0);
    ck_assert_uint_eq(shard_attr(INO + 1).size, 3 * MIB);
    file_put(source);
    file_put(near);
    file_put(far);
}
END_TEST

START_TEST(the_background_flushes_a_file_and_makes_it_durable)
{
    struct file *file = create_file(INO);
    int64_t start_ms = clock_mono_ms();

    ck_assert_int_eq(write_at(file, 0, 100000), 0);
    file_put(file);
    while ((shard_attr(INO).size == 0 || counts_now().n_block_syncs == 0) &&
           clock_mono_ms() - start_ms < PATIENCE_MS) {
        pause_ms(20);
    }
    ck_assert_uint_eq(shard_attr(INO).size, 100000);
    ck_assert_uint_gt(counts_now().n_block_syncs, 0);
}
END_TEST

START_TEST(fsync_syncs_blocks_then_commits)
{
    struct file *file = create_file(INO);
    struct file_fake_counts counts;

    ck_assert_int_eq(write_at(file, 0, 100000), 0);
    ck_assert_int_eq(file_fsync(file), 0);
    counts = counts_now();
    ck_assert_uint_eq(counts.n_block_syncs, FAKE_FILE_NODES);
    ck_assert_uint_eq(counts.n_commits, 1);

    /* Nothing left to do. */
    ck_assert_int_eq(file_fsync(file), 0);
    counts = counts_now();
    ck_assert_uint_eq(counts.n_block_syncs, FAKE_FILE_NODES);
    ck_assert_uint_eq(counts.n_commits, 1);
    file_put(file);
}
END_TEST

START_TEST(fsync_after_a_commit_needs_no_further_sync)
{
    struct file *file = create_file(INO);

    ck_assert_int_eq(write_at(file, 0, 100000), 0);
    ck_assert_int_eq(file_flush(file), 0);
    file_put(file);
    file = open_file(INO);
    ck_assert_uint_eq(counts_now().n_block_syncs, FAKE_FILE_NODES);
    ck_assert_int_eq(file_fsync(file), 0);
    ck_assert_uint_eq(counts_now().n_block_syncs, FAKE_FILE_NODES);
    file_put(file);
}
END_TEST

START_TEST(a_file_that_is_gone_does_not_keep_others_from_being_saved)
{
    struct file *files[5];
    uint64_t lost;

    for (uint64_t i = 0; i < 5; i++) {
        files[i] = create_file(INO + i);
        ck_assert_int_eq(write_at(files[i], 0, _i == 0 ? 1000 : 30000), 0);
    }
    file_fake_unlink(fake, INO + 2);
    ck_assert_int_eq(file_store_sync(file_fake_store(fake), &lost), -ENOENT);
    ck_assert_uint_eq(lost, 0);
    for (uint64_t i = 0; i < 5; i++) {
        /* Told once by the file itself. */
        ck_assert_int_eq(file_flush(files[i]), i == 2 ? -ENOENT : 0);
        ck_assert_int_eq(file_flush(files[i]), 0);
        if (i != 2) {
            ck_assert_uint_eq(shard_attr(INO + i).size, _i == 0 ? 1000 : 30000);
        }
        file_put(files[i]);
    }
}
END_TEST

START_TEST(overtaken_bytes_are_reported_as_lost)
{
    struct file *file = create_file(INO);
    uint64_t lost;

    ck_assert_int_eq(write_at(file, 0, 30000), 0);
    file_fake_fail_commits(fake, 1, -EUCLEAN, false);
    if (_i == 0) {
        ck_assert_int_eq(file_fsync(file), -EIO);
    } else { /* in the background: told by the next call */
        ck_assert_int_eq(file_store_sync(file_fake_store(fake), &lost), -EIO);
        ck_assert_int_eq(file_fsync(file), -EIO);
    }
    ck_assert_int_eq(file_fsync(file), 0);
    ck_assert_uint_eq(shard_attr(INO).size, 0);
    ck_assert_int_eq(write_at(file, 0, 20000), 0);
    ck_assert_int_eq(file_fsync(file), 0);
    ck_assert_uint_eq(shard_attr(INO).size, 20000);
    file_put(file);
}
END_TEST

START_TEST(who_gives_back_a_lock_leaves_errors_to_who_writes)
{
    struct file *file = create_file(INO);

    ck_assert_int_eq(write_at(file, 0, 30000), 0);
    /* The commit is tried again without a condition, and then with a copy. */
    file_fake_fail_commits(fake, 3, -ESTALE, false);
    ck_assert_int_eq(file_flush_keep_errors(file), -EIO);
    ck_assert_int_eq(file_flush_keep_errors(file), 0);
    ck_assert_int_eq(file_fsync(file), -EIO);
    ck_assert_int_eq(write_at(file, 0, 20000), 0);
    file_fake_fail_commits(fake, 1, -ENOSPC, false);
    ck_assert_int_eq(file_flush_keep_errors(file), -ENOSPC);
    ck_assert_int_eq(file_flush_keep_errors(file), 0);
    ck_assert_uint_eq(shard_attr(INO).size, 20000);
    ck_assert_int_eq(file_fsync(file), 0);
    file_put(file);
}
END_TEST

/* An overwrite is flushed together with the promises before it. */
START_TEST(an_unlock_reports_a_loss_in_a_flush_with_older_files)
{
    struct file *older = create_file(INO);
    struct file *file = create_file(INO + 1);

    ck_assert_int_eq(write_at(file, 0, 100), 0);
    ck_assert_int_eq(file_fsync(file), 0);
    ck_assert_int_eq(write_at(older, 0, 100), 0);
    ck_assert_int_eq(file_close(older), 0);
    ck_assert_int_eq(write_at(file, 0, 100), 0);
    file_fake_unlink(fake, INO + 1);
    ck_assert_int_eq(file_flush_keep_errors(file), -EIO);
    ck_assert_uint_eq(shard_attr(INO).size, 100);
    ck_assert_int_eq(file_flush_keep_errors(file), 0);
    ck_assert_int_eq(file_fsync(file), -ENOENT);
    file_put(older);
    file_put(file);
}
END_TEST

START_TEST(a_lost_session_keeps_its_bytes_from_replacing_newer_ones)
{
    struct file *file = create_file(INO);
    struct file *other;

    ck_assert_int_eq(write_at(file, 0, 100), 0);
    ck_assert_int_eq(file_fsync(file), 0);
    ck_assert_int_eq(write_at(file, 0, 200), 0);
    file_store_session_lost(file_fake_store(fake));
    if (_i == 1) { /* another mount writes to the file */
        other = open_in(file_fake_second_store(fake), INO);
        ck_assert_int_eq(write_at(other, 0, 50), 0);
        ck_assert_int_eq(file_fsync(other), 0);
        file_put(other);
    }
    ck_assert_int_eq(file_fsync(file), _i == 1 ? -EIO : 0);
    ck_assert_uint_eq(shard_attr(INO).size, _i == 1 ? 100 : 200);
    ck_assert_int_eq(write_at(file, 0, 300), 0);
    ck_assert_int_eq(file_fsync(file), 0);
    ck_assert_uint_eq(shard_attr(INO).size, 300);
    file_put(file);
}
END_TEST

START_TEST(a_commit_without_an_answer_is_made_again)
{
    struct file *file = create_file(INO);
    bool applied = _i % 2 == 1;
    size_t size = _i < 2 ? 3000 : 300000;

    ck_assert_int_eq(write_at(file, 0, size), 0);
    file_fake_fail_commits(fake, 1, -ETIMEDOUT, applied);
    ck_assert_int_eq(file_flush(file), -ETIMEDOUT);
    ck_assert(reads_back(file, 0, size));
    ck_assert_int_eq(write_at(file, size, 100), 0);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert(reads_back(file, 0, size + 100));
    file_put(file);
    file = open_file(INO);
    ck_assert(reads_back(file, 0, size + 100));
    file_put(file);
}
END_TEST

/* ------------------------------------------------------------------- trouble
 */

START_TEST(full_nodes_fail_the_flush_and_keep_the_bytes)
{
    struct file *file = create_file(INO);

    file_fake_set_all(fake, FAKE_NOSPC);
    ck_assert_int_eq(write_at(file, 0, 100000), 0);
    ck_assert_int_eq(file_flush(file), -ENOSPC);
    ck_assert(reads_back(file, 0, 100000));
    ck_assert_uint_eq(shard_attr(INO).size, 0);
    file_fake_set_all(fake, FAKE_OK);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_uint_eq(shard_attr(INO).size, 100000);
    file_put(file);
}
END_TEST

START_TEST(a_removed_file_frees_its_blocks_beside_data_that_does_not_fit)
{
    struct file_store *store = file_fake_store(fake);
    struct file *removed = create_file(INO);
    struct file *other = create_file(INO + 1);

    ck_assert_int_eq(write_at(removed, 0, MIB + 1), 0);
    ck_assert_int_eq(write_at(other, 0, 100), 0);
    file_fake_fail_commits(fake, 2, -ENOSPC, false);
    ck_assert_int_eq(file_store_commit(store, UINT32_MAX), -ENOSPC);
    file_store_discard(store, INO);
    ck_assert_int_eq(file_store_commit(store, UINT32_MAX), -ENOSPC);
    ck_assert_uint_eq(counts_now().n_objects_committed, 1);
    ck_assert_int_eq(file_flush(other), 0); /* which is stuck by now */
    file_put(removed);
    file_put(other);
}
END_TEST

/* The blocks of a temporary file must not wait for the search for orphans. */
START_TEST(a_removed_file_hands_its_stored_stripes_to_the_shard)
{
    struct file_store *store = file_fake_store(fake);
    struct file *small = create_file(INO);
    struct file *large = create_file(INO + 1);

    ck_assert_int_eq(write_at(small, 0, 20000), 0);
    file_fake_change_name(fake);
    file_store_discard(store, INO);
    ck_assert_int_eq(file_store_commit(store, UINT32_MAX), 0);
    ck_assert_uint_eq(counts_now().n_commits, 0);

    ck_assert_int_eq(write_at(large, 0, MIB + 1), 0);
    file_fake_change_name(fake);
    file_store_discard(store, INO + 1);
    ck_assert_int_eq(file_store_commit(store, UINT32_MAX), 0);
    ck_assert_uint_eq(counts_now().n_objects_committed, 1);
    ck_assert_uint_eq(shard_attr(INO + 1).size, 0);
    file_put(small);
    file_put(large);
}
END_TEST

START_TEST(an_error_of_the_background_is_told_once_by_a_write)
{
    struct file *file = create_file(INO);
    int64_t start_ms = clock_mono_ms();
    unsigned n_told = 0;

    file_fake_set_all(fake, FAKE_NOSPC);
    ck_assert_int_eq(write_at(file, 0, MIB), 0);
    while (n_told == 0 && clock_mono_ms() - start_ms < PATIENCE_MS) {
        int rc = write_at(file, 4096, 10);

        ck_assert(rc == 0 || rc == -ENOSPC);
        n_told += rc != 0;
        pause_ms(5);
    }
    ck_assert_uint_eq(n_told, 1);
    file_fake_set_all(fake, FAKE_OK);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_int_eq(write_at(file, 4096, 10), 0);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert(reads_back(file, 0, MIB));
    file_put(file);
}
END_TEST

START_TEST(trouble_that_the_background_has_overcome_is_not_told)
{
    struct file *file = create_file(INO);
    struct file_fake_counts before = counts_now();
    int64_t start_ms = clock_mono_ms();

    ck_assert_int_eq(write_at(file, 0, 100000), 0);
    if (_i == 0) {
        file_fake_set_all(fake, FAKE_NOSPC);
        while (counts_now().n_puts < before.n_puts + 2 * FAKE_FILE_NODES &&
               clock_mono_ms() - start_ms < PATIENCE_MS) {
            pause_ms(20);
        }
        file_fake_set_all(fake, FAKE_OK);
    } else {
        file_fake_fail_commits(fake, 1, -ETIMEDOUT, false);
    }
    while (shard_attr(INO).size == 0 &&
           clock_mono_ms() - start_ms < PATIENCE_MS) {
        pause_ms(20);
    }
    pause_ms(100);
    ck_assert_uint_ge(counts_now().n_commits, 1 + (_i != 0));
    ck_assert_int_eq(write_at(file, 100000, 10), 0);
    ck_assert_int_eq(file_flush(file), 0);
    file_put(file);
}
END_TEST

START_TEST(writes_fail_when_memory_is_full_of_what_cannot_be_stored)
{
    struct file *file = create_file(INO);
    struct file_store_stats stats;
    uint64_t offset = 0;
    int rc = 0;

    file_fake_set_timeout(fake, SHORT_MS);
    file_fake_set_all(fake, FAKE_GONE);
    for (unsigned n_errors = 0; n_errors < 20; n_errors += rc != 0) {
        rc = write_at(file, offset, MIB);
        offset += rc == 0 ? MIB : 0;
        ck_assert_uint_le(offset, CACHE);
        file_store_get_stats(file_fake_store(fake), &stats);
        ck_assert_uint_le(stats.write_bytes, CACHE);
    }
    file_fake_set_all(fake, FAKE_OK);
    file_fake_set_timeout(fake, PATIENCE_MS);
    ck_assert_int_eq(file_flush(file), 0);
    for (uint64_t at = 0; at < offset; at += MIB) {
        ck_assert(reads_back(file, at, MIB));
    }
    ck_assert_int_eq(write_at(file, offset, MIB), 0);
    ck_assert_int_eq(file_flush(file), 0);
    file_put(file);
}
END_TEST

/* With copies, each of these writes needs four new stripes, and the last one
 * finds memory for only some. */
START_TEST(a_write_of_several_stripes_ends_when_memory_is_full)
{
    struct file *file = create_file(INO);
    static uint8_t data[MIB];
    uint64_t offset = PIECE;

    file_set_policy(file, policy_pack(1, 2));
    ck_assert_int_eq(write_at(file, 0, PIECE), 0);
    file_fake_set_all(fake, FAKE_NOSPC);
    for (unsigned i = 0; i < 100; i++) {
        int rc = file_write(file, offset, sizeof data, data, false);

        ck_assert(rc == 0 || rc == -ENOSPC);
        offset += rc == 0 ? sizeof data : 0;
    }
    ck_assert_uint_le(offset, CACHE);
    file_fake_set_all(fake, FAKE_OK);
    (void)!file_flush(file); /* a stripe may have been in flight */
    ck_assert_int_eq(file_flush(file), 0);
    file_put(file);
}
END_TEST

/* The file that fails is never read before, because read-ahead might cache it.
 */
START_TEST(an_unreadable_range_is_an_error_never_zeros)
{
    struct file *file = create_file(INO);
    size_t got;

    ck_assert_int_eq(write_at(file, 0, MIB), 0);
    ck_assert_int_eq(file_flush(file), 0);
    file_put(file);
    file = create_file(INO + 1);
    ck_assert_int_eq(write_at(file, 0, MIB), 0);
    ck_assert_int_eq(file_flush(file), 0);
    for (uint32_t node = 1; node <= 3; node++) {
        ck_assert(reads_back(file, 0, MIB / 4));
        file_fake_set_node(fake, node, FAKE_GONE);
    }
    file_put(file);
    file_fake_set_timeout(fake, SHORT_MS);
    file = open_file(INO);
    ck_assert_int_lt(file_read(file, MIB / 2, 4096, buffer, &got) |
                         file_read(file, 100, 4096, buffer, &got) |
                         file_read(file, MIB / 4, 4096, buffer, &got) |
                         file_read(file, 3 * MIB / 4, 4096, buffer, &got),
                     0);
    file_put(file);
}
END_TEST

START_TEST(a_flush_of_many_stripes_ends_with_the_timeout)
{
    struct file *file = create_file(INO);

    file_fake_set_timeout(fake, SLOW_MS);
    file_fake_set_all(fake, FAKE_GONE);
    for (uint64_t offset = 0; offset < 7 * MIB; offset += MIB) {
        ck_assert_int_eq(write_at(file, offset, MIB), 0);
    }
    for (int i = 0; i < 2; i++) {
        (void)file_fake_take_waited_ms(fake);
        ck_assert_int_lt(_i == 0 ? file_flush(file) : file_fsync(file), 0);
        ck_assert_int_lt(file_fake_take_waited_ms(fake), 2 * SLOW_MS - 100);
    }
    file_fake_set_all(fake, FAKE_OK);
    file_fake_set_timeout(fake, PATIENCE_MS);
    ck_assert_int_eq(file_flush(file), 0);
    for (uint64_t offset = 0; offset < 7 * MIB; offset += MIB) {
        ck_assert(reads_back(file, offset, MIB));
    }
    file_put(file);
}
END_TEST

START_TEST(thousands_of_dirty_files_stay_within_the_memory)
{
    enum {
        N = 3000
    };
    struct file_store_stats stats;
    static struct file *files[N];
    size_t size = _i == 0 ? 10000 : 40000;
    uint64_t lost;
    uint64_t most = 0;

    for (uint64_t i = 0; i < N; i++) {
        files[i] = create_file(INO + i);
        if (write_at(files[i], 0, size) != 0) {
            ck_abort_msg("write failed");
        }
        file_store_get_stats(file_fake_store(fake), &stats);
        most = stats.write_bytes > most ? stats.write_bytes : most;
    }
    /* The pool, the pack and full stripes may force a few buffers. */
    ck_assert_uint_le(most, CACHE / 2);
    ck_assert_int_eq(file_store_sync(file_fake_store(fake), &lost), 0);
    for (uint64_t i = 0; i < N; i++) {
        if (!reads_back(files[i], 0, size)) {
            ck_abort_msg("differs");
        }
        file_put(files[i]);
    }
    ck_assert_uint_lt(counts_now().n_commits, N / 10);
}
END_TEST

static void add_writing(Suite *suite)
{
    TCase *tcase = new_case(suite, "writing", setup);

    tcase_add_test(tcase,
                   files_flushed_together_share_one_object_and_one_commit);
    tcase_add_test(tcase,
                   a_close_that_leaves_bytes_pending_does_not_end_the_making);
    tcase_add_test(
        tcase, a_close_that_leaves_bytes_pending_tells_when_they_will_not_go);
    tcase_add_test(tcase, files_that_do_not_fit_go_with_the_next_commit);
    tcase_add_test(tcase, files_of_different_policies_do_not_share_objects);
    tcase_add_loop_test(tcase, a_long_file_is_stored_by_its_policy, 0,
                        N_POLICIES);
    tcase_add_test(tcase, another_policy_holds_for_what_is_written_later);
    tcase_add_test(tcase, a_copy_has_the_policy_of_where_it_is);
    tcase_add_test(tcase, the_background_flushes_a_file_and_makes_it_durable);
    tcase_add_test(tcase, fsync_syncs_blocks_then_commits);
    tcase_add_test(tcase, fsync_after_a_commit_needs_no_further_sync);
    tcase_add_loop_test(
        tcase, a_file_that_is_gone_does_not_keep_others_from_being_saved, 0, 2);
    tcase_add_loop_test(tcase, overtaken_bytes_are_reported_as_lost, 0, 2);
    tcase_add_test(tcase, who_gives_back_a_lock_leaves_errors_to_who_writes);
    tcase_add_loop_test(
        tcase, a_lost_session_keeps_its_bytes_from_replacing_newer_ones, 0, 2);
    tcase_add_loop_test(tcase, a_commit_without_an_answer_is_made_again, 0, 4);
    tcase_add_loop_test(tcase, thousands_of_dirty_files_stay_within_the_memory,
                        0, 2);
}

static void add_trouble(Suite *suite)
{
    TCase *tcase = new_case(suite, "trouble", setup);

    tcase_add_test(tcase, full_nodes_fail_the_flush_and_keep_the_bytes);
    tcase_add_test(
        tcase, a_removed_file_frees_its_blocks_beside_data_that_does_not_fit);
    tcase_add_test(tcase, a_removed_file_hands_its_stored_stripes_to_the_shard);
    tcase_add_test(tcase, an_error_of_the_background_is_told_once_by_a_write);
    tcase_add_test(tcase,
                   writes_fail_when_memory_is_full_of_what_cannot_be_stored);
    tcase_add_test(tcase, a_write_of_several_stripes_ends_when_memory_is_full);
    tcase_add_loop_test(
        tcase, trouble_that_the_background_has_overcome_is_not_told, 0, 2);
    tcase_add_test(tcase, an_unreadable_range_is_an_error_never_zeros);
}

static void add_slow(Suite *suite)
{
    TCase *tcase = new_case(suite, "slow", setup_without_writeback);

    tcase_add_test(tcase, inline_and_stored_files_of_a_policy_share_a_commit);
    tcase_add_test(tcase, an_unlock_reports_a_loss_in_a_flush_with_older_files);
    tcase_add_loop_test(tcase, a_flush_of_many_stripes_ends_with_the_timeout, 0,
                        2);
}

static void add_shards(Suite *suite)
{
    TCase *tcase = new_case(suite, "shards", setup_shards);

    tcase_add_test(tcase,
                   files_of_different_shards_share_neither_object_nor_commit);
    tcase_add_test(tcase, a_clone_between_shards_copies_only_short_ranges);
}

int main(void)
{
    Suite *suite = suite_create("file_flush");

    add_writing(suite);
    add_trouble(suite);
    add_slow(suite);
    add_shards(suite);
    return run_suite(suite);
}
