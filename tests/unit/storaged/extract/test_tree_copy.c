/* What `gabion extract` makes of files that are not whole, of targets that do
 * not take everything, and of paths that are not there. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "common/feature.h"
#include "common/op_flags.h"
#include "storaged/extract/tree_copy.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

static struct meta_fixture fixture;
static struct shard_copies shards; /* the fixture's */
static struct source_io io;        /* no block is anywhere */
static struct placement *placement;
static struct progress progress;
static struct tree_copy copy;
static char *report;
static size_t report_size;

/* A target that knows no owners. */
static bool refuses_owners;

int __wrap_fchownat(int dir, const char *name, uid_t uid, gid_t gid, int flags);
int __real_fchownat(int dir, const char *name, uid_t uid, gid_t gid, int flags);

int __wrap_fchownat(int dir, const char *name, uid_t uid, gid_t gid, int flags)
{
    errno = EPERM;
    return refuses_owners ? -1 : __real_fchownat(dir, name, uid, gid, flags);
}

static void setup(void)
{
    struct objio_config config = { .io = &io.io, .timeout_ms = 30000 };
    char path[96];

    refuses_owners = false;
    meta_fixture_open(&fixture);
    shards.shards[0].db = fixture.db;
    shards.shards[0].reader = fixture.reader;
    shards.shards[0].id = meta_fixture_id;
    source_io_init(&io, NULL, 0);
    ck_assert_int_eq(source_io_placement(&placement), 0);
    config.placement = placement;
    (void)snprintf(path, sizeof path, "%s/out", fixture.directory);
    ck_assert_int_eq(mkdir(path, 0700), 0);
    progress_init(&progress, NULL);
    copy = (struct tree_copy){
        .shards = &shards,
        .data = { .io = &io, .buf = malloc(FILE_DATA_STEP) },
        .to = open(path, O_RDONLY | O_DIRECTORY),
        .report = open_memstream(&report, &report_size),
        .progress = &progress,
    };
    ck_assert_int_eq(objio_new(&config, &copy.data.objio), 0);
    ck_assert_int_ge(copy.to, 0);
}

static void teardown(void)
{
    char path[96];

    tree_copy_close(&copy);
    objio_free(copy.data.objio);
    free(copy.data.buf);
    placement_unref(placement);
    (void)close(copy.to);
    free(report);
    (void)snprintf(path, sizeof path, "%s/out", fixture.directory);
    ck_assert_int_eq(rmdir(path), 0);
    meta_fixture_close(&fixture);
}

/* A file of which the first ten bytes are with the metadata, and the others in
 * blocks that are lost. */
static void make_torn(const char *name)
{
    Gabion__CommitWrites commit = GABION__COMMIT_WRITES__INIT;
    Gabion__FileWrite file = GABION__FILE_WRITE__INIT;
    Gabion__Extent extents[2] = { GABION__EXTENT__INIT, GABION__EXTENT__INIT };
    uint8_t id[16];
    uint8_t bytes[] = "0123456789";
    Gabion__ObjectInfo info = meta_fixture_object(&fixture, 20000, id);

    extents[0].length = 10;
    extents[0].data = (ProtobufCBinaryData){ 10, bytes };
    extents[1].offset = 10;
    extents[1].length = 20000;
    extents[1].object = 1;
    file.ino = meta_fixture_file(&fixture, META_ROOT_INO, name);
    file.extent = (Gabion__Extent *[]){ &extents[0], &extents[1] };
    file.n_extent = 2;
    commit.object = (Gabion__ObjectInfo *[]){ &info };
    commit.n_object = 1;
    commit.file = (Gabion__FileWrite *[]){ &file };
    commit.n_file = 1;
    ck_assert_int_eq(
        meta_fixture_run(&fixture, GABION__OP__BODY_COMMIT_WRITES, &commit)
            ->error,
        0);
}

static void run(void)
{
    ck_assert_int_eq(tree_copy_run(&copy), 0);
    ck_assert_int_eq(fclose(copy.report), 0);
}

/* The file is there, and is removed. */
static void take_away(const char *name)
{
    ck_assert_msg(unlinkat(copy.to, name, 0) == 0, "%s is missing", name);
}

START_TEST(what_is_left_of_a_file_never_bears_its_name)
{
    char long_name[NAME_LENGTH_MAX + 1] = "";
    char cut[NAME_LENGTH_MAX + 1];

    memset(long_name, 'x', NAME_LENGTH_MAX);
    (void)snprintf(cut, sizeof cut, "%.247s.partial", long_name);
    (void)meta_fixture_file(&fixture, META_ROOT_INO, "torn.partial");
    make_torn("torn");
    make_torn(long_name);
    run();
    ck_assert_uint_eq(copy.n_incomplete, 2);
    ck_assert_uint_eq(copy.n_missing, 0);
    ck_assert_ptr_nonnull(strstr(
        report, "/torn: 20000 of 20010 bytes are missing, the first at offset "
                "10; they are zero-filled in torn.partial2\n"));
    take_away("torn.partial");
    take_away("torn.partial2");
    take_away(cut);
}
END_TEST

START_TEST(long_and_odd_paths_are_told_whole)
{
    char expected[600];
    char name[NAME_LENGTH_MAX + 1] = "";
    uint64_t parent = META_ROOT_INO;

    memset(name, 'y', NAME_LENGTH_MAX);
    parent = meta_fixture_directory(&fixture, parent, name);
    parent = meta_fixture_directory(&fixture, parent, name);
    (void)meta_fixture_file(&fixture, parent, "a\nb");
    copy.only = (char *[]){ expected };
    copy.n_only = 1;
    (void)snprintf(expected, sizeof expected, "/%s/%s/a\nc", name, name);
    run();
    (void)snprintf(expected, sizeof expected,
                   "/%s/%s/a\\012c: missing: no such file or directory\n", name,
                   name);
    ck_assert_str_eq(report, expected);
    ck_assert_uint_eq(copy.n_missing, 1);
    ck_assert_int_eq(
        unlinkat(openat(copy.to, name, O_RDONLY), name, AT_REMOVEDIR), 0);
    ck_assert_int_eq(unlinkat(copy.to, name, AT_REMOVEDIR), 0);
}
END_TEST

START_TEST(file_is_copied_to_a_target_without_owners)
{
    (void)meta_fixture_file(&fixture, META_ROOT_INO, "file");
    refuses_owners = true;
    run();
    ck_assert_str_eq(report, "");
    ck_assert_uint_eq(copy.n_files, 1);
    ck_assert_uint_eq(copy.n_without_attrs,
                      geteuid() == 0 ? 2 : 0); /* and the root */
    take_away("file");
}
END_TEST

START_TEST(set_id_bits_are_restored_only_with_the_owner)
{
    Gabion__SetAttr set = GABION__SET_ATTR__INIT;
    struct stat status;

    set.ino = meta_fixture_file(&fixture, META_ROOT_INO, "program");
    set.valid = SET_ATTR_MODE | SET_ATTR_UID | SET_ATTR_GID;
    set.mode = 06755;
    set.uid = geteuid();
    set.gid = getegid();
    ck_assert_int_eq(
        meta_fixture_run(&fixture, GABION__OP__BODY_SET_ATTR, &set)->error, 0);
    refuses_owners = _i == 1;
    run();
    ck_assert_int_eq(fstatat(copy.to, "program", &status, 0), 0);
    ck_assert_uint_eq(status.st_mode & ALLPERMS, refuses_owners ? 0755 : 06755);
    take_away("program");
}
END_TEST

START_TEST(a_snapshot_is_copied_as_it_was)
{
    meta_fixture_migrate(&fixture, FEATURE_LEVEL_HISTORY);
    shards.shards[0].reader = fixture.reader;
    copy.top = meta_fixture_directory(&fixture, META_ROOT_INO, "top");
    copy.data.snapshot = 1;
    make_torn("torn");
    (void)meta_fixture_rename(&fixture, META_ROOT_INO, "torn", copy.top, "old",
                              0);
    (void)meta_fixture_symlink(&fixture, copy.top, "link");
    ck_assert_int_eq(meta_fixture_history(&fixture, HISTORY_OP(BEGIN_EPOCH), 1),
                     0);
    ck_assert_int_eq(meta_fixture_unlink(&fixture, copy.top, "old", false), 0);
    ck_assert_int_eq(meta_fixture_unlink(&fixture, copy.top, "link", false), 0);
    (void)meta_fixture_directory(&fixture, copy.top, "new");
    run();
    ck_assert_uint_eq(copy.bytes, 10);
    take_away("old.partial");
    take_away("link");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("tree_copy");
    TCase *tcase = tcase_create("tree_copy");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, what_is_left_of_a_file_never_bears_its_name);
    tcase_add_test(tcase, long_and_odd_paths_are_told_whole);
    tcase_add_test(tcase, file_is_copied_to_a_target_without_owners);
    tcase_add_loop_test(tcase, set_id_bits_are_restored_only_with_the_owner, 0,
                        2);
    tcase_add_test(tcase, a_snapshot_is_copied_as_it_was);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
