/* client/fs.h and client/fs_cache.h without a mount: two clients of a cluster
 * whose nodes run in this process. Each test has a directory of its own, and
 * runs without and with exclusive leases. */
#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "tests/lib/node_world.h"
#include "tests/run_suite.h"

#include "client/fs.h"
#include "client/fs_cache.h"

#define OK(call)           ck_assert_int_eq(call, 0)
#define FAILS(call, error) ck_assert_int_eq(call, -(error))

#define USER    1000u
#define GROUP   2000u
#define LARGE   100000u /* stored in an object, not inline */
#define PENDING 1       /* not a result of any call */

static struct node_world world;
static struct client *clients[2][2]; /* by use of leases, then a and b */
static struct fs_caller a;           /* the superuser on one client */
static struct fs_caller b;           /* and on another */
static uint64_t dir;                 /* the test's directory */
static bool interrupted;             /* atomic: ends all lock waits */
static _Thread_local void *bound;    /* the lock wait that the thread serves */

/* ----------------------------------------------------------------- fixture */

static bool is_interrupted(void)
{
    return bound != NULL && __atomic_load_n(&interrupted, __ATOMIC_SEQ_CST);
}

static void bind_thread(void *context)
{
    bound = context;
}

static struct client_config config_of(bool leases)
{
    static char *const seeds[] = { world.addresses[1] };

    return (struct client_config){ .seeds = seeds,
                                   .n_seeds = 1,
                                   .subdir = "",
                                   .timeout_ms = NODE_WORLD_PATIENCE_MS,
                                   .leases = leases,
                                   .cache_size = 64u << 20,
                                   .negative_ms = 7 };
}

static struct client *connect_with(struct client_config config)
{
    struct errmsg msg = { "" };
    struct client *client = NULL;
    int rc = fs_connect(&config, is_interrupted, &client, &msg);

    ck_assert_msg(rc == 0, "%s", msg.text);
    return client;
}

static void start_cluster(void)
{
    node_world_init(&world, 3, 2, "");
    for (int i = 0; i < 4; i++) {
        clients[i / 2][i % 2] = connect_with(config_of(i / 2 == 1));
    }
}

static void stop_cluster(void)
{
    for (int i = 0; i < 4; i++) {
        OK(fs_disconnect(clients[i / 2][i % 2]));
    }
    node_world_close(&world);
}

static uint64_t make_dir(uint64_t parent, const char *name)
{
    struct fs_entry entry;

    OK(fs_mkdir(&a, parent, name, 0777, &entry));
    return entry.ino;
}

/* Returns the name of the test's directory. */
static const char *begin(int leases)
{
    static unsigned n_tests;
    static char name[16];

    a = (struct fs_caller){ .client = clients[leases][0], .pid = 1 };
    b = (struct fs_caller){ .client = clients[leases][1], .pid = 2 };
    (void)snprintf(name, sizeof name, "test%u", n_tests++);
    dir = make_dir(fs_root(a.client), name);
    return name;
}

/* ----------------------------------------------------------------- helpers */

static uint64_t make_file(const char *name, const char *text)
{
    struct fs_created created;

    OK(fs_create(&a, dir, name, 0644, O_WRONLY, &created));
    OK(fs_write(&a, created.file, 0, text, strlen(text)));
    OK(fs_close(created.file, NULL, NULL));
    return created.entry.ino;
}

static struct fs_file *open_file(const struct fs_caller *caller,
                                 uint64_t ino,
                                 int flags)
{
    struct fs_file *file = NULL;

    OK(fs_open(caller, ino, flags, &file));
    return file;
}

/* The name's inode, or 0 if it does not exist. */
static uint64_t find(const struct fs_caller *caller, const char *name)
{
    struct fs_entry entry;
    int rc = fs_lookup(caller->client, dir, name, &entry);

    if (rc == -ENOENT) {
        return 0;
    }
    OK(rc);
    fs_forget(caller->client, entry.ino, 1);
    return entry.ino;
}

static struct stat stat_of(const struct fs_caller *caller, uint64_t ino)
{
    struct fs_attr attr;

    OK(fs_getattr(caller->client, ino, &attr));
    return attr.stat;
}

static void expect_text(struct fs_file *file, const char *text)
{
    char data[64] = "";
    size_t length;

    OK(fs_read(file, 0, data, sizeof data - 1, &length));
    ck_assert_uint_eq(length, strlen(text));
    ck_assert_str_eq(data, text);
}

static void expect_file(const struct fs_caller *caller,
                        const char *name,
                        const char *text)
{
    struct fs_file *file = open_file(caller, find(caller, name), O_RDONLY);

    expect_text(file, text);
    OK(fs_close(file, NULL, NULL));
}

/* An fs_done_cb whose context is an int that is PENDING until then. */
static void store_result(void *context, int rc)
{
    __atomic_store_n((int *)context, rc, __ATOMIC_SEQ_CST);
}

static int await_result(const int *result)
{
    int64_t deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;

    while (__atomic_load_n(result, __ATOMIC_SEQ_CST) == PENDING) {
        ck_assert_int_lt(clock_mono_ms(), deadline_ms);
        (void)usleep(1000);
    }
    return *result;
}

static void start_lock(struct fs_caller caller,
                       struct fs_file *file,
                       struct fs_lock lock,
                       bool may_wait,
                       int *result)
{
    *result = PENDING;
    caller.bind_thread = bind_thread;
    caller.context = result;
    fs_setlk(&caller, file, &lock, may_wait, store_result);
}

static int try_lock(struct fs_caller caller,
                    struct fs_file *file,
                    struct fs_lock lock)
{
    int result;

    start_lock(caller, file, lock, false, &result);
    return await_result(&result);
}

/* ------------------------------------------------------------------- names */

START_TEST(created_names_are_seen_by_another_client)
{
    char target[PATH_MAX + 1];
    struct fs_caller user;
    struct fs_entry made;
    struct fs_entry seen;

    (void)begin(_i);
    user = (struct fs_caller){
        .client = a.client, .uid = USER, .gid = GROUP, .umask = 027
    };
    OK(fs_mkdir(&user, dir, "d", 0777, &made));
    OK(fs_lookup(b.client, dir, "d", &seen));
    ck_assert_uint_eq(seen.ino, made.ino);
    ck_assert_uint_eq(seen.attr.stat.st_mode, S_IFDIR | 0750);
    ck_assert_uint_eq(seen.attr.stat.st_uid, USER);
    ck_assert_uint_eq(seen.attr.stat.st_gid, GROUP);
    ck_assert_int_eq(seen.attr.cache_ms, 0);
    OK(fs_lookup(b.client, made.ino, "..", &seen));
    ck_assert_uint_eq(seen.ino, dir);

    OK(fs_mknod(&a, dir, "fifo", S_IFIFO | 0600, 0, &made));
    ck_assert_uint_eq(stat_of(&b, find(&b, "fifo")).st_mode, S_IFIFO | 0600);
    OK(fs_symlink(&a, dir, "link", "../target", &made));
    OK(fs_readlink(b.client, find(&b, "link"), target));
    ck_assert_str_eq(target, "../target");
}
END_TEST

START_TEST(invalid_names_and_types_are_refused)
{
    static const char *const invalid[] = { "", "a/b", ".", ".." };
    char too_long[NAME_MAX + 2] = "";
    struct fs_created created;
    struct fs_entry entry;
    struct fs_file *file;
    struct fs_dir *listing;
    uint64_t ino;

    (void)begin(_i);
    ino = make_file("f", "");
    memset(too_long, 'x', NAME_MAX + 1);
    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++) {
        FAILS(fs_mkdir(&a, dir, invalid[i], 0755, &entry), EINVAL);
    }
    FAILS(fs_mkdir(&a, dir, too_long, 0755, &entry), ENAMETOOLONG);
    FAILS(fs_lookup(a.client, dir, too_long, &entry), ENAMETOOLONG);
    FAILS(fs_lookup(a.client, dir, "missing", &entry), ENOENT);
    ck_assert_int_eq(entry.cache_ms, 7);
    FAILS(fs_lookup(a.client, UINT64_MAX, ".", &entry), ESTALE);
    FAILS(fs_create(&a, dir, "f", 0644, O_RDWR, &created), EEXIST);
    FAILS(fs_create(&b, dir, "f", 0644, O_RDWR, &created), EEXIST);
    FAILS(fs_open(&a, dir, O_RDONLY, &file), EISDIR);
    FAILS(fs_open(&a, dir, O_WRONLY, &file), EISDIR);
    FAILS(fs_opendir(a.client, ino, &listing), ENOTDIR);
}
END_TEST

START_TEST(links_and_removals_change_the_link_count)
{
    struct fs_entry entry;
    uint64_t ino;

    (void)begin(_i);
    ino = make_file("f", "text");
    OK(fs_link(a.client, ino, dir, "g", &entry));
    ck_assert_uint_eq(entry.attr.stat.st_nlink, 2);
    FAILS(fs_link(a.client, ino, dir, "g", &entry), EEXIST);
    OK(fs_unlink(a.client, dir, "f"));
    FAILS(fs_unlink(a.client, dir, "f"), ENOENT);
    ck_assert_uint_eq(find(&b, "f"), 0);
    ck_assert_uint_eq(stat_of(&b, ino).st_nlink, 1);
    expect_file(&b, "g", "text");

    ino = make_dir(dir, "d");
    (void)make_dir(ino, "inner");
    FAILS(fs_unlink(a.client, dir, "d"), EISDIR);
    FAILS(fs_rmdir(a.client, dir, "g"), ENOTDIR);
    FAILS(fs_rmdir(a.client, dir, "d"), ENOTEMPTY);
    OK(fs_rmdir(a.client, ino, "inner"));
    OK(fs_rmdir(a.client, dir, "d"));
    ck_assert_uint_eq(find(&b, "d"), 0);
}
END_TEST

START_TEST(an_open_file_outlives_its_name)
{
    struct fs_entry entry;
    struct fs_file *file;
    uint64_t ino;

    (void)begin(_i);
    ino = make_file("f", "text");
    file = open_file(&a, ino, O_RDONLY);
    fs_forget(a.client, ino, 1);
    OK(fs_unlink(a.client, dir, "f"));
    expect_text(file, "text");
    OK(fs_lookup(a.client, ino, ".", &entry));
    ck_assert_uint_eq(entry.attr.stat.st_nlink, 0);
    fs_forget(a.client, ino, 1);
    OK(fs_close(file, NULL, NULL));
    FAILS(fs_lookup(a.client, ino, ".", &entry), ESTALE);
}
END_TEST

START_TEST(rename_obeys_its_flags)
{
    (void)begin(_i);
    (void)make_file("f", "one");
    (void)make_file("g", "two");
    OK(fs_rename(&a, dir, "f", dir, "h", 0));
    FAILS(fs_rename(&a, dir, "f", dir, "i", 0), ENOENT);
    FAILS(fs_rename(&a, dir, "h", dir, "g", RENAME_NOREPLACE), EEXIST);
    FAILS(fs_rename(&a, dir, "h", dir, "g", RENAME_NOREPLACE | RENAME_EXCHANGE),
          EINVAL);
    OK(fs_rename(&a, dir, "h", dir, "g", RENAME_EXCHANGE));
    expect_file(&b, "g", "one");
    expect_file(&b, "h", "two");
    OK(fs_rename(&a, dir, "h", dir, "g", 0));
    expect_file(&b, "g", "two");
    ck_assert_uint_eq(find(&b, "h"), 0);
    OK(fs_rename(&a, dir, "g", dir, "j", RENAME_WHITEOUT));
    ck_assert(S_ISCHR(stat_of(&b, find(&b, "g")).st_mode));
    expect_file(&b, "j", "two");
}
END_TEST

/* ------------------------------------------------------------- directories */

#define N_NAMES 10u

struct names {
    unsigned room; /* entries that the current call accepts */
    uint64_t offset;
    unsigned n_dots;
    unsigned n_with_attr;
    unsigned times_seen[N_NAMES];
};

/* File N is named N and has N bytes. */
static bool add_name(void *context, const struct fs_dirent *dirent)
{
    struct names *names = context;
    unsigned long number = strtoul(dirent->name, NULL, 10);

    if (names->room == 0) {
        return false;
    }
    names->room--;
    names->offset = dirent->offset;
    if (dirent->name[0] == '.') {
        names->n_dots++;
        return true;
    }
    ck_assert(number < N_NAMES && S_ISREG(dirent->mode));
    names->times_seen[number]++;
    if (dirent->entry != NULL) {
        ck_assert_uint_eq(dirent->entry->attr.stat.st_size, number);
        ck_assert_uint_eq(dirent->entry->attr.stat.st_ino, dirent->st_ino);
        names->n_with_attr++;
    }
    return true;
}

/* Three entries at a time. The client `a` creates `late` after the first. */
static struct names list_names(bool with_attr, const char *late)
{
    struct names names = { .room = 0 };
    struct fs_dir *listing;

    OK(fs_opendir(b.client, dir, &listing));
    do {
        names.room = 3;
        OK(fs_readdir(listing, names.offset, with_attr, add_name, &names));
        if (late != NULL) {
            (void)make_file(late, "");
            late = NULL;
        }
    } while (names.room < 3);
    OK(fs_fsyncdir(listing));
    fs_closedir(listing);
    ck_assert_uint_eq(names.n_dots, 2);
    for (size_t i = 0; i < N_NAMES; i++) {
        ck_assert_uint_eq(names.times_seen[i], 1);
    }
    return names;
}

START_TEST(a_listing_in_parts_has_each_name_once)
{
    int64_t deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;

    (void)begin(_i);
    for (size_t i = 0; i < N_NAMES; i++) {
        const char name[] = { (char)('0' + i), '\0' };

        (void)make_file(name, &"123456789"[N_NAMES - 1 - i]);
    }
    /* Attributes come only with a shared lease, which may not be granted. */
    while (list_names(true, NULL).n_with_attr < N_NAMES) {
        ck_assert_int_lt(clock_mono_ms(), deadline_ms);
        (void)usleep(10000);
    }
    ck_assert_uint_eq(list_names(false, "99").n_with_attr, 0);
}
END_TEST

/* -------------------------------------------------------------- attributes */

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

static bool is_in_group(void *context, gid_t gid)
{
    (void)context;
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
    user.is_in_group = NULL;
    OK(fs_write(&user, file, 0, "x", 1));
    ck_assert_uint_eq(stat_of(&a, ino).st_mode, S_IFREG | 0666);
    OK(fs_close(file, NULL, NULL));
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

    OK(fs_getxattr(&b, ino, "user.a", NULL, 0, &length));
    ck_assert_uint_eq(length, 5);
    FAILS(fs_getxattr(&b, ino, "user.a", value, 4, &length), ERANGE);
    OK(fs_getxattr(&b, ino, "user.a", value, 5, &length));
    ck_assert_mem_eq(value, "value", 5);
    OK(fs_listxattr(&b, ino, NULL, 0, &length));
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

/* ------------------------------------------------------------------- files */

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
    FAILS(fs_append(&b, reader, "x", 1), EBADF);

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
    OK(fs_close(writer, NULL, NULL));
    OK(fs_close(reader, NULL, NULL));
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
    OK(fs_close(first, NULL, NULL));
    OK(fs_close(second, NULL, NULL));
    expect_file(&a, "f", "-abbabbabb");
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
    OK(fs_close(source, NULL, NULL));
    OK(fs_close(target, NULL, NULL));
}
END_TEST

/* ------------------------------------------------------------------- locks */

START_TEST(the_next_lock_holder_sees_what_was_written)
{
    struct fs_lock lock = {
        .type = F_WRLCK, .owner = 1, .start = 5, .length = 9
    };
    struct fs_lock conflict;
    struct fs_file *first;
    struct fs_file *second;
    int result;

    (void)begin(_i);
    first = open_file(&a, make_file("f", "old"), O_RDWR);
    second = open_file(&b, find(&b, "f"), O_RDWR);
    expect_text(second, "old");
    OK(try_lock(a, first, lock));
    FAILS(try_lock(b, second, lock), EBUSY);
    OK(fs_getlk(second, &(struct fs_lock){ .type = F_RDLCK }, &conflict));
    ck_assert_int_eq(conflict.type, F_WRLCK);
    ck_assert(conflict.start == 5 && conflict.length == 9);

    start_lock(b, second, lock, true, &result);
    OK(fs_write(&a, first, 0, "new", 3));
    ck_assert_int_eq(__atomic_load_n(&result, __ATOMIC_SEQ_CST), PENDING);
    lock.type = F_UNLCK;
    OK(try_lock(a, first, lock));
    OK(await_result(&result));
    expect_text(second, "new");

    OK(fs_flush(second, lock.owner));
    OK(fs_getlk(first, &(struct fs_lock){ .type = F_WRLCK }, &conflict));
    ck_assert_int_eq(conflict.type, F_UNLCK);
    OK(fs_close(first, NULL, NULL));
    OK(fs_close(second, NULL, NULL));
}
END_TEST

START_TEST(flock_lasts_until_close_and_allows_appends)
{
    const struct fs_lock lock = { .type = F_WRLCK, .is_flock = true };
    struct fs_file *first;
    struct fs_file *second;
    int result;

    (void)begin(_i);
    first = open_file(&a, make_file("f", ""), O_RDWR);
    second = open_file(&b, find(&b, "f"), O_RDWR);
    OK(try_lock(a, first, lock));
    OK(fs_flush(first, lock.owner));
    OK(fs_append(&b, second, "x", 1));

    start_lock(b, second, lock, true, &result);
    __atomic_store_n(&interrupted, true, __ATOMIC_SEQ_CST);
    result = await_result(&result);
    __atomic_store_n(&interrupted, false, __ATOMIC_SEQ_CST);
    FAILS(result, EINTR);

    result = PENDING;
    OK(fs_close(first, store_result, &result));
    OK(result);
    OK(try_lock(b, second, lock));
    OK(fs_close(second, NULL, NULL));
}
END_TEST

/* ------------------------------------------------------------------ client */

START_TEST(a_client_may_start_in_a_subdirectory)
{
    struct client_config config = config_of(_i != 0);
    struct errmsg msg = { "" };
    struct fs_entry entry;
    struct statvfs space;
    struct client *client;

    config.subdir = "missing";
    FAILS(fs_connect(&config, NULL, &client, &msg), ENOENT);
    ck_assert_ptr_nonnull(strstr(msg.text, "/missing"));

    config.subdir = begin(_i);
    OK(fs_syncfs(a.client, &msg));
    a.client = connect_with(config);
    ck_assert_uint_eq(fs_root(a.client), dir);
    ck_assert(!fs_is_read_only(a.client));
    OK(fs_lookup(a.client, dir, "..", &entry));
    ck_assert_uint_eq(entry.ino, dir);
    OK(fs_statfs(a.client, &space));
    ck_assert_uint_eq(space.f_namemax, NAME_MAX);
    (void)make_file("f", "text");
    OK(fs_disconnect(a.client));
    expect_file(&b, "f", "text");
}
END_TEST

/* --------------------------------------------------- a front end's cache */

static int ignore_inode(void *context, uint64_t ino)
{
    (void)context;
    (void)ino;
    return 0;
}

static void note_invalidation(void *context, uint64_t ino, uint64_t offset)
{
    (void)ino;
    store_result(context, (int)offset);
}

static void note_written(void *context, size_t size)
{
    (void)size;
    store_result(context, 0);
}

START_TEST(cached_pages_are_invalidated_by_a_remote_write)
{
    static int invalidation;
    const struct fs_cache_hooks hooks = { ignore_inode, note_invalidation,
                                          ignore_inode, &invalidation };
    const struct fs_io io = { .size = 3, .is_cached = true };
    struct fs_file *reader;
    struct fs_file *writer;
    char data[3];
    size_t length;
    uint64_t ino;

    (void)begin(_i);
    invalidation = PENDING;
    b.client = connect_with(config_of(_i != 0));
    OK(fs_cache_attach(b.client, &hooks));
    ino = make_file("f", "old");
    reader = open_file(&b, find(&b, "f"), O_RDONLY);
    ck_assert(!fs_cache_open(reader, false).is_valid);
    OK(fs_cache_read(reader, &io, data, &length));
    writer = open_file(&b, ino, O_WRONLY | O_APPEND);
    ck_assert(fs_cache_open(writer, false).bypass);
    fs_cache_cancel_open(writer);
    ck_assert_int_eq(__atomic_load_n(&invalidation, __ATOMIC_SEQ_CST), PENDING);

    writer = open_file(&a, ino, O_WRONLY);
    OK(fs_write(&a, writer, 0, "new", 3));
    OK(fs_close(writer, NULL, NULL));
    OK(await_result(&invalidation));
    OK(fs_close(reader, NULL, NULL));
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
    OK(fs_close(second, NULL, NULL));
    expect_file(&b, "f", "ab");
    OK(fs_close(first, NULL, NULL));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        created_names_are_seen_by_another_client,
        invalid_names_and_types_are_refused,
        links_and_removals_change_the_link_count,
        an_open_file_outlives_its_name,
        rename_obeys_its_flags,
        a_listing_in_parts_has_each_name_once,
        setattr_changes_only_what_is_specified,
        a_write_clears_setid_bits_as_on_linux,
        xattrs_are_set_read_listed_and_removed,
        only_the_owner_sets_a_valid_policy,
        flushed_data_is_seen_by_another_client,
        appends_of_two_clients_do_not_overlap,
        ranges_are_allocated_punched_and_copied,
        the_next_lock_holder_sees_what_was_written,
        flock_lasts_until_close_and_allows_appends,
        a_client_may_start_in_a_subdirectory,
        cached_pages_are_invalidated_by_a_remote_write,
    };
    Suite *suite = suite_create("fs");
    TCase *calls = tcase_create("calls");

    /* All tests share the nodes, whose threads would not survive a fork. */
    (void)setenv("CK_FORK", "no", 1); /* NOLINT(concurrency-mt-unsafe) */
    tcase_add_unchecked_fixture(calls, start_cluster, stop_cluster);
    for (size_t i = 0; i < sizeof tests / sizeof(const TTest *); i++) {
        tcase_add_loop_test(calls, tests[i], 0, 2);
    }
    tcase_add_test(calls, an_append_that_does_not_continue_times_out);
    suite_add_tcase(suite, calls);
    return run_suite(suite);
}
