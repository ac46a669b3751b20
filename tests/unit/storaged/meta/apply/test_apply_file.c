/* Attributes, sizes, room and clones of files. */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "common/feature.h"
#include "common/object/policy.h"
#include "tests/lib/apply_world.h"
#include "tests/lib/meta_commit.h"

/* ---------------------------------------------------------------- policies */

START_TEST(a_policy_is_inherited_by_what_is_created_later)
{
    uint32_t copies = policy_pack(1, 2);
    uint64_t before;
    uint64_t directory;
    uint64_t below;
    uint64_t file;

    ck_assert_int_eq(
        meta_fixture_create(&f, ROOT, "dir", S_IFDIR | 0755, &directory), 0);
    before = meta_fixture_file(&f, directory, "before");
    ck_assert_int_eq(set_attr(directory, 64, copies, 0), 0);
    ck_assert_uint_eq(last()->attr[0]->policy, copies);
    ck_assert_int_eq(last()->attr[0]->ctime_ns, f.now_ns);
    ck_assert_int_eq(
        meta_fixture_create(&f, directory, "dir", S_IFDIR | 0755, &below), 0);
    file = meta_fixture_file(&f, below, "file");
    ck_assert_uint_eq(meta_fixture_attr(&f, before).policy, 0);
    ck_assert_uint_eq(meta_fixture_attr(&f, below).policy, copies);
    ck_assert_uint_eq(meta_fixture_attr(&f, file).policy, copies);
    ck_assert_int_eq(set_attr(directory, 64, 0, 0), 0);
    ck_assert_uint_eq(meta_fixture_attr(&f, directory).policy, 0);
    ck_assert_uint_eq(meta_fixture_attr(&f, file).policy, copies);
}
END_TEST

/* ---------------------------------------------------------------- setattr */

START_TEST(setattr_changes_what_it_names_and_ctime)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "file");
    Gabion__Attr before = meta_fixture_attr(&f, ino);

    ck_assert_int_eq(set_attr(ino, 0, 1, 1), 0);
    ck_assert_uint_eq(last()->n_attr, 1);
    ck_assert_int_eq(meta_fixture_attr(&f, ino).ctime_ns, before.ctime_ns);
    ck_assert_int_eq(set_attr(ino, 1, 07601, 0), 0);
    ck_assert_uint_eq(last()->attr[0]->mode, S_IFREG | 07601);
    ck_assert_int_eq(last()->attr[0]->ctime_ns, f.now_ns);
    ck_assert_int_eq(last()->attr[0]->mtime_ns, before.mtime_ns);
    ck_assert_int_eq(set_attr(ino, 2, 55, 0), 0);
    ck_assert_uint_eq(last()->attr[0]->uid, 55);
    ck_assert_uint_eq(last()->attr[0]->gid, 100);
    ck_assert_int_eq(set_attr(ino, 4, UINT32_MAX, 0), 0);
    ck_assert_uint_eq(last()->attr[0]->gid, UINT32_MAX);
    ck_assert_int_eq(set_attr(ino, 16, 0, -5), 0);
    ck_assert_int_eq(last()->attr[0]->atime_ns, -5);
    ck_assert_int_eq(set_attr(ino, 32, 0, 123456789), 0);
    ck_assert_int_eq(last()->attr[0]->mtime_ns, 123456789);
    ck_assert_int_eq(last()->attr[0]->ctime_ns, f.now_ns);
    ck_assert_uint_eq(last()->attr[0]->data_version, before.data_version);
}
END_TEST

START_TEST(setattr_keeps_the_type)
{
    ck_assert_int_eq(set_attr(ROOT, 1, S_IFREG | 0700, 0), 0);
    ck_assert_uint_eq(last()->attr[0]->mode, S_IFDIR | 0700);
}
END_TEST

START_TEST(setattr_refuses)
{
    uint64_t fifo;
    uint64_t file = meta_fixture_file(&f, ROOT, "file");

    ck_assert_int_eq(
        meta_fixture_create(&f, ROOT, "fifo", S_IFIFO | 0600, &fifo), 0);
    ck_assert_int_eq(set_attr(ROOT, 8, 5, 0), EISDIR);
    ck_assert_int_eq(set_attr(fifo, 8, 5, 0), EINVAL);
    ck_assert_int_eq(set_attr(999, 1, 5, 0), ENOENT);
    ck_assert_int_eq(set_attr(file, 128, 5, 0), EINVAL);
    ck_assert_int_eq(set_attr(fifo, 64, 0, 0), EINVAL);
    ck_assert_int_eq(meta_fixture_set_size(&f, file, 1ull << 63), EFBIG);
    ck_assert_int_eq(meta_fixture_set_size(&f, file, INT64_MAX), 0);
}
END_TEST

START_TEST(truncate_trims_and_growing_shows_a_hole)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "file");
    uint64_t version;

    ck_assert_int_eq(meta_fixture_write(&f, ino, 0, 10000), 0);
    ck_assert_int_eq(meta_fixture_write(&f, ino, 10000, 5000), 0);
    version = last()->attr[0]->data_version;
    ck_assert_int_eq(meta_fixture_set_size(&f, ino, 7001), 0);
    ck_assert_uint_gt(last()->attr[0]->data_version, version);
    ck_assert_uint_eq(last()->attr[0]->size, 7001);
    ck_assert_uint_eq(last()->attr[0]->allocated, 7001);
    ck_assert_int_eq(last()->attr[0]->mtime_ns, f.now_ns);
    ck_assert_str_eq(meta_commit_layout(&f, ino), "0+7001@1:0");
    ck_assert_int_eq(meta_commit_live(&f, 1), 7001);
    ck_assert_int_eq(meta_commit_live(&f, 2), 0);
    ck_assert_int_eq(meta_fixture_set_size(&f, ino, 20000), 0);
    ck_assert_uint_eq(last()->attr[0]->allocated, 7001);
    ck_assert_str_eq(meta_commit_layout(&f, ino), "0+7001@1:0");
    version = last()->attr[0]->data_version;
    ck_assert_int_eq(meta_fixture_set_size(&f, ino, 20000), 0);
    ck_assert_uint_eq(last()->attr[0]->data_version, version);
    ck_assert_int_eq(last()->attr[0]->mtime_ns, f.now_ns);
    ck_assert_int_eq(meta_fixture_set_size(&f, ino, 0), 0);
    ck_assert_uint_eq(last()->attr[0]->allocated, 0);
    ck_assert_int_eq(meta_commit_live(&f, 1), 0);
}
END_TEST

START_TEST(truncate_with_mtime_takes_that_mtime)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "file");

    ck_assert_int_eq(set_attr(ino, 8 | 32, 10, 42), 0);
    ck_assert_int_eq(last()->attr[0]->mtime_ns, 42);
    ck_assert_uint_eq(last()->attr[0]->size, 10);
}
END_TEST

/* ---------------------------------------------------------------- allocate */

static const struct {
    uint64_t offset;
    uint64_t length;
    uint32_t how;
    uint64_t size;
    const char *expected;
} allocations[] = {
    { 500, 100, 1, 1000, "0+1000@1:0" },
    { 500, 1000, 1, 1500, "0+1000@1:0" },
    { 500, 100, 2, 1000, "0+500@1:0 600+400@1:600" },
    { 500, 1000, 2, 1000, "0+500@1:0" },
    { 0, 10, 3, 1000, "10+990@1:10" },
    { 900, 1000, 3, 1000, "0+900@1:0" },
    { 900, 1000, 4, 1900, "0+900@1:0" },
    { 0, 1000, 4, 1000, "" },
};

START_TEST(allocate_extends_punches_and_zeroes)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "file");

    ck_assert_int_eq(meta_fixture_write(&f, ino, 0, 1000), 0);
    ck_assert_int_eq(meta_fixture_allocate(&f, ino, allocations[_i].offset,
                                           allocations[_i].length,
                                           allocations[_i].how),
                     0);
    ck_assert_uint_eq(last()->n_attr, 1);
    ck_assert_uint_eq(last()->attr[0]->size, allocations[_i].size);
    ck_assert_int_eq(last()->attr[0]->mtime_ns, f.now_ns);
    ck_assert_int_eq(last()->attr[0]->ctime_ns, f.now_ns);
    ck_assert_str_eq(meta_commit_layout(&f, ino), allocations[_i].expected);
    ck_assert_int_eq((int64_t)last()->attr[0]->allocated,
                     meta_commit_live(&f, 1));
}
END_TEST

START_TEST(allocate_refuses)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "file");
    uint64_t fifo;

    ck_assert_int_eq(
        meta_fixture_create(&f, ROOT, "fifo", S_IFIFO | 0600, &fifo), 0);
    ck_assert_int_eq(meta_fixture_allocate(&f, ino, 0, 0, 1), EINVAL);
    ck_assert_int_eq(meta_fixture_allocate(&f, ino, 0, 1, 0), EINVAL);
    ck_assert_int_eq(meta_fixture_allocate(&f, ino, 0, 1, 5), EOPNOTSUPP);
    ck_assert_int_eq(meta_fixture_allocate(&f, ino, 0, 1, 6), EINVAL);
    ck_assert_int_eq(meta_fixture_allocate(&f, ino, INT64_MAX, 1, 1), EFBIG);
    ck_assert_int_eq(meta_fixture_allocate(&f, ino, 1, UINT64_MAX, 2), EFBIG);
    ck_assert_int_eq(meta_fixture_allocate(&f, ROOT, 0, 1, 1), EISDIR);
    ck_assert_int_eq(meta_fixture_allocate(&f, fifo, 0, 1, 1), ENODEV);
    ck_assert_int_eq(meta_fixture_allocate(&f, 999, 0, 1, 1), ENOENT);
}
END_TEST

/* ---------------------------------------------------------------- clone */

/* From "10+100@1:0 200+5=abcde", size 300, onto "0+500@2:0". */
static const struct {
    uint64_t source_offset;
    uint64_t offset;
    uint64_t length;
    uint64_t shared;
    uint64_t size;
    const char *expected;
} clones[] = {
    { 0, 0, UINT64_MAX, 300, 500, "10+100@1:0 200+5=abcde 300+200@2:300" },
    { 0, 600, 300, 300, 900, "0+500@2:0 610+100@1:0 800+5=abcde" },
    { 50, 0, 10, 10, 500, "0+10@1:40 10+490@2:10" },
    { 202, 7, 2, 2, 500, "0+7@2:0 7+2=cd 9+491@2:9" },
    { 120, 100, 50, 50, 500, "0+100@2:0 150+350@2:150" },
    { 120, 480, 50, 50, 530, "0+480@2:0" },
    { 300, 0, 10, 0, 500, "0+500@2:0" },
    { 1000, 0, 10, 0, 500, "0+500@2:0" },
    { 299, 499, 10, 1, 500, "0+499@2:0" },
    { 0, 0, 0, 0, 500, "0+500@2:0" },
};

START_TEST(clone_shares_extents)
{
    static const struct commit_piece pieces[] = { { 10, 100, 1, 0 },
                                                  { 200, 5, 0, 0 } };
    uint64_t a = meta_fixture_file(&f, ROOT, "a");
    uint64_t b = meta_fixture_file(&f, ROOT, "b");

    ck_assert_int_eq(meta_commit_pieces(&f, a, pieces, 2), 0);
    ck_assert_int_eq(meta_fixture_set_size(&f, a, 300), 0);
    ck_assert_int_eq(meta_fixture_write(&f, b, 0, 500), 0);
    ck_assert_int_eq(meta_fixture_clone(&f, a, clones[_i].source_offset, b,
                                        clones[_i].offset, clones[_i].length),
                     0);
    ck_assert_uint_eq(last()->length, clones[_i].shared);
    ck_assert_uint_eq(last()->n_attr, 2);
    ck_assert_uint_eq(last()->attr[0]->ino, b);
    ck_assert_uint_eq(last()->attr[0]->size, clones[_i].size);
    ck_assert((last()->attr[0]->mtime_ns == f.now_ns) ==
              (clones[_i].shared > 0));
    ck_assert_uint_eq(last()->attr[1]->ino, a);
    ck_assert_str_eq(meta_commit_layout(&f, b), clones[_i].expected);
    ck_assert_str_eq(meta_commit_layout(&f, a), "10+100@1:0 200+5=abcde");
    ck_assert_int_eq(
        meta_commit_live(&f, 1) + meta_commit_live(&f, 2),
        meta_fixture_query(
            &f, "SELECT sum(length) FROM extent WHERE session <> 0"));
}
END_TEST

START_TEST(clone_within_a_file)
{
    uint64_t a = meta_fixture_file(&f, ROOT, "a");

    ck_assert_int_eq(meta_fixture_write(&f, a, 0, 100), 0);
    ck_assert_int_eq(meta_fixture_clone(&f, a, 0, a, 100, 100), 0);
    ck_assert_str_eq(meta_commit_layout(&f, a), "0+100@1:0 100+100@1:0");
    ck_assert_uint_eq(last()->attr[1]->size, 200);
    ck_assert_int_eq(meta_fixture_clone(&f, a, 0, a, 99, 100), EINVAL);
    ck_assert_int_eq(meta_fixture_clone(&f, a, 0, a, 0, 1), EINVAL);
    /* Cut at the end of the file they do not overlap. */
    ck_assert_int_eq(meta_fixture_clone(&f, a, 150, a, 50, 1000), 0);
    ck_assert_uint_eq(last()->length, 50);
}
END_TEST

START_TEST(clone_refuses)
{
    uint64_t a = meta_fixture_file(&f, ROOT, "a");
    uint64_t b = meta_fixture_file(&f, ROOT, "b");

    ck_assert_int_eq(meta_fixture_set_size(&f, a, 100), 0);
    ck_assert_int_eq(meta_fixture_clone(&f, a, 0, ROOT, 0, 10), EISDIR);
    ck_assert_int_eq(meta_fixture_clone(&f, ROOT, 0, a, 0, 10), EISDIR);
    ck_assert_int_eq(meta_fixture_clone(&f, a, 0, 999, 0, 10), ENOENT);
    ck_assert_int_eq(meta_fixture_clone(&f, 999, 0, a, 0, 10), ENOENT);
    ck_assert_int_eq(meta_fixture_clone(&f, a, 0, a, INT64_MAX - 5, 10), EFBIG);
    ck_assert_int_eq(meta_fixture_clone(&f, a, 0, a, UINT64_MAX, 10), EFBIG);
    ck_assert_int_eq(set_attr(a, 64, policy_pack(1, 2), 0), 0);
    ck_assert_int_eq(meta_fixture_clone(&f, a, 0, b, 0, 10), EOPNOTSUPP);
}
END_TEST

START_TEST(clone_of_very_many_extents_is_cut_short)
{
    uint64_t a = meta_fixture_file(&f, ROOT, "a");
    uint64_t b = meta_fixture_file(&f, ROOT, "b");
    uint64_t done = 0;
    int calls = 0;

    /* 3 MiB of 16 KiB inline extents, twice: more than one call takes. */
    for (uint64_t i = 0; i < 384; i++) {
        static uint8_t bytes[16384];
        struct meta_commit c;

        memset(bytes, 'x', sizeof bytes);
        meta_commit_init(&c, &f, 0);
        meta_commit_add(
            &c, a, (struct commit_piece[]){ { i * 16384, 16384, 0, 0 } }, 1, 0);
        c.extents[0][0].data.data = bytes;
        ck_assert_int_eq(meta_commit_run(&c), 0);
    }
    while (done < 384ull * 16384) {
        ck_assert_int_eq(meta_fixture_clone(&f, a, done, b, done, UINT64_MAX),
                         0);
        ck_assert_uint_gt(last()->length, 0);
        done += last()->length;
        calls++;
    }
    ck_assert_int_eq(calls, 2);
    ck_assert_uint_eq(meta_fixture_attr(&f, b).allocated, 384ull * 16384);
}
END_TEST

/* Replicas of older releases leave it alone. */
START_TEST(an_overwrite_raises_a_later_ctime_from_level_3)
{
    const struct commit_piece piece = { .length = 3 };
    uint64_t ino = meta_fixture_file(&f, ROOT, "file");
    int64_t ctime_ns = meta_fixture_attr(&f, ino).ctime_ns;
    struct meta_commit commit;
    Gabion__Migrate migrate = GABION__MIGRATE__INIT;

    migrate.feature_level = (uint32_t)_i;
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_MIGRATE, &migrate);
    for (int64_t i = 0; i < 3; i++) {
        meta_commit_init(&commit, &f, 0);
        meta_commit_add(&commit, ino, &piece, 1, 3);
        commit.files[0].ctime_ns = ctime_ns - 1 + i;
        ck_assert_int_eq(meta_commit_run(&commit), 0);
        ck_assert_int_eq(meta_fixture_attr(&f, ino).ctime_ns,
                         ctime_ns + (_i == FEATURE_LEVEL_GRANTS ? i : i / 2));
    }
}
END_TEST

static void add_tests(TCase *tcase)
{
    tcase_add_test(tcase, a_policy_is_inherited_by_what_is_created_later);
    tcase_add_test(tcase, setattr_changes_what_it_names_and_ctime);
    tcase_add_loop_test(tcase, an_overwrite_raises_a_later_ctime_from_level_3,
                        FEATURE_LEVEL_WHOLE_FILES, FEATURE_LEVEL_GRANTS + 1);
    tcase_add_test(tcase, setattr_keeps_the_type);
    tcase_add_test(tcase, setattr_refuses);
    tcase_add_test(tcase, truncate_trims_and_growing_shows_a_hole);
    tcase_add_test(tcase, truncate_with_mtime_takes_that_mtime);
    tcase_add_loop_test(tcase, allocate_extends_punches_and_zeroes, 0,
                        sizeof allocations / sizeof allocations[0]);
    tcase_add_test(tcase, allocate_refuses);
    tcase_add_loop_test(tcase, clone_shares_extents, 0,
                        sizeof clones / sizeof clones[0]);
    tcase_add_test(tcase, clone_within_a_file);
    tcase_add_test(tcase, clone_refuses);
    tcase_add_test(tcase, clone_of_very_many_extents_is_cut_short);
}

int main(void)
{
    return run_apply_suite("apply_file", add_tests);
}
