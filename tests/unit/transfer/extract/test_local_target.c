/* Extracting chains to a local directory, including invalid ones. */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/lib/archive_fixture.h"
#include "tests/run_suite.h"

#include "transfer/extract/local_target.h"

static const struct sample_node first[] = {
    { S_IFDIR, 0, nullptr, "dir", nullptr },
    { S_IFREG, 1, nullptr, "file", "bytes" },
    { S_IFLNK, 0, nullptr, "to-dir", "../beside" },
    { S_IFLNK, 0, nullptr, "to-file", "../beside/file" },
    { 0 },
};

/* Tests would wait for all that others write to the same disk. */
int __wrap_syncfs(int fd);
int __wrap_syncfs(int fd)
{
    return fsync(fd);
}

static struct stat status_of(const char *path)
{
    struct stat status;

    ck_assert_msg(lstat(path, &status) == 0, "%s is missing", path);
    return status;
}

static void setup(void)
{
    archive_fixture_setup();
    ck_assert(mkdir("beside", 0700) == 0 && mknod("beside/file", 0600, 0) == 0);
    ck_assert_int_eq(archive_fixture_add(true, first), 0);
}

/* Nothing beside the target has changed. */
static void teardown(void)
{
    ck_assert_uint_eq(status_of("beside").st_mode, S_IFDIR | 0700);
    ck_assert_uint_eq(status_of("beside/file").st_mode, S_IFREG | 0600);
    ck_assert_int_eq(status_of("beside/file").st_size, 0);
    ck_assert_int_ne(status_of("beside/file").st_mtime, 1);
    ck_assert(unlink("beside/file") == 0 && rmdir("beside") == 0);
    archive_fixture_teardown();
}

static int extract(const char *path, const char *to)
{
    struct extraction extraction = { .path = path, .msg = &msg };
    struct part_reader reader = { .store = archive.store };
    uint64_t n_problems = 0;
    int rc = extract_open_backup(&extraction, &reader,
                                 &archive.backups[archive.n_backups - 1]);

    if (rc == 0) {
        rc = local_target_write(&extraction, to, stderr, &n_problems);
    }
    ck_assert_uint_eq(n_problems, 0);
    return extract_close(&extraction, rc);
}

static const struct {
    const char *cause;
    struct sample_node nodes[3];
} invalid[] = {
    { "another type",
      { { S_IFDIR, 0, "to-dir", "to-dir", nullptr },
        { S_IFREG, 1, nullptr, "new", "x" } } },
    { "another type", { { S_IFREG, 0, "to-file", "to-file", "x" } } },
    { "already exists", { { S_IFREG, 0, nullptr, "to-file", "x" } } },
    { "already exists",
      { { S_IFLNK, 0, nullptr, "new", "../beside" },
        { S_IFDIR, 0, nullptr, "new", nullptr } } },
    { "not a directory",
      { { S_IFLNK, 0, "to-dir", "to-dir", nullptr },
        { S_IFREG, 1, nullptr, "new", "x" } } },
    { "slash", { { S_IFREG, 0, nullptr, "../beside/new", "x" } } },
    { "'..'", { { S_IFDIR, 0, nullptr, "..", nullptr } } },
    { "is missing", { { S_IFREG, 0, "absent", nullptr, nullptr } } },
    { "not empty", { { S_IFDIR, 0, "dir", nullptr, nullptr } } },
    { "listed twice",
      { { S_IFDIR, 0, "dir", "a", nullptr },
        { S_IFDIR, 0, "dir", "b", nullptr } } },
};

START_TEST(an_invalid_increment_is_refused_before_anything_is_created)
{
    ck_assert_int_eq(archive_fixture_add(false, invalid[_i].nodes), 0);
    ck_assert_int_eq(mkdir("out", 0700), 0);
    ck_assert_int_eq(extract(nullptr, "out"), -EBADMSG);
    ck_assert_msg(strstr(msg.text, invalid[_i].cause) != nullptr, "%s",
                  msg.text);
    ck_assert_int_eq(rmdir("out"), 0);
}
END_TEST

START_TEST(symbolic_links_are_created_and_never_followed)
{
    ck_assert_int_eq(extract(nullptr, "out"), 0);
    ck_assert(S_ISLNK(status_of("out/to-file").st_mode));
    ck_assert_int_eq(status_of("out/to-file").st_mtime, 1);
    ck_assert_int_eq(extract("to-dir/file", "other"), -ENOENT);
    ck_assert_int_eq(extract("../beside", "other"), -ENOENT);
    ck_assert_int_eq(extract("dir/file", "out/to-file"), -EEXIST);
    ck_assert_int_eq(extract(nullptr, "beside"), -EEXIST);
}
END_TEST

START_TEST(a_path_is_found_after_a_rename)
{
    static const char *const paths[] = { "new/file", "/top/new/file",
                                         "./new//file" };
    const struct sample_node renamed[] = {
        { S_IFDIR, 0, "dir", "new", nullptr }, { 0 }
    };

    ck_assert_int_eq(archive_fixture_add(false, renamed), 0);
    ck_assert_int_eq(extract("dir/file", "out"), -ENOENT);
    ck_assert_int_eq(extract(paths[_i], "out"), 0);
    ck_assert_uint_eq(status_of("out").st_mode, S_IFREG | 0751);
    ck_assert_int_eq(status_of("out").st_size, strlen("bytes"));
}
END_TEST

START_TEST(paths_may_exceed_the_limit_of_system_calls)
{
    struct sample_node nodes[PATH_MAX / NAME_MAX + 4] = { 0 };
    char name[NAME_MAX + 1] = "";
    int top = open(".", O_PATH);

    memset(name, 'n', NAME_MAX);
    for (uint32_t i = 0; i + 1 < sizeof nodes / sizeof *nodes; i++) {
        nodes[i] = (struct sample_node){ S_IFDIR, i, nullptr, name, nullptr };
    }
    ck_assert_int_eq(archive_fixture_add(true, nodes), 0);
    ck_assert(extract(nullptr, "out") == 0 && chdir("out") == 0);
    for (size_t i = 0; nodes[i].type != 0; i++) {
        ck_assert(status_of(name).st_mtime == 1 && chdir(name) == 0);
    }
    ck_assert(fchdir(top) == 0 && close(top) == 0);
}
END_TEST

START_TEST(a_new_filesystem_counts_as_empty)
{
    const struct sample_node own[] = {
        { S_IFDIR, 0, nullptr, "lost+found", nullptr }, { 0 }
    };

    ck_assert(_i == 0 || archive_fixture_add(false, own) == 0);
    ck_assert(mkdir("out", 0755) == 0 && mkdir("out/lost+found", 0700) == 0);
    ck_assert_int_eq(mknod("out/lost+found/#12", 0600, 0), 0);
    ck_assert_int_eq(extract(nullptr, "out"), -EEXIST);
    ck_assert_int_eq(unlink("out/lost+found/#12"), 0);
    ck_assert_int_eq(extract(nullptr, "out"), 0);
    ck_assert_uint_eq(status_of("out/lost+found").st_mode,
                      S_IFDIR | (_i == 0 ? 0700 : 0751));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("local_target");
    TCase *tests = tcase_create("local_target");

    tcase_set_timeout(tests, 120);
    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_loop_test(
        tests, an_invalid_increment_is_refused_before_anything_is_created, 0,
        sizeof invalid / sizeof *invalid);
    tcase_add_test(tests, symbolic_links_are_created_and_never_followed);
    tcase_add_loop_test(tests, a_path_is_found_after_a_rename, 0, 3);
    tcase_add_test(tests, paths_may_exceed_the_limit_of_system_calls);
    tcase_add_loop_test(tests, a_new_filesystem_counts_as_empty, 0, 2);
    suite_add_tcase(suite, tests);
    return run_suite(suite);
}
