/* client/api/fs.h: attributes, xattrs and policies. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/clock.h"
#include "tests/lib/fs_fixture.h"
#include "tests/run_suite.h"

#include "client/api/fs_whole.h"
#include "client/fs/client.h"
#include "client/fs/fs_impl.h"
#include "client/lease/leases_internal.h"

START_TEST(setattr_changes_only_what_is_specified)
{
    struct fs_setattr set = { .valid = FS_SET_MODE | FS_SET_SIZE | FS_SET_MTIME,
                              .mode = 04755,
                              .uid = USER,
                              .size = 2,
                              .mtime = { -5, 7 } };
    struct fs_attr attr;
    struct stat seen;
    uint64_t ino;

    (void)begin(_i);
    ino = make_file("f", "text");
    OK(fs_setattr(&a, ino, &set, &attr));
    ck_assert_int_eq(attr.stat.st_size, 2);
    expect_file(&b, "f", "te");
    seen = stat_of(&b, ino);
    ck_assert_uint_eq(seen.st_mode, S_IFREG | 04755);
    ck_assert_uint_eq(seen.st_uid, 0);
    ck_assert(seen.st_mtim.tv_sec == -5 && seen.st_mtim.tv_nsec == 7);

    set.valid = FS_SET_UID | FS_SET_MTIME_NOW;
    OK(fs_setattr(&a, ino, &set, &attr));
    seen = stat_of(&b, ino);
    ck_assert_uint_eq(seen.st_mode, S_IFREG | 0755);
    ck_assert_uint_eq(seen.st_uid, USER);
    ck_assert_int_gt(seen.st_mtim.tv_sec, 0);
}
END_TEST

static bool is_in_group(void *, gid_t gid)
{
    return gid == GROUP;
}

START_TEST(a_write_clears_setid_bits_as_on_linux)
{
    const struct fs_setattr set = { .valid = FS_SET_MODE | FS_SET_GID,
                                    .mode = 06666,
                                    .gid = GROUP };
    struct fs_caller user;
    struct fs_attr attr;
    struct fs_file *file;
    uint64_t ino;

    (void)begin(_i);
    ino = make_file("f", "");
    OK(fs_setattr(&a, ino, &set, &attr));
    user = (struct fs_caller){ .client = a.client,
                               .uid = USER,
                               .keeps_setid = true,
                               .is_in_group = is_in_group };
    file = open_file(&user, ino, O_WRONLY);
    OK(fs_write(&user, file, 0, "x", 1));
    ck_assert_uint_eq(stat_of(&a, ino).st_mode, S_IFREG | 06666);
    user.keeps_setid = false;
    OK(fs_write(&user, file, 0, "x", 1));
    ck_assert_uint_eq(stat_of(&a, ino).st_mode, S_IFREG | 02666);
    user.is_in_group = nullptr;
    OK(fs_write(&user, file, 0, "x", 1));
    ck_assert_uint_eq(stat_of(&a, ino).st_mode, S_IFREG | 0666);
    OK(fs_close(file, nullptr, nullptr));
}
END_TEST

/* Only the kernel decides which types of files take such names. */
START_TEST(a_socket_takes_user_xattrs)
{
    struct fs_entry entry;
    char value[5];
    size_t length;

    (void)begin(_i);
    OK(fs_mknod(&a, dir, "s", S_IFSOCK | 0600, 0, &entry));
    OK(fs_setxattr(&a, entry.ino, "user.a", "value", 5, XATTR_CREATE));
    OK(fs_getxattr(&b, find(&b, "s"), "user.a", value, 5, &length));
    ck_assert_mem_eq(value, "value", 5);
}
END_TEST

/* Another thread's commit of this file ends as the next op is being deferred.
 */
static struct file *_Atomic committed_meanwhile;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl*) */
typeof(lease_defer) __real_lease_defer, __wrap_lease_defer;

int __wrap_lease_defer(struct leases *leases,
                       const Gabion__Op *op,
                       const uint64_t *inos,
                       size_t n_inos)
{
    struct file *file = committed_meanwhile;

    if (file != nullptr) {
        committed_meanwhile = nullptr;
        OK(file_flush(file));
    }
    return __real_lease_defer(leases, op, inos, n_inos);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl*) */

START_TEST(an_xattr_keeps_the_mode_that_a_commit_brings_meanwhile)
{
    const struct fs_setattr set = { .valid = FS_SET_MODE, .mode = 0600 };
    struct fs_created created;
    struct fs_attr attr;
    uint64_t ino;

    (void)begin(_i);
    OK(fs_create(&a, dir, "f", 0644, O_RDWR, &created));
    ino = created.entry.ino;
    OK(fs_setattr(&a, ino, &set, &attr));
    committed_meanwhile = created.file->file;
    OK(fs_setxattr(&a, ino, "user.a", "value", 5, 0));
    committed_meanwhile = nullptr;
    OK(fs_close(created.file, nullptr, nullptr));
    ck_assert_uint_eq(stat_of(&a, ino).st_mode, S_IFREG | 0600);
    ck_assert_uint_eq(stat_of(&b, ino).st_mode, S_IFREG | 0600);
}
END_TEST

START_TEST(xattrs_are_set_read_listed_and_removed)
{
    struct fs_caller user;
    char value[64];
    size_t length;
    uint64_t ino;

    (void)begin(_i);
    user = (struct fs_caller){ .client = b.client, .uid = USER };
    ino = make_file("f", "");
    FAILS(fs_getxattr(&a, ino, "user.a", value, 64, &length), ENODATA);
    FAILS(fs_setxattr(&a, ino, "user.a", "v", 1, XATTR_REPLACE), ENODATA);
    FAILS(fs_setxattr(&a, ino, "other.a", "v", 1, 0), EOPNOTSUPP);
    OK(fs_setxattr(&a, ino, "user.a", "value", 5, XATTR_CREATE));
    FAILS(fs_setxattr(&a, ino, "user.a", "v", 1, XATTR_CREATE), EEXIST);
    OK(fs_setxattr(&a, ino, "trusted.b", "", 0, 0));
    ck_assert_uint_eq(find(&b, "f"), ino);

    OK(fs_getxattr(&b, ino, "user.a", nullptr, 0, &length));
    ck_assert_uint_eq(length, 5);
    FAILS(fs_getxattr(&b, ino, "user.a", value, 4, &length), ERANGE);
    OK(fs_getxattr(&b, ino, "user.a", value, 5, &length));
    ck_assert_mem_eq(value, "value", 5);
    OK(fs_listxattr(&b, ino, nullptr, 0, &length));
    ck_assert_uint_eq(length, sizeof "user.a" + sizeof "trusted.b");
    FAILS(fs_listxattr(&b, ino, value, length - 1, &length), ERANGE);
    OK(fs_listxattr(&user, ino, value, 64, &length));
    ck_assert_uint_eq(length, sizeof "user.a");
    ck_assert_str_eq(value, "user.a");

    OK(fs_removexattr(&a, ino, "user.a"));
    FAILS(fs_removexattr(&a, ino, "user.a"), ENODATA);
    FAILS(fs_getxattr(&b, ino, "user.a", value, 64, &length), ENODATA);
}
END_TEST

START_TEST(only_the_owner_sets_a_valid_policy)
{
    static const char name[] = "gabion.policy";
    struct fs_caller user;
    char value[512];
    size_t length;

    (void)begin(_i);
    user = (struct fs_caller){ .client = a.client, .uid = USER };
    FAILS(fs_setxattr(&user, dir, name, "ec:2+1", 6, 0), EPERM);
    FAILS(fs_setxattr(&a, dir, name, "nonsense", 8, 0), EINVAL);
    OK(fs_getxattr(&a, dir, "gabion.policy.refusal", value, 512, &length));
    ck_assert_uint_gt(length, 0);
    OK(fs_setxattr(&a, dir, name, "ec:2+1", 6, 0));
    OK(fs_getxattr(&b, dir, name, value, 512, &length));
    ck_assert(length == 6 && memcmp(value, "ec:2+1", 6) == 0);
    OK(fs_removexattr(&a, dir, name));
    OK(fs_getxattr(&b, dir, name, value, 512, &length));
    ck_assert(length == 8 && memcmp(value, "copies:3", 8) == 0);
}
END_TEST

/* Make the caller's client lease the file, if it takes leases. */
static void change_often(const struct fs_caller *caller, uint64_t ino)
{
    const struct fs_setattr set = { .valid = FS_SET_MODE, .mode = 0600 };
    int64_t deadline_ms = clock_mono_ms() + 60000;
    struct fs_entry entry;

    OK(fs_lookup(caller->client, ino, ".", &entry));
    do {
        ck_assert_int_lt(clock_mono_ms(), deadline_ms);
        OK(fs_setattr(caller, ino, &set, &entry.attr));
    } while (client_has_leases(caller->client) &&
             !inode_info_of(caller->client->inodes, ino).has_file_lease);
}

START_TEST(whole_file_clients_see_the_changes_of_a_leased_file)
{
    const struct fs_setattr set = { .valid = FS_SET_SIZE, .size = 2 };
    struct fs_info info;
    struct fs_attr attr;
    uint64_t ino;

    (void)begin(_i);
    ino = make_file("f", "text");
    ck_assert_uint_eq(find(&b, "f"), ino);
    change_often(&a, ino);
    OK(fs_setattr(&a, ino, &set, &attr));
    OK(fs_whole_lookup(b.client, (struct fs_name){ dir, "f" }, &info));
    ck_assert_uint_eq(info.size, 2);
    ck_assert_uint_eq(info.mode, S_IFREG | 0600);
    fs_info_clear(&info);
}
END_TEST

START_TEST(a_large_truncation_frees_its_space_at_once)
{
    static const char piece[1 << 20];
    const struct fs_setattr set = { .valid = FS_SET_SIZE, .size = 0 };
    struct fs_attr attr;
    struct fs_file *file;
    Gabion__Attr stored;
    uint64_t ino;

    (void)begin(_i);
    ino = make_file("f", "");
    file = open_file(&a, ino, O_WRONLY);
    for (uint64_t i = 0; i < 18; i++) {
        OK(fs_write(&a, file, i * sizeof piece, piece, sizeof piece));
    }
    OK(fs_fsync(file));
    OK(fs_setattr(&a, ino, &set, &attr));
    OK(meta_client_get_attr(a.client->meta, ino, &stored));
    ck_assert_uint_eq(stored.allocated, 0);
    OK(fs_close(file, nullptr, nullptr));
}
END_TEST

static void *close_file(void *file)
{
    return fs_close(file, nullptr, nullptr) == 0 ? nullptr : file;
}

START_TEST(clients_that_write_each_others_leased_files_do_not_deadlock)
{
    struct fs_file *files[2];
    pthread_t threads[2];
    uint64_t f;
    uint64_t g;

    (void)begin(_i);
    f = make_file("f", "old");
    g = make_file("g", "old");
    ck_assert_uint_eq(find(&b, "g"), g);
    files[0] = open_file(&a, f, O_WRONLY);
    files[1] = open_file(&b, g, O_WRONLY);
    OK(fs_write(&a, files[0], 0, "NEW", 3));
    OK(fs_write(&b, files[1], 0, "NEW", 3));
    OK(fs_fsync(files[0]));
    OK(fs_fsync(files[1]));
    change_often(&a, g);
    change_often(&b, f);
    OK(fs_write(&a, files[0], 0, "new", 3));
    OK(fs_write(&b, files[1], 0, "new", 3));
    for (size_t i = 0; i < 2; i++) {
        OK(pthread_create(&threads[i], nullptr, close_file, files[i]));
    }
    for (size_t i = 0; i < 2; i++) {
        void *failed;

        OK(pthread_join(threads[i], &failed));
        ck_assert_ptr_null(failed);
    }
    expect_file(&a, "g", "new");
    expect_file(&b, "f", "new");
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        setattr_changes_only_what_is_specified,
        a_write_clears_setid_bits_as_on_linux,
        a_socket_takes_user_xattrs,
        an_xattr_keeps_the_mode_that_a_commit_brings_meanwhile,
        xattrs_are_set_read_listed_and_removed,
        only_the_owner_sets_a_valid_policy,
        a_large_truncation_frees_its_space_at_once,
        whole_file_clients_see_the_changes_of_a_leased_file,
        clients_that_write_each_others_leased_files_do_not_deadlock,
        nullptr,
    };
    Suite *suite = suite_create("fs_attr");

    (void)add_fs_tests(suite, tests);
    return run_suite(suite);
}
