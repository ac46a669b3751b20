/* client/api/fs.h and client/api/fs_cache.h: file data, and cached pages. */
#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <string.h>
#include <unistd.h>

#include "tests/lib/fs_calls.h"
#include "tests/lib/fs_fixture.h"
#include "tests/run_suite.h"

#include "client/api/fs_cache.h"
#include "client/fs/client.h"

constexpr unsigned LARGE = 100000; /* stored in an object, not inline */

/* ------------------------------------------------------------------- files */

/* A cached name can bring back the old attributes of a file that a heartbeat
 * has released. */
START_TEST(a_released_file_is_not_opened_with_cached_attributes)
{
    Gabion__Attr attr = GABION__ATTR__INIT;
    struct inode_table *inodes;
    struct fs_file *file;
    struct inode *inode;
    inode_stamp requested;

    (void)begin(_i);
    inodes = b.client->inodes;
    attr.ino = make_file("gone", "text");
    attr.mode = S_IFREG | 0644;
    attr.nlink = 1;
    attr.is_shared = true;
    ck_assert_int_eq(fs_unlink(a.client, dir, "gone"), 0);
    (void)stat_of(&b, dir);
    requested = inode_table_now(inodes);
    ck_assert(!inode_orphaned(inodes, attr.ino));
    ck_assert_int_eq(inode_get(inodes, attr.ino, &inode), 0);
    (void)inode_cache_attr(inode, requested, &attr);
    ck_assert_int_eq(fs_open(&b, attr.ino, O_RDWR, &file), -ESTALE);
    inode_put(inode);
}
END_TEST

START_TEST(flushed_data_is_seen_by_another_client)
{
    static uint8_t written[LARGE];
    static uint8_t seen[LARGE + 1];
    struct fs_file *writer;
    struct fs_file *reader;
    size_t length;
    uint64_t ino;

    (void)begin(_i);
    for (size_t i = 0; i < LARGE; i++) {
        written[i] = (uint8_t)(i % 251);
    }
    ino = make_file("f", "old");
    reader = open_file(&b, find(&b, "f"), O_RDONLY);
    expect_text(reader, "old");
    FAILS(fs_write(&b, reader, 0, "x", 1), EBADF);

    writer = open_file(&a, ino, O_RDWR | O_TRUNC);
    expect_text(writer, "");
    OK(fs_write(&a, writer, 0, written, LARGE));
    FAILS(fs_write(&a, writer, INT64_MAX, "x", 1), EFBIG);
    ck_assert_int_eq(stat_of(&a, ino).st_size, LARGE);
    OK(fs_flush(writer, 1));
    OK(fs_read(reader, 0, seen, sizeof seen, &length));
    ck_assert_uint_eq(length, LARGE);
    ck_assert_int_eq(memcmp(seen, written, LARGE), 0);

    OK(fs_write(&a, writer, LARGE, "x", 1));
    OK(fs_fsync(writer));
    ck_assert_int_eq(stat_of(&b, ino).st_size, LARGE + 1);
    OK(fs_close(writer, nullptr, nullptr));
    OK(fs_close(reader, nullptr, nullptr));
}
END_TEST

START_TEST(appends_of_two_clients_do_not_overlap)
{
    struct fs_file *first;
    struct fs_file *second;

    (void)begin(_i);
    first = open_file(&a, make_file("f", "-"), O_WRONLY);
    second = open_file(&b, find(&b, "f"), O_WRONLY);
    for (int i = 0; i < 3; i++) {
        OK(fs_append(&a, first, "a", 1));
        OK(fs_append(&b, second, "bb", 2));
    }
    OK(fs_close(first, nullptr, nullptr));
    OK(fs_close(second, nullptr, nullptr));
    expect_file(&a, "f", "-abbabbabb");
}
END_TEST

START_TEST(a_copy_has_what_another_client_has_written)
{
    struct fs_file *source;
    struct fs_file *target;
    struct fs_file *writer;
    uint64_t length = 100;

    (void)begin(_i);
    source = open_file(&a, make_file("f", "old"), O_RDONLY);
    target = open_file(&a, make_file("g", "-"), O_RDWR);
    expect_text(source, "old");
    writer = open_file(&b, find(&b, "f"), O_WRONLY);
    OK(fs_write(&b, writer, 0, "newer", 5));
    OK(fs_fsync(writer));
    OK(fs_copy_range(&a, source, 0, target, 0, &length));
    expect_text(target, "newer");
    OK(fs_close(writer, nullptr, nullptr));
    OK(fs_close(source, nullptr, nullptr));
    OK(fs_close(target, nullptr, nullptr));
}
END_TEST

START_TEST(ranges_are_allocated_punched_and_copied)
{
    const int punch = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
    struct fs_file *source;
    struct fs_file *target;
    uint64_t length = 100;
    uint64_t found;
    uint64_t ino;

    (void)begin(_i);
    ino = make_file("f", "text");
    source = open_file(&a, ino, O_RDWR);
    target = open_file(&a, make_file("g", "a "), O_RDWR);
    OK(fs_copy_range(&a, source, 1, target, 2, &length));
    ck_assert_uint_eq(length, 3);
    expect_text(target, "a ext");

    OK(fs_fallocate(&a, source, 0, 0, LARGE));
    ck_assert_int_eq(stat_of(&a, ino).st_size, LARGE);
    OK(fs_seek(source, 0, SEEK_HOLE, &found));
    ck_assert_uint_eq(found, 4096);
    OK(fs_fallocate(&a, source, punch, 0, 4096));
    FAILS(fs_seek(source, 0, SEEK_DATA, &found), ENXIO);
    FAILS(fs_seek(source, 0, SEEK_CUR, &found), EINVAL);
    FAILS(fs_fallocate(&a, source, FALLOC_FL_INSERT_RANGE, 0, 1), EOPNOTSUPP);
    OK(fs_close(source, nullptr, nullptr));
    OK(fs_close(target, nullptr, nullptr));
}
END_TEST

/* ----------------------------------------------------- a front end's cache */

static int ignore_inodes(void *, const uint64_t *, size_t)
{
    return 0;
}

static int ignore_inode(void *, uint64_t)
{
    return 0;
}

static void note_invalidation(void *context,
                              uint64_t,
                              uint64_t offset,
                              uint64_t)
{
    store_result(context, (int)offset);
}

static void note_written(void *context, size_t)
{
    store_result(context, 0);
}

START_TEST(cached_pages_are_invalidated_by_a_remote_write)
{
    static int invalidation;
    const struct fs_cache_hooks hooks = { .invalidate_attr = ignore_inode,
                                          .invalidate_data = note_invalidation,
                                          .prune = ignore_inodes,
                                          .context = &invalidation };
    const struct fs_io io = { .size = 3, .is_cached = true };
    struct fs_file *reader;
    struct fs_file *writer;
    struct read_view view = { 0 };
    char data[3];
    uint64_t ino;

    (void)begin(_i);
    invalidation = PENDING;
    b.client = connect_with(config_of(_i != 0));
    OK(fs_cache_attach(b.client, &hooks));
    ino = make_file("f", "old");
    reader = open_file(&b, find(&b, "f"), O_RDONLY);
    ck_assert(!fs_cache_open(reader, false).is_valid);
    OK(fs_cache_read(reader, &io, data, &view));
    read_view_close(&view);
    writer = open_file(&b, ino, O_WRONLY | O_APPEND);
    ck_assert(fs_cache_open(writer, false).bypass);
    fs_cache_cancel_open(writer);
    ck_assert_int_eq(__atomic_load_n(&invalidation, __ATOMIC_SEQ_CST), PENDING);

    writer = open_file(&a, ino, O_WRONLY);
    OK(fs_write(&a, writer, 0, "new", 3));
    OK(fs_close(writer, nullptr, nullptr));
    OK(await_result(&invalidation));
    OK(fs_close(reader, nullptr, nullptr));
    fs_cache_detach(b.client);
    OK(fs_disconnect(b.client));
}
END_TEST

/* The append of `b` returns only once the timer has released the lock. */
START_TEST(an_append_that_does_not_continue_times_out)
{
    const struct fs_io io = { .size = 1,
                              .is_append = true,
                              .may_continue = true };
    struct fs_file *first;
    struct fs_file *second;
    int result = PENDING;

    (void)begin(_i);
    first = open_file(&a, make_file("f", ""), O_WRONLY | O_APPEND);
    second = open_file(&b, find(&b, "f"), O_WRONLY);
    (void)fs_cache_open(first, true);
    a.context = &result;
    OK(fs_cache_write(&a, first, &io, "a", note_written));
    OK(await_result(&result));
    OK(fs_append(&b, second, "b", 1));
    OK(fs_close(second, nullptr, nullptr));
    expect_file(&b, "f", "ab");
    OK(fs_close(first, nullptr, nullptr));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        a_released_file_is_not_opened_with_cached_attributes,
        flushed_data_is_seen_by_another_client,
        appends_of_two_clients_do_not_overlap,
        a_copy_has_what_another_client_has_written,
        ranges_are_allocated_punched_and_copied,
        cached_pages_are_invalidated_by_a_remote_write,
        nullptr,
    };
    Suite *suite = suite_create("fs_io");
    TCase *calls = add_fs_tests(suite, tests);

    tcase_add_test(calls, an_append_that_does_not_continue_times_out);
    return run_suite(suite);
}
