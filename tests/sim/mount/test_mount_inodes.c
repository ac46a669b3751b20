/* Deferred changes of inodes (client/lease/lease_defer.c), on simulated mounts.
 * Programs change their own files in every way, now on one mount and now on the
 * other, and compare what either mount shows with a model. Leaders die and
 * replies get lost meanwhile.
 *
 * MOUNT_SIM_FIRST (default 1) is the first of the seeds. */
#define FUSE_USE_VERSION 312 /* as fusefs/meson.build says */

#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include <check.h>

#include "common/acl.h"
#include "tests/lib/fs_calls.h"
#include "tests/lib/mount_sim_request.h"
#include "tests/run_suite.h"
#include "tests/sim/mount/calls_sim.h"
#include "tests/sim/mount/shards_sim.h"
#include "tests/sim/mount/shares_sim.h"
#include "tests/sim/mount/thread_sim.h"

#include "client/file/file_impl.h"
#include "client/fs/fs_impl.h"
#include "client/quota/quotas.h"

#define OK(call) ck_assert_int_eq(call, 0)

constexpr int SEEDS = 6;
constexpr unsigned PROGRAMS = 3;
constexpr unsigned FILES = 5;
constexpr unsigned STEPS = 150;
constexpr unsigned BYTES_MAX = 40000;
constexpr unsigned XATTRS = 3;
constexpr unsigned ACL_SIZE = 44;

static char folder[64];
static struct mount_sim *mounts[2];
static struct fs_caller callers[2];
static size_t offset_max; /* and of a length */
static bool is_over;

static size_t choose(size_t n)
{
    return (size_t)thread_sim_random(n);
}

static void begin(uint64_t seed, uint32_t n_shards)
{
    (void)snprintf(folder, sizeof folder, "%s/gabion-inodes-XXXXXX",
                   access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
    ck_assert_ptr_nonnull(mkdtemp(folder));
    thread_sim_begin(seed, seed % 4 == 0 ? 0 : 1u << seed % 10);
    shards_sim_open(folder, n_shards);
    is_over = false;
    for (size_t i = 0; i < 2; i++) {
        mounts[i] = mount_sim_new(true, n_shards);
        callers[i] = (struct fs_caller){
            .client = mount_sim_begin(mounts[i]).context->client
        };
    }
    OK(mount_sim_mkdir(mounts[0], "d"));
}

static void end(void)
{
    OK(mount_sim_free(mounts[0]));
    OK(mount_sim_free(mounts[1]));
    shards_sim_close();
    thread_sim_end();
    OK(rmdir(folder));
}

static uint64_t find(size_t mount, const char *path)
{
    uint64_t ino = 0;

    OK(mount_sim_find(mounts[mount], path, &ino));
    return ino;
}

static struct fs_file *open_file(size_t mount, const char *path, int flags)
{
    struct fs_file *file = nullptr;

    OK(fs_open(&callers[mount], find(mount, path), flags, &file));
    return file;
}

static void set_attr(size_t mount, const char *path, struct fs_setattr set)
{
    struct fs_attr attr;

    OK(fs_setattr(&callers[mount], find(mount, path), &set, &attr));
}

/* --------------------------------------------------------------- the model */

struct model {
    char path[32];
    uint8_t data[BYTES_MAX]; /* zeros from `size` on */
    size_t size;
    mode_t mode;
    uid_t uid;
    time_t mtime;           /* negative; 0: that of the last write */
    uint8_t xattrs[XATTRS]; /* values; 0: it does not exist */
    bool has_acl;
    uint8_t acl[ACL_SIZE];
};

struct program {
    pthread_t thread;
    unsigned id;
    size_t mount;
    struct model files[FILES];
};

static const char *const xattr_names[XATTRS] = { "user.a", "user.b", "user.c" };

/* Owner, a named user, group, mask and others, with the permissions `mode`. */
static void make_acl(uint8_t acl[ACL_SIZE], mode_t mode)
{
    static const uint8_t tags[] = { 0x01, 0x02, 0x04, 0x10, 0x20 };

    memset(acl, 0, ACL_SIZE);
    acl[0] = 2;
    for (size_t i = 0; i < sizeof tags; i++) {
        acl[4 + i * 8] = tags[i];
        acl[6 + i * 8] = 5;
        memset(&acl[8 + i * 8], tags[i] == 0x02 ? 1 : 0xff, 4);
    }
    acl_chmod(acl, ACL_SIZE, mode);
}

static void check_xattrs(size_t mount, uint64_t ino, const struct model *file)
{
    const struct fs_caller *caller = &callers[mount];
    size_t names_size = file->has_acl ? sizeof ACL_XATTR_ACCESS : 0;
    uint8_t value[ACL_SIZE];
    size_t length;

    for (size_t i = 0; i < XATTRS; i++) {
        int rc = fs_getxattr(caller, ino, xattr_names[i], value, 1, &length);

        ck_assert_int_eq(rc, file->xattrs[i] != 0 ? 0 : -ENODATA);
        ck_assert(rc != 0 || value[0] == file->xattrs[i]);
        names_size += rc == 0 ? strlen(xattr_names[i]) + 1 : 0;
    }
    ck_assert_int_eq(
        fs_getxattr(caller, ino, ACL_XATTR_ACCESS, value, ACL_SIZE, &length),
        file->has_acl ? 0 : -ENODATA);
    ck_assert(!file->has_acl || memcmp(value, file->acl, ACL_SIZE) == 0);
    OK(fs_listxattr(caller, ino, nullptr, 0, &length));
    ck_assert_uint_eq(length, names_size);
}

static void check(size_t mount, const struct model *file)
{
    uint8_t data[BYTES_MAX + 1];
    size_t size = sizeof data;
    struct stat stat;

    OK(mount_sim_read(mounts[mount], file->path, data, &size, &stat));
    ck_assert_uint_eq(size, file->size);
    ck_assert(memcmp(data, file->data, size) == 0);
    ck_assert_uint_eq((size_t)stat.st_size, file->size);
    ck_assert_uint_eq(stat.st_mode, S_IFREG | file->mode);
    ck_assert_uint_eq(stat.st_uid, file->uid);
    ck_assert(file->mtime != 0 ? stat.st_mtime == file->mtime
                               : stat.st_mtime >= 0);
    check_xattrs(mount, find(mount, file->path), file);
}

/* ------------------------------------------------------------- the changes */

static size_t choose_offset(void)
{
    return choose(choose(2) == 0 ? 3000 : offset_max);
}

static void resize(struct model *file, size_t size)
{
    memset(file->data + size, 0, BYTES_MAX - size);
    file->size = size;
    file->mtime = 0;
}

static void do_write(size_t mount, struct model *file)
{
    static const int modes[] = { 0, O_TRUNC, O_APPEND };
    int flags = modes[choose(file->size < offset_max ? 3 : 2)];
    struct fs_file *handle = open_file(mount, file->path, O_WRONLY | flags);
    size_t offset = flags == O_APPEND ? file->size : choose_offset();
    size_t length = 1 + choose_offset();

    if (flags == O_TRUNC) {
        resize(file, 0);
    }
    memset(file->data + offset, 1 + (int)choose(255), length);
    resize(file, MAX(file->size, offset + length));
    OK(flags == O_APPEND
           ? fs_append(&callers[mount], handle, file->data + offset, length)
           : fs_write(&callers[mount], handle, offset, file->data + offset,
                      length));
    OK(choose(8) == 0 ? fs_fsync(handle) : 0);
    OK(fs_close(handle, nullptr, nullptr));
}

static void do_truncate(size_t mount, struct model *file)
{
    resize(file, choose_offset());
    set_attr(mount, file->path,
             (struct fs_setattr){ .valid = FS_SET_SIZE, .size = file->size });
}

static void do_allocate(size_t mount, struct model *file)
{
    static const int modes[] = { 0, FALLOC_FL_ZERO_RANGE,
                                 FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE };
    struct fs_file *handle = open_file(mount, file->path, O_WRONLY);
    int mode = modes[choose(3)];
    size_t offset = choose_offset();
    size_t length = 1 + choose_offset();

    OK(fs_fallocate(&callers[mount], handle, mode, offset, length));
    OK(fs_close(handle, nullptr, nullptr));
    memset(file->data + offset, 0, mode != 0 ? length : 0);
    resize(file, (mode & FALLOC_FL_KEEP_SIZE) != 0
                     ? file->size
                     : MAX(file->size, offset + length));
}

static void do_chmod(size_t mount, struct model *file)
{
    file->mode = (mode_t)choose(01000);
    acl_chmod(file->acl, ACL_SIZE, file->mode);
    OK(mount_sim_chmod(mounts[mount], file->path, file->mode));
}

static void do_chown(size_t mount, struct model *file)
{
    file->uid = (uid_t)choose(100);
    set_attr(mount, file->path,
             (struct fs_setattr){ .valid = FS_SET_UID, .uid = file->uid });
}

static void do_touch(size_t mount, struct model *file)
{
    file->mtime = -1 - (time_t)choose(100);
    set_attr(mount, file->path,
             (struct fs_setattr){ .valid = FS_SET_MTIME | FS_SET_ATIME,
                                  .mtime.tv_sec = file->mtime });
}

static void do_xattr(size_t mount, struct model *file)
{
    size_t i = choose(XATTRS);
    uint8_t value = (uint8_t)choose(4);
    uint64_t ino = find(mount, file->path);

    if (value != 0) {
        OK(fs_setxattr(&callers[mount], ino, xattr_names[i], &value, 1, 0));
    } else {
        ck_assert_int_eq(fs_removexattr(&callers[mount], ino, xattr_names[i]),
                         file->xattrs[i] != 0 ? 0 : -ENODATA);
    }
    file->xattrs[i] = value;
}

static void do_acl(size_t mount, struct model *file)
{
    uint64_t ino = find(mount, file->path);

    file->has_acl = choose(3) != 0;
    if (!file->has_acl) {
        OK(fs_removexattr(&callers[mount], ino, ACL_XATTR_ACCESS));
        return;
    }
    file->mode = (mode_t)choose(01000);
    make_acl(file->acl, file->mode);
    OK(fs_setxattr(&callers[mount], ino, ACL_XATTR_ACCESS, file->acl, ACL_SIZE,
                   0));
}

/* Each program's own directory has a default ACL. */
static void create(size_t mount, struct model *file)
{
    OK(mount_sim_write(mounts[mount], file->path, true, false, nullptr, 0));
    resize(file, 0);
    memset(file->xattrs, 0, XATTRS);
    file->uid = 0;
    file->has_acl = file->path[0] == 'p';
    file->mode = file->has_acl ? 0640 : 0644;
    make_acl(file->acl, file->mode);
}

static void do_recreate(size_t mount, struct model *file)
{
    OK(mount_sim_remove(mounts[mount], file->path, false));
    create(mount, file);
}

static void prepare(struct program *program)
{
    uint8_t acl[ACL_SIZE];
    char own[8];

    (void)snprintf(own, sizeof own, "p%u", program->id);
    make_acl(acl, 0770);
    OK(mount_sim_mkdir(mounts[program->mount], own));
    OK(fs_setxattr(&callers[program->mount], find(program->mount, own),
                   ACL_XATTR_DEFAULT, acl, ACL_SIZE, 0));
    for (unsigned i = 0; i < FILES; i++) {
        struct model *file = &program->files[i];

        (void)snprintf(file->path, sizeof file->path, "%s/%u.%u",
                       i % 2 == 0 ? own : "d", program->id, i);
        create(program->mount, file);
    }
}

static void *run_program(void *argument)
{
    static void (*const changes[])(size_t, struct model *) = {
        do_write, do_write, do_write, do_truncate, do_allocate, do_chmod,
        do_chown, do_touch, do_xattr, do_acl,      do_recreate,
    };
    struct program *program = argument;
    struct model *file = program->files;

    prepare(program);
    for (unsigned i = 0; i < STEPS; i++) {
        file = choose(3) == 0 ? &program->files[choose(FILES)] : file;
        changes[choose(sizeof changes / sizeof *changes)](program->mount, file);
        if (choose(3) == 0) {
            check(choose(12) == 0 ? 1 - program->mount : program->mount, file);
        }
        if (choose(40) == 0) {
            program->mount = 1 - program->mount;
        }
        if (choose(8) == 0) {
            thread_sim_sleep_ms((int64_t)choose(choose(4) == 0 ? 12000 : 900));
        }
    }
    return nullptr;
}

/* `argument` is the number of shards whose leaders die. */
static void *keep(void *argument)
{
    const uint32_t *n_shards = argument;

    while (!is_over) {
        thread_sim_sleep_ms(500);
        shards_sim_keep();
        if (*n_shards > 0 && choose(12) == 0) {
            shards_sim_kill((uint32_t)choose(*n_shards), (int64_t)choose(2000));
        }
    }
    return nullptr;
}

START_TEST(programs_see_their_changes_on_all_mounts)
{
    static struct program programs[PROGRAMS];
    // NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread runs yet
    const char *first = getenv("MOUNT_SIM_FIRST");
    uint64_t seed =
        (first != nullptr ? strtoull(first, nullptr, 10) : 1) + (uint64_t)_i;
    uint32_t n_shards = 1 + (uint32_t)(seed % 2 * 2);
    size_t n = 1 + seed % PROGRAMS;
    pthread_t keeper;

    begin(seed, n_shards);
    /* Only the first simulated shard can store objects. */
    offset_max = (n_shards == 1 ? BYTES_MAX : FILE_INLINE_MAX) / 2;
    shards_sim_lose((unsigned)(seed % 5 * 4));
    OK(pthread_create(&keeper, nullptr, keep, &n_shards));
    for (unsigned i = 0; i < n; i++) {
        programs[i] = (struct program){ .id = i, .mount = i % 2 };
        OK(pthread_create(&programs[i].thread, nullptr, run_program,
                          &programs[i]));
    }
    for (size_t i = 0; i < n; i++) {
        OK(pthread_join(programs[i].thread, nullptr));
    }
    for (size_t i = 0; i < n * FILES * 2; i++) {
        check(i % 2, &programs[i / 2 / FILES].files[i / 2 % FILES]);
    }
    is_over = true;
    OK(pthread_join(keeper, nullptr));
    end();
}
END_TEST

/* ------------------------------------------------------------ single cases */

/* The root is never leased, so the file needs a lease of its own. */
static void make_file(const char *path, const char *text)
{
    OK(mount_sim_write(mounts[0], path, true, true, (const uint8_t *)text,
                       strlen(text)));
}

/* The file stays without execute bits, with which a writer queries the shard.
 */
static void lease(size_t mount, const char *path)
{
    for (mode_t mode = 0600; mode <= 0606; mode += 2) {
        OK(mount_sim_chmod(mounts[mount], path, mode));
    }
    ck_assert(inode_info_of(callers[mount].client->inodes, find(mount, path))
                  .has_file_lease);
}

static void expect_text(size_t mount, const char *path, const char *text)
{
    char data[32] = "";
    size_t size = sizeof data - 1;
    struct stat stat;

    OK(mount_sim_read(mounts[mount], path, (uint8_t *)data, &size, &stat));
    ck_assert_str_eq(data, text);
}

static void *close_file(void *handle)
{
    OK(fs_close(handle, nullptr, nullptr));
    return nullptr;
}

START_TEST(mounts_that_write_each_others_leased_files_do_not_deadlock)
{
    static const char *const paths[] = { "f", "g" };
    struct fs_file *handles[2];
    pthread_t threads[2];

    begin(1, 1);
    for (size_t i = 0; i < 2; i++) {
        make_file(paths[i], "old");
        handles[i] = open_file(i, paths[i], O_WRONLY);
        OK(fs_write(&callers[i], handles[i], 0, "new", 3));
    }
    /* As after an election, the leader knows of no writers. */
    lease_queue_lead(shares_sim_queue(0), true);
    lease(0, "g");
    lease(1, "f");
    for (size_t i = 0; i < 2; i++) {
        OK(pthread_create(&threads[i], nullptr, close_file, handles[i]));
    }
    for (size_t i = 0; i < 2; i++) {
        OK(pthread_join(threads[i], nullptr));
    }
    expect_text(0, "g", "new");
    expect_text(1, "f", "new");
    end();
}
END_TEST

/* Each mount changes one file often, before or after the other writes to it. */
START_TEST(crossed_writers_neither_wait_nor_overtake)
{
    static const char *const paths[] = { "f", "g" };
    struct fs_file *handles[2];
    pthread_t threads[2];
    int64_t since_ns;

    begin(1, 1);
    for (size_t i = 0; i < 2; i++) {
        make_file(paths[i], "old");
    }
    thread_sim_sleep_ms(5000);
    for (size_t i = 0; i < 2; i++) {
        handles[i] = open_file(i, paths[i], O_WRONLY);
        OK(fs_write(&callers[i], handles[i], 0, "old", 3));
    }
    thread_sim_sleep_ms(5000);
    for (size_t i = 0; i < 2 && _i == 0; i++) {
        lease(1 - i, paths[i]);
        set_attr(1 - i, paths[i], (struct fs_setattr){ .valid = FS_SET_SIZE });
    }
    since_ns = thread_sim_now_ns();
    for (size_t i = 0; i < 2; i++) {
        OK(fs_write(&callers[i], handles[i], 0, "new", 3));
    }
    for (size_t i = 0; i < 8 && _i == 1; i++) {
        OK(mount_sim_chmod(mounts[1 - i % 2], paths[i % 2], 0600));
    }
    for (size_t i = 0; i < 2; i++) {
        OK(pthread_create(&threads[i], nullptr, close_file, handles[i]));
    }
    for (size_t i = 0; i < 2; i++) {
        OK(pthread_join(threads[i], nullptr));
    }
    ck_assert_int_lt(thread_sim_now_ns() - since_ns, INT64_C(1500000000));
    expect_text(0, "g", "new");
    expect_text(1, "f", "new");
    end();
}
END_TEST

START_TEST(a_write_through_an_old_handle_follows_a_deferred_truncation)
{
    struct fs_file *handle;

    begin(1, 1);
    make_file("f", "old text");
    handle = open_file(1, "f", O_WRONLY);
    lease(0, "f");
    set_attr(0, "f", (struct fs_setattr){ .valid = FS_SET_SIZE });
    OK(fs_write(&callers[1], handle, 0, "new", 3));
    OK(fs_close(handle, nullptr, nullptr));
    expect_text(0, "f", "new");
    end();
}
END_TEST

START_TEST(a_truncation_of_a_lost_session_spares_newer_data)
{
    uint32_t n_troubled = 0;
    struct fs_file *handle;
    pthread_t keeper;

    begin(1, 1);
    OK(pthread_create(&keeper, nullptr, keep, &n_troubled));
    make_file("f", "old text");
    lease(0, "f");
    handle = open_file(0, "f", O_WRONLY | O_TRUNC);
    calls_sim_set_fault(callers[0].client->meta, CALLS_SIM_PARTITION);
    OK(mount_sim_write(mounts[1], "f", false, true, (const uint8_t *)"new", 3));
    calls_sim_set_fault(nullptr, CALLS_SIM_NONE);
    thread_sim_sleep_ms(5000);
    ck_assert_int_eq(fs_fsync(handle), -EIO);
    (void)!fs_close(handle, nullptr, nullptr);
    expect_text(0, "f", "new");
    expect_text(1, "f", "new");
    is_over = true;
    OK(pthread_join(keeper, nullptr));
    end();
}
END_TEST

/* The replayed op restores the mtime by which the shard would detect the other
 * mount's write: a new one (0), the one that the file has (1), or the one that
 * the pending commit sets too (2). */
START_TEST(a_replayed_mtime_does_not_hide_newer_data)
{
    const struct fs_setattr touch = { .valid = FS_SET_MTIME,
                                      .mtime.tv_sec = 1 };
    uint32_t n_troubled = 0;
    struct fs_file *handle;
    pthread_t keeper;

    begin(1, 1);
    OK(pthread_create(&keeper, nullptr, keep, &n_troubled));
    make_file("f", "old text");
    thread_sim_sleep_ms(5000); /* the leases of that write end */
    if (_i == 1) {
        set_attr(1, "f", touch);
    }
    handle = _i == 1 ? open_file(1, "f", O_WRONLY) : nullptr;
    lease(1, "f");
    calls_sim_set_fault(callers[1].client->meta, CALLS_SIM_PARTITION);
    set_attr(1, "f", touch);
    handle = handle != nullptr ? handle : open_file(1, "f", O_WRONLY);
    thread_sim_sleep_ms(1200); /* the commit will wait for the op's reply */
    set_attr(1, "f", (struct fs_setattr){ .valid = FS_SET_SIZE });
    if (_i == 2) {
        set_attr(1, "f", touch);
    }
    OK(mount_sim_write(mounts[0], "f", false, true, (const uint8_t *)"new", 3));
    calls_sim_set_fault(nullptr, CALLS_SIM_NONE);
    thread_sim_sleep_ms(5000);
    expect_text(0, "f", "new");
    ck_assert_int_eq(fs_fsync(handle), -EIO);
    (void)!fs_close(handle, nullptr, nullptr);
    is_over = true;
    OK(pthread_join(keeper, nullptr));
    end();
}
END_TEST

/* A log is rotated by copying and truncating it. The truncation must be ordered
 * after the creation of the copy: see file_order.c. */
START_TEST(a_truncation_does_not_overtake_a_copy)
{
    struct fs_file *log;

    begin(1, 1);
    make_file("d/log", "old");
    log = open_file(0, "d/log", O_WRONLY);
    OK(fs_append(&callers[0], log, "er", 2));
    OK(mount_sim_write(mounts[0], "d/copy", true, false,
                       (const uint8_t *)"older", 5));
    set_attr(0, "d/log", (struct fs_setattr){ .valid = FS_SET_SIZE });
    ck_assert_uint_ge(log->file->order.since,
                      session_last_deferred(callers[0].client->session));
    OK(fs_close(log, nullptr, nullptr));
    expect_text(1, "d/log", "");
    expect_text(1, "d/copy", "older");
    end();
}
END_TEST

START_TEST(an_idle_lease_is_released)
{
    int64_t began_ns;

    begin(1, 1);
    make_file("f", "text");
    lease(0, "f");
    thread_sim_sleep_ms(5000);
    calls_sim_set_fault(callers[0].client->meta, CALLS_SIM_PARTITION);
    began_ns = thread_sim_now_ns();
    expect_text(1, "f", "text");
    ck_assert_int_lt(thread_sim_now_ns() - began_ns, INT64_C(4000000000));
    calls_sim_set_fault(nullptr, CALLS_SIM_NONE);
    end();
}
END_TEST

START_TEST(data_of_a_removed_leased_file_reaches_its_other_readers)
{
    struct fs_file *reader;
    char data[8] = "";
    size_t length;

    begin(1, 1);
    make_file("d/f", "old");
    reader = open_file(1, "d/f", O_RDONLY);
    thread_sim_sleep_ms(11000); /* until "d" may be leased again */
    lease(0, "d/f");
    make_file("d/g", "");
    make_file("d/h", "");
    OK(mount_sim_write(mounts[0], "d/f", false, false, (const uint8_t *)"new",
                       3));
    OK(mount_sim_remove(mounts[0], "d/f", false));
    OK(fs_read(reader, 0, data, sizeof data - 1, &length));
    ck_assert_str_eq(data, "new");
    OK(fs_close(reader, nullptr, nullptr));
    end();
}
END_TEST

/* ------------------------------------------------------------------- quotas */

static bool has_full_quota; /* at the target of every rename */

typeof(quotas_find_gained) __wrap_quotas_find_gained;
typeof(quotas_total) __wrap_quotas_total;

int __wrap_quotas_find_gained(struct quotas *,
                              uint64_t from,
                              uint64_t to,
                              struct quota_charge *charge)
{
    charge->set.n = has_full_quota && from != to;
    return 0;
}

int __wrap_quotas_total(struct quotas *, uint64_t, struct quota_amount *)
{
    return -EDQUOT;
}

/* The rename guard relies on the parent in which the kernel has a directory. */
START_TEST(charging_a_rename_moves_no_entry_of_the_kernel)
{
    struct quota_arrival arrival = { 0 };
    struct client *client;
    struct fs_entry moved;
    struct fs_entry parent;

    begin(1, 1);
    client = callers[0].client;
    OK(mount_sim_mkdir(mounts[0], "e"));
    OK(fs_lookup(client, client->root, "d", &parent));
    OK(fs_lookup(client, client->root, "e", &moved));
    OK(fs_rename(&callers[1], client->root, "e", parent.ino, "e", 0));
    has_full_quota = true;
    ck_assert_int_eq(
        fs_charge_rename(client, parent.ino, "e", client->root, &arrival),
        -EDQUOT);
    has_full_quota = false;
    ck_assert_uint_eq(inode_info_of(client->inodes, moved.ino).found_in,
                      client->root);
    fs_forget(client, moved.ino, 1);
    fs_forget(client, parent.ino, 1);
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mount_inodes");
    TCase *seeds = tcase_create("seeds");
    TCase *cases = tcase_create("cases");

    /* No session_marker: all simulations have the same cluster and sessions. */
    /* NOLINTBEGIN(concurrency-mt-unsafe): there is one thread. */
    (void)setenv("XDG_STATE_HOME", "/dev/null", 1);
    (void)setenv("XDG_RUNTIME_DIR", "/dev/null", 1);
    /* NOLINTEND(concurrency-mt-unsafe) */
    tcase_add_loop_test(seeds, programs_see_their_changes_on_all_mounts, 0,
                        SEEDS);
    tcase_set_timeout(seeds, 240);
    suite_add_tcase(suite, seeds);
    tcase_add_test(cases,
                   mounts_that_write_each_others_leased_files_do_not_deadlock);
    tcase_add_loop_test(cases, crossed_writers_neither_wait_nor_overtake, 0, 2);
    tcase_add_test(cases,
                   a_write_through_an_old_handle_follows_a_deferred_truncation);
    tcase_add_test(cases, a_truncation_of_a_lost_session_spares_newer_data);
    tcase_add_loop_test(cases, a_replayed_mtime_does_not_hide_newer_data, 0, 3);
    tcase_add_test(cases, a_truncation_does_not_overtake_a_copy);
    tcase_add_test(cases, an_idle_lease_is_released);
    tcase_add_test(cases, charging_a_rename_moves_no_entry_of_the_kernel);
    tcase_add_test(cases,
                   data_of_a_removed_leased_file_reaches_its_other_readers);
    tcase_set_timeout(cases, 240);
    suite_add_tcase(suite, cases);
    return run_suite(suite);
}
