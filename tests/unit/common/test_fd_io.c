/* Complete reads and writes, and atomic replacement of a file. pread() and
 * pwrite() are wrapped: every other call fails with EINTR, and the rest
 * transfer at most three bytes. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "common/fd_io.h"
#include "tests/run_suite.h"

static bool is_interrupted(void)
{
    static unsigned n_calls;

    errno = EINTR;
    return n_calls++ % 2 == 0;
}

// NOLINTBEGIN(readability-identifier-naming): the linker's names
ssize_t __real_pread64(int fd, void *data, size_t size, off_t offset);
ssize_t __wrap_pread64(int fd, void *data, size_t size, off_t offset);
ssize_t __real_pwrite64(int fd, const void *data, size_t size, off_t offset);
ssize_t __wrap_pwrite64(int fd, const void *data, size_t size, off_t offset);

ssize_t __wrap_pread64(int fd, void *data, size_t size, off_t offset)
{
    return is_interrupted()
               ? -1
               : __real_pread64(fd, data, size < 3 ? size : 3, offset);
}

ssize_t __wrap_pwrite64(int fd, const void *data, size_t size, off_t offset)
{
    return is_interrupted()
               ? -1
               : __real_pwrite64(fd, data, size < 3 ? size : 3, offset);
}
// NOLINTEND(readability-identifier-naming)

START_TEST(transfers_continue_until_the_end_of_the_file)
{
    int fd = memfd_create("test", MFD_CLOEXEC);
    char text[32] = "";

    ck_assert_int_eq(fd_write_all(fd, "ab", 2), 0);
    ck_assert_int_eq(fd_pwrite_all(fd, "0123456789", 10, 2), 0);
    ck_assert_int_eq(fd_pread_all(fd, text, 8, 1), 8);
    ck_assert_str_eq(text, "b0123456");
    ck_assert_int_eq(fd_read_all(fd, text, sizeof text), 10);
    ck_assert_str_eq(text, "0123456789");
    ck_assert_int_eq(fd_pread_all(fd, text, sizeof text, 5), 7);
    (void)close(fd);
}
END_TEST

START_TEST(errors_are_returned)
{
    char byte = 0;

    ck_assert_int_eq(fd_write_all(-1, &byte, 1), -EBADF);
    ck_assert_int_eq(fd_pwrite_all(-1, &byte, 1, 0), -EBADF);
    ck_assert_int_eq(fd_read_all(-1, &byte, 1), -EBADF);
    ck_assert_int_eq(fd_pread_all(-1, &byte, 1, 0), -EBADF);
}
END_TEST

START_TEST(a_replacement_leaves_no_temporary_file)
{
    char root[] = "/tmp/test_fd_io.XXXXXX";
    char path[64];
    char text[16] = "";
    int dir;
    int fd;

    ck_assert_ptr_nonnull(mkdtemp(root));
    (void)snprintf(path, sizeof path, "%s/file", root);
    dir = fd_open_parent(path);
    ck_assert_int_eq(fd_replace_file(AT_FDCWD, path, "longer", 6), 0);
    ck_assert_int_eq(fd_replace_file(dir, "file", "new", 3), 0);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    ck_assert_int_eq(fd_read_all(fd, text, sizeof text), 3);
    ck_assert_str_eq(text, "new");
    (void)close(fd);
    ck_assert_int_eq(unlink(path), 0);

    ck_assert_int_eq(mkdir(path, 0700), 0);
    ck_assert_int_eq(fd_replace_file(dir, "file", "new", 3), -EISDIR);
    (void)close(dir);
    ck_assert_int_eq(rmdir(path), 0);
    ck_assert_int_eq(rmdir(root), 0);
    ck_assert_int_eq(fd_sync_parent(path), -ENOENT);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fd_io");
    TCase *tcase = tcase_create("fd_io");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, transfers_continue_until_the_end_of_the_file);
    tcase_add_test(tcase, errors_are_returned);
    tcase_add_test(tcase, a_replacement_leaves_no_temporary_file);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
