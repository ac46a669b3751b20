#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "common/local_tree.h"
#include "tests/run_suite.h"

static char root[32];
static struct local_tree tree;

static void create(const char *path, mode_t type)
{
    ck_assert_int_eq(local_tree_create(&tree, path, type, 0, "a"), 0);
}

static nlink_t count_names(const char *path)
{
    struct stat status;

    return fstatat(tree.root, path + 1, &status, 0) == 0 ? status.st_nlink : 0;
}

static void setup(void)
{
    (void)snprintf(root, sizeof root, "/tmp/local-tree-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(root));
    tree.root = local_tree_open_directory(AT_FDCWD, root);
    create("/a", S_IFDIR);
    create("/ab", S_IFDIR);
    create("/a/file", S_IFREG);
}

static int remove_entry(const char *path,
                        const struct stat *,
                        int,
                        struct FTW *)
{
    return remove(path);
}

static void teardown(void)
{
    local_tree_close(&tree);
    (void)close(tree.root);
    // NOLINTNEXTLINE(concurrency-mt-unsafe): there is one thread
    ck_assert_int_eq(nftw(root, remove_entry, 4, FTW_DEPTH | FTW_PHYS), 0);
}

START_TEST(a_directory_is_not_taken_for_one_whose_name_begins_alike)
{
    ck_assert_int_eq(local_tree_link(&tree, "/a/file", "/ab/link"), 0);
    ck_assert_uint_eq(count_names("/ab/link"), 2);
    ck_assert_int_eq(local_tree_remove(&tree, "/a/file", 0), 0);
    ck_assert_uint_eq(count_names("/ab/link"), 1);
}
END_TEST

START_TEST(no_symbolic_link_is_followed)
{
    create("/link", S_IFLNK);
    ck_assert_int_eq(local_tree_open_file(&tree, "/link", false), -ELOOP);
    ck_assert_int_eq(local_tree_open_file(&tree, "/link/new", true), -ENOTDIR);
    ck_assert_int_eq(local_tree_link(&tree, "/link/file", "/new"), -ENOTDIR);
}
END_TEST

START_TEST(no_name_is_replaced)
{
    create("/a/other", S_IFREG);
    ck_assert_int_eq(local_tree_rename(&tree, "/a/other", "file"), -EEXIST);
    ck_assert_int_eq(local_tree_open_file(&tree, "/a/file", true), -EEXIST);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("local_tree");
    TCase *tcase = tcase_create("local_tree");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 120);
    tcase_add_test(tcase,
                   a_directory_is_not_taken_for_one_whose_name_begins_alike);
    tcase_add_test(tcase, no_symbolic_link_is_followed);
    tcase_add_test(tcase, no_name_is_replaced);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
