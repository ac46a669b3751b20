/* A block store on real filesystems, on the emulated disk tests/bench/hdd.c.
 * Needs root and loop devices. */
#include <errno.h>
#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <check.h>

#include "storaged/block/index_stamp.h"
#include "storaged/extract/file_copy.h"
#include "storaged/scrub/disk_errors.h"
#include "storaged/sql/page_watch.h"
#include "storaged/state/bad_sector.h"
#include "tests/lib/block_fixture.h"
#include "tests/lib/file_damage.h"
#include "tests/run_suite.h"

constexpr unsigned N_BLOCKS = 40;
constexpr unsigned LENGTH = 10000; /* neighbours share a sector */
constexpr int SKIPPED = 77;

static char top[32];

static void mount_disk(const char *mkfs)
{
    (void)snprintf(top, sizeof top, "/tmp/gabion-drive-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(top));
    file_damage_run("cd %s && mkdir device disk && \"$(dirname \"$(readlink "
                    "/proc/%d/exe)\")/../bench/hdd\" device 536870912",
                    top, getpid());
    file_damage_run("cd %s && echo slow=0 >>device/control && %s device/disk "
                    ">/dev/null && mount -o loop device/disk disk",
                    top, mkfs);
}

static void mount_ext4(void)
{
    mount_disk("mkfs.ext4 -qF -b 4096 -N 2048 -E nodiscard");
}

static void mount_xfs(void)
{
    mount_disk("mkfs.xfs -qK");
}

static void mount_btrfs(void)
{
    mount_disk("mkfs.btrfs -qK");
}

static void unmount_disk(void)
{
    file_damage_run("cd %s && umount -l disk device && rm -r \"$PWD\"", top);
}

static void setup(void)
{
    (void)snprintf(fixture_dir, sizeof fixture_dir, "%s/disk/XXXXXX", top);
    ck_assert_ptr_nonnull(mkdtemp(fixture_dir));
    fixture_options = (struct block_store_options){ .dir = fixture_dir };
}

/* Make the sector under a byte unreadable, and drop the file from the cache. */
static void spoil(const char *path, uint32_t offset)
{
    struct fiemap *map = calloc(1, sizeof *map + sizeof *map->fm_extents);
    int fd = open(path, O_RDONLY | O_CLOEXEC);

    ck_assert_ptr_nonnull(map);
    *map = (struct fiemap){ .fm_start = offset,
                            .fm_length = 1,
                            .fm_flags = FIEMAP_FLAG_SYNC,
                            .fm_extent_count = 1 };
    ck_assert_int_eq(ioctl(fd, FS_IOC_FIEMAP, map), 0);
    ck_assert_uint_eq(map->fm_mapped_extents, 1);
    file_damage_run("echo bad=%llu >>%s/device/control",
                    map->fm_extents->fe_physical + offset -
                        map->fm_extents->fe_logical,
                    top);
    ck_assert_int_eq(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
    (void)close(fd);
    free(map);
}

static void spoil_segment(uint32_t offset)
{
    char path[128];

    ck_assert(fixture_segment(0, path));
    spoil(path, offset);
}

/* Open the store, and put N_BLOCKS objects of one block. */
static struct block_store *fill(uint32_t length)
{
    struct block_store *store = fixture_open();

    for (uint32_t i = 0; i < N_BLOCKS; i++) {
        struct block_key key = fixture_key(i + 1, 0, 0);

        ck_assert_int_eq(fixture_put(store, &key, 0, length), 0);
    }
    ck_assert_int_eq(block_store_sync(store), 0);
    return store;
}

static void delete_object(struct block_store *store, uint64_t serial)
{
    struct block_key key = fixture_key(serial, 0, 0);
    uint64_t n;

    ck_assert_int_eq(block_store_delete_objects(store, &key.object, 1, &n), 0);
    ck_assert_int_eq(block_store_reclaim(store), 0);
}

/* Check that the store is writable and has such blocks, and close it. */
static void check_and_close(struct block_store *store,
                            unsigned n_unreadable,
                            size_t n_marked)
{
    struct block_key key = fixture_key(N_BLOCKS + 1, 0, 0);
    struct block_info blocks[N_BLOCKS];
    size_t n;

    ck_assert_int_eq(fixture_put(store, &key, 0, LENGTH), 0);
    ck_assert_int_eq(block_store_sync(store), 0);
    ck_assert_int_eq(block_store_walk(store, 0, true, N_BLOCKS, blocks, &n), 0);
    ck_assert_uint_eq(n, n_marked);
    n = 0;
    for (uint32_t i = 0; i <= N_BLOCKS; i++) {
        key = fixture_key(i + 1, 0, 0);
        n += fixture_check(store, &key, 0, LENGTH) != 0;
    }
    ck_assert_uint_eq(n, n_unreadable);
    block_store_close(store);
}

START_TEST(a_sector_costs_one_block)
{
    struct block_store *store = fill(LENGTH);

    spoil_segment(20 * record_size(LENGTH) + LENGTH / 2);
    check_and_close(store, 1, 0);
    fixture_lose_index();
    check_and_close(fixture_open(), 1, 1);
}
END_TEST

START_TEST(a_segment_that_was_scanned_with_a_bad_sector_is_freed)
{
    struct block_store *store;
    char path[128];

    block_store_close(fill(LENGTH));
    ck_assert(fixture_segment(0, path));
    spoil(path, 20 * record_size(LENGTH));
    fixture_lose_index();
    store = fixture_open();
    for (uint32_t i = 0; i < N_BLOCKS; i++) {
        delete_object(store, i + 1);
    }
    ck_assert_int_ne(access(path, F_OK), 0);
    block_store_close(store);
}
END_TEST

START_TEST(erasing_beside_a_bad_sector_marks_the_neighbour)
{
    struct block_store *store = fill(LENGTH);

    spoil_segment(20 * record_size(LENGTH));
    delete_object(store, 21);
    check_and_close(store, 2, 1);
}
END_TEST

START_TEST(the_log_continues_after_a_bad_last_sector)
{
    struct block_store *store = fill(LENGTH);

    spoil_segment(N_BLOCKS * record_size(LENGTH) - RECORD_ALIGN);
    check_and_close(store, 1, 1);
}
END_TEST

/* page_watch_cb */
static void count_report(void *context, const char *)
{
    ++*(unsigned *)context;
}

static const char *const index_files[] = { "index.db", "index.db-seal",
                                           INDEX_STAMP_NAME };

/* Let the store's directory be that of a node's metadata: first on another disk
 * than the blocks, and then on the same. */
static void check_one_error(void)
{
    struct disk_errors errors = { 0 };
    struct disk_errors metadata_errors = { 0 };

    file_damage_run("cd %s && ln -s . meta && ln -s %s blocks", fixture_dir,
                    top);
    disk_errors_add_databases(fixture_dir, 0, &errors, &metadata_errors);
    ck_assert_uint_eq(errors.n_total, 0);
    file_damage_run("ln -sfn .. %s/blocks", fixture_dir);
    disk_errors_add_databases(fixture_dir, 0, &errors, &metadata_errors);
    file_damage_run("cd %s && rm meta blocks", fixture_dir);
    ck_assert_uint_eq(errors.n_recent, 1);
    ck_assert_uint_eq(errors.n_unscrubbed, 1);
    ck_assert_uint_eq(metadata_errors.n_recent, 1);
}

START_TEST(the_store_opens_with_a_bad_sector_in_an_index_file)
{
    static char index[128];
    struct page_watch *watch;
    unsigned n_reports = 0;
    char path[128];

    fixture_options.index = fixture_index("", index);
    ck_assert_int_eq(page_watch_new(index, count_report, &n_reports, &watch),
                     0);
    (void)snprintf(path, sizeof path, "%s/" INDEX_STAMP_NAME, fixture_dir);
    ck_assert_int_eq(index_stamp_create(path), 0);
    block_store_close(fill(LENGTH));
    (void)snprintf(path, sizeof path, "%s/%s", fixture_dir, index_files[_i]);
    spoil(path, 0);
    check_and_close(fixture_open(), 0, 0);
    ck_assert_int_eq(n_reports > 0, _i == 0);
    check_one_error();
    file_damage_run("cat %s >/dev/null", path);
    page_watch_free(watch);
}
END_TEST

START_TEST(a_copy_of_a_database_lacks_only_the_bad_sector)
{
    char path[128];
    char copy[128];

    file_damage_run("cd %s && yes | head -c 99999 | tee index.db >expected",
                    fixture_dir);
    spoil(fixture_index("", path), 2 * BAD_SECTOR_SIZE);
    ck_assert_int_eq(file_copy_database(path, fixture_index("2", copy)), 0);
    file_damage_run("cd %s && fallocate -p -o 8192 -l 4096 expected && cmp "
                    "expected index.db2",
                    fixture_dir);
}
END_TEST

/* The disk does not work afterwards. */
START_TEST(a_failed_disk_is_no_bad_sector)
{
    char path[128];
    char byte;
    int fd;

    file_damage_run("echo text >%s", fixture_index("", path));
    spoil(path, 0);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    ck_assert_int_eq(bad_sector_pread(fd, &byte, 1, 0), -EBADMSG);
    file_damage_run("echo cut=0 >>%s/device/control", top);
    ck_assert_int_eq(bad_sector_pread(fd, &byte, 1, 0), -EIO);
    (void)close(fd);
}
END_TEST

static int64_t used_on_disk(void)
{
    struct statvfs space;

    file_damage_run("sync -f %s", fixture_dir);
    ck_assert_int_eq(statvfs(fixture_dir, &space), 0);
    return (int64_t)((space.f_blocks - space.f_bfree) * space.f_frsize);
}

/* A quarter of 20 MiB remains. The last segment is small or the only one. */
static void check_space_returns(uint32_t segment_size)
{
    int64_t empty = used_on_disk();
    struct block_store *store;
    uint64_t n_moved;

    fixture_options.segment_size = segment_size;
    store = fill(512 << 10);
    for (uint32_t serial = 1; serial <= N_BLOCKS; serial++) {
        if (serial % 4 != 0) {
            delete_object(store, serial);
        }
    }
    do {
        ck_assert_int_eq(block_store_compact(store, &n_moved), 0);
        ck_assert_int_eq(block_store_reclaim(store), 0);
    } while (n_moved > 0);
    ck_assert_int_lt(used_on_disk() - empty, 11 << 20);
    block_store_close(store);
}

START_TEST(deleting_frees_space_in_full_segments)
{
    check_space_returns(7 << 20);
}
END_TEST

START_TEST(deleting_frees_space_in_the_last_segment)
{
    check_space_returns(0);
}
END_TEST

static TCase *add_filesystem(Suite *suite, const char *name, SFun mount)
{
    TCase *tcase = tcase_create(name);

    tcase_add_unchecked_fixture(tcase, mount, unmount_disk);
    tcase_add_checked_fixture(tcase, setup, nullptr);
    tcase_set_timeout(tcase, 120);
    suite_add_tcase(suite, tcase);
    return tcase;
}

static void add_tests(TCase *tcase)
{
    tcase_add_test(tcase, deleting_frees_space_in_the_last_segment);
    tcase_add_test(tcase, a_sector_costs_one_block);
    tcase_add_test(tcase,
                   a_segment_that_was_scanned_with_a_bad_sector_is_freed);
    tcase_add_test(tcase, erasing_beside_a_bad_sector_marks_the_neighbour);
    tcase_add_test(tcase, the_log_continues_after_a_bad_last_sector);
    tcase_add_loop_test(tcase,
                        the_store_opens_with_a_bad_sector_in_an_index_file, 0,
                        sizeof index_files / sizeof *index_files);
    tcase_add_test(tcase, a_copy_of_a_database_lacks_only_the_bad_sector);
    tcase_add_test(tcase, a_failed_disk_is_no_bad_sector);
}

static bool succeeds(const char *command)
{
    return system(command) == 0; /* NOLINT: the commands are fixed */
}

int main(void)
{
    Suite *suite;

    if (geteuid() != 0 || !succeeds("losetup --find >/dev/null")) {
        return SKIPPED;
    }
    suite = suite_create("block_sectors");
    add_tests(add_filesystem(suite, "ext4", mount_ext4));
    if (succeeds("grep -qw xfs /proc/filesystems || modprobe xfs")) {
        add_tests(add_filesystem(suite, "xfs", mount_xfs));
    }
    if (succeeds("grep -qw btrfs /proc/filesystems || modprobe btrfs")) {
        TCase *btrfs = add_filesystem(suite, "btrfs", mount_btrfs);

        tcase_add_test(btrfs, deleting_frees_space_in_full_segments);
    }
    return run_suite(suite);
}
