/* Files that change otherwise than by writes, and files in the making. */
#include <errno.h>
#include <stdbool.h>
#include <unistd.h>

#include <check.h>

#include "tests/lib/file_fixture.h"
#include "tests/run_suite.h"

/* --------------------------------------------------------- truncation and all
 */

START_TEST(a_truncation_to_the_same_size_is_one_call)
{
    struct file *file = create_file(INO);
    struct file_fake_counts before;
    struct file_fake_counts after;

    ck_assert_int_eq(write_at(file, 0, 100000), 0);
    ck_assert_int_eq(file_flush(file), 0);
    before = counts_now();
    ck_assert_int_eq(file_truncate(file, 100000, 42), 0);
    ck_assert(reads_back(file, 0, 100000));
    after = counts_now();
    ck_assert_uint_eq(after.n_set_sizes, before.n_set_sizes + 1);
    ck_assert_uint_eq(after.n_commits, before.n_commits);
    ck_assert_uint_eq(after.n_layouts, before.n_layouts);
    ck_assert_int_eq(shard_attr(INO).mtime_ns, 42);
    file_put(file);
}
END_TEST

START_TEST(what_was_cut_off_comes_back_as_zeros)
{
    static const size_t sizes[] = { 1000, 100000, 3 * MIB };
    size_t size = sizes[_i % 3];
    struct file *file = create_file(INO);
    size_t got;

    ck_assert_int_eq(write_at(file, 0, size), 0);
    if (_i >= 3) {
        ck_assert_int_eq(file_flush(file), 0);
    }
    ck_assert_int_eq(file_truncate(file, size / 2, 1), 0);
    ck_assert_int_eq(file_truncate(file, size, 1), 0);
    ck_assert(reads_back(file, 0, size / 2));
    ck_assert_int_eq(file_read(file, size / 2, size, buffer, &got), 0);
    ck_assert_uint_eq(got, size - size / 2);
    for (size_t i = 0; i < got; i++) {
        if (buffer[i] != 0) {
            ck_abort_msg("not zero at %zu", i);
        }
    }
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_uint_eq(shard_attr(INO).size, size);
    file_put(file);
}
END_TEST

START_TEST(holes_are_told_apart_from_data)
{
    struct file *file = create_file(INO);
    struct file_attr attr;
    uint64_t at;

    ck_assert_int_eq(write_at(file, 10 * MIB, 50000), 0);
    ck_assert_int_eq(file_truncate(file, 20 * MIB, 1), 0);
    for (int flushed = 0; flushed < 2; flushed++) {
        attr = shard_attr(INO);
        file_overlay_attr(file, &attr);
        ck_assert_uint_eq(attr.size, 20 * MIB);
        ck_assert_uint_eq(attr.allocated, 50000);
        ck_assert_int_eq(file_seek(file, 0, SEEK_DATA, &at), 0);
        ck_assert_uint_eq(at, 10 * MIB);
        ck_assert_int_eq(file_seek(file, at, SEEK_HOLE, &at), 0);
        ck_assert_uint_eq(at, 10 * MIB + 13 * FILE_BLOCK_SIZE);
        ck_assert_int_eq(file_seek(file, at, SEEK_DATA, &at), -ENXIO);
        ck_assert_int_eq(file_seek(file, 20 * MIB, SEEK_HOLE, &at), -ENXIO);
        ck_assert_int_eq(file_flush(file), 0);
    }
    file_put(file);
}
END_TEST

START_TEST(a_late_flush_does_not_move_an_mtime_that_was_set)
{
    struct file *file = create_file(INO);
    struct file_attr attr = { 0 };

    ck_assert_int_eq(write_at(file, 0, 100), 0);
    file_overlay_attr(file, &attr);
    ck_assert_int_ne(attr.mtime_ns, 0);
    file_mtime_was_set(file);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_int_eq(shard_attr(INO).mtime_ns, 0);
    ck_assert_int_eq(write_at(file, 0, 100), 0);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_int_ne(shard_attr(INO).mtime_ns, 0);
    file_put(file);
}
END_TEST

static const struct {
    size_t size;
    size_t pending; /* in another file */
    uint64_t n_clones;
} clone_costs[] = {
    { 200000, 0, 0 },
    { 300000, 0, 1 },
    { 300000, 900000, 0 },
    { 2 * MIB, 900000, 1 },
};

START_TEST(a_file_is_copied_if_a_clone_would_take_longer)
{
    struct file *source = create_file(INO);
    struct file *file = create_file(INO + 1);
    struct file *other = create_file(INO + 2);
    size_t size = clone_costs[_i].size;
    uint64_t done;

    ck_assert_int_eq(write_at(source, 0, size), 0);
    ck_assert_int_eq(file_fsync(source), 0);
    if (clone_costs[_i].pending > 0) {
        ck_assert_int_eq(write_at(other, 0, clone_costs[_i].pending), 0);
    }
    ck_assert_int_eq(file_clone(source, 0, file, 0, INT64_MAX, &done), 0);
    ck_assert_int_eq(file_clone(source, size, file, size, INT64_MAX, &done), 0);
    ck_assert_uint_eq(counts_now().n_clones, clone_costs[_i].n_clones);
    ck_assert(reads_back(file, 0, size));
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_int_eq(file_flush(other), 0);
    file_put(source);
    file_put(file);
    file_put(other);
}
END_TEST

START_TEST(a_clone_shares_or_copies)
{
    struct file *source = create_file(INO);
    struct file *file = create_file(INO + 1);
    size_t size = _i == 0 ? 9000 : 3 * MIB;
    uint64_t done;
    uint64_t n_puts;

    file_fake_set_clone_error(fake, _i == 2 ? -EOPNOTSUPP : 0);
    ck_assert_int_eq(write_at(source, 0, size), 0);
    ck_assert_int_eq(file_flush(source), 0);
    n_puts = counts_now().n_puts;
    ck_assert_int_eq(file_clone(source, 0, file, 0, INT64_MAX, &done), 0);
    ck_assert_uint_eq(done, size);
    ck_assert(reads_back(file, 0, size));
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_uint_eq(shard_attr(INO + 1).size, size);
    ck_assert_uint_eq(counts_now().n_clones, _i == 0 ? 0 : 1);
    if (_i < 2) {
        ck_assert_uint_eq(counts_now().n_puts, n_puts);
    }
    ck_assert_int_eq(file_clone(source, size, file, 0, INT64_MAX, &done), 0);
    ck_assert_uint_eq(done, 0);
    file_put(source);
    file_put(file);
}
END_TEST

START_TEST(a_clone_shares_only_durable_blocks)
{
    struct file *source = create_file(INO);
    struct file *file = create_file(INO + 1);
    uint64_t done;

    ck_assert_int_eq(write_at(source, 0, MIB), 0);
    if (_i == 0) {
        ck_assert_int_eq(file_flush(source), 0);
    }
    ck_assert_int_eq(file_clone(source, 0, file, 0, MIB, &done), 0);
    ck_assert_uint_eq(done, MIB);
    ck_assert_uint_eq(counts_now().n_clones, 1);
    ck_assert_uint_eq(counts_now().n_block_syncs, FAKE_FILE_NODES);
    file_put(source);
    file_put(file);
}
END_TEST

/* ---------------------------------------------------- files in the making */

static struct file_set shard_set(uint64_t ino)
{
    struct file_set set;

    file_fake_set(fake, ino, &set);
    return set;
}

START_TEST(what_is_set_of_a_new_file_comes_with_its_bytes)
{
    struct file *file = create_file(1);
    struct file_set set = { .valid = SET_ATTR_MODE | SET_ATTR_MTIME,
                            .mode = 0640,
                            .mtime_ns = 22,
                            .ctime_ns = 1 };

    ck_assert_int_eq(write_at(file, 0, 100), 0);
    ck_assert(file_defer_attr(file, &set, false));
    set = (struct file_set){ .valid = SET_ATTR_UID, .uid = 7, .ctime_ns = 2 };
    ck_assert(file_defer_attr(file, &set, false));
    ck_assert_uint_eq(counts_now().n_commits, 0);
    file_deferred_attr(file, &set);
    ck_assert_uint_eq(set.mode, 0640);
    ck_assert_uint_eq(set.uid, 7);
    ck_assert_int_eq(set.ctime_ns, 2);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_uint_eq(counts_now().n_commits, 1);
    ck_assert_uint_eq(shard_set(1).mode, 0640);
    ck_assert_uint_eq(shard_set(1).uid, 7);
    ck_assert_int_eq(shard_attr(1).mtime_ns, 22);
    ck_assert_int_eq(shard_set(1).ctime_ns, 2);
    file_deferred_attr(file, &set);
    ck_assert_uint_eq(set.valid, 0);
    ck_assert_msg(!file_defer_attr(file, &set, false), "it is made");
    file_put(file);
}
END_TEST

START_TEST(a_write_after_utimes_moves_the_time)
{
    struct file *file = create_file(1);
    const struct file_set set = { .valid = SET_ATTR_MTIME, .mtime_ns = 22 };

    ck_assert(file_defer_attr(file, &set, false));
    ck_assert_int_eq(write_at(file, 0, 100), 0);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_int_gt(shard_attr(1).mtime_ns, 22);
    file_put(file);
}
END_TEST

START_TEST(what_is_set_of_an_empty_file_is_committed)
{
    struct file *file = create_file(1);
    const struct file_set set = { .valid = SET_ATTR_MODE, .mode = 0604 };
    uint64_t lost;

    ck_assert(file_defer_attr(file, &set, false));
    ck_assert_int_eq(file_store_sync(file_fake_store(fake), &lost), 0);
    ck_assert_uint_eq(shard_set(1).mode, 0604);
    ck_assert_uint_eq(shard_attr(1).data_version, 0);
    file_put(file);
}
END_TEST

START_TEST(a_close_ends_the_making_of_an_empty_file)
{
    struct file *file = create_file(1);
    const struct file_set set = { .valid = SET_ATTR_MODE, .mode = 0600 };

    ck_assert_int_eq(file_flush(file), 0);
    ck_assert(!file_defer_attr(file, &set, false));
    ck_assert_uint_eq(counts_now().n_commits, 0);
    file_put(file);
}
END_TEST

START_TEST(what_is_set_survives_a_failed_commit)
{
    struct file *file = create_file(1);
    struct file_set set = { .valid = SET_ATTR_MODE | SET_ATTR_GID,
                            .mode = 0640,
                            .gid = 3 };

    ck_assert_int_eq(write_at(file, 0, 100), 0);
    ck_assert(file_defer_attr(file, &set, false));
    file_fake_fail_commits(fake, 1, -EIO, false);
    ck_assert_int_eq(file_commit_deferred_attr(file), -EIO);
    file_deferred_attr(file, &set);
    ck_assert_uint_eq(set.valid, SET_ATTR_MODE | SET_ATTR_GID);
    ck_assert_int_eq(file_commit_deferred_attr(file), 0);
    ck_assert_uint_eq(shard_set(1).gid, 3);
    ck_assert_int_eq(file_commit_deferred_attr(file), 0);
    ck_assert_uint_eq(counts_now().n_commits, 2);
    file_put(file);
}
END_TEST

START_TEST(who_shares_extents_is_no_longer_in_the_making)
{
    struct file *source = create_file(1);
    struct file *file = create_file(2);
    const struct file_set set = { .valid = SET_ATTR_MODE, .mode = 0600 };
    uint64_t length;

    ck_assert_int_eq(write_at(source, 0, MIB), 0);
    ck_assert_int_eq(file_clone(source, 0, file, 0, MIB, &length), 0);
    ck_assert(!file_defer_attr(file, &set, false));
    file_put(source);
    file_put(file);
}
END_TEST

static void add_changing(Suite *suite)
{
    TCase *tcase = new_case(suite, "changing", setup);

    tcase_add_test(tcase, a_truncation_to_the_same_size_is_one_call);
    tcase_add_loop_test(tcase, what_was_cut_off_comes_back_as_zeros, 0, 6);
    tcase_add_test(tcase, holes_are_told_apart_from_data);
    tcase_add_test(tcase, a_late_flush_does_not_move_an_mtime_that_was_set);
    tcase_add_loop_test(tcase, a_clone_shares_or_copies, 0, 3);
    tcase_add_loop_test(tcase, a_file_is_copied_if_a_clone_would_take_longer, 0,
                        sizeof clone_costs / sizeof clone_costs[0]);
    tcase_add_loop_test(tcase, a_clone_shares_only_durable_blocks, 0, 2);
}

static void add_durability(Suite *suite)
{
    TCase *tcase = new_case(suite, "durability", setup);

    tcase_add_test(tcase, what_is_set_of_a_new_file_comes_with_its_bytes);
    tcase_add_test(tcase, a_write_after_utimes_moves_the_time);
    tcase_add_test(tcase, what_is_set_of_an_empty_file_is_committed);
    tcase_add_test(tcase, a_close_ends_the_making_of_an_empty_file);
    tcase_add_test(tcase, what_is_set_survives_a_failed_commit);
    tcase_add_test(tcase, who_shares_extents_is_no_longer_in_the_making);
}

int main(void)
{
    Suite *suite = suite_create("file_change");

    add_changing(suite);
    add_durability(suite);
    return run_suite(suite);
}
