/* The locks of owned files, and the listings of owned directories. */
#define FUSE_USE_VERSION 312 /* as fusefs/meson.build says */

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include <check.h>

#include "proto/wire.h"
#include "tests/lib/fs_calls.h"
#include "tests/run_suite.h"
#include "tests/sim/mount/pair_sim.h"

#define OK(call)      ck_assert_int_eq(call, 0)
#define CALLER(mount) (&(struct fs_caller){ .client = pair_client(mount) })

constexpr unsigned LISTING_MAX = 1024;

static struct fs_file *open_as(struct mount_sim *mount, const char *path)
{
    struct fs_file *file;
    uint64_t ino;

    OK(mount_sim_find(mount, path, &ino));
    OK(fs_open(CALLER(mount), ino, O_RDWR, &file));
    return file;
}

static void store_result(void *context, int rc)
{
    *(int *)context = rc;
}

static int set_lock(struct fs_file *file, uint64_t owner, int type)
{
    int rc = 1;

    fs_setlk(&(struct fs_caller){ .client = file->client, .context = &rc },
             file, &(struct fs_lock){ .type = type, .owner = owner }, false,
             store_result);
    return rc;
}

static bool is_locked(struct fs_file *file)
{
    struct fs_lock found;

    OK(fs_getlk(file, &(struct fs_lock){ .type = F_RDLCK, .owner = 9 },
                &found));
    return found.type != F_UNLCK;
}

/* Take the lock again while the writer can reach no shard. */
static void lock_locally(struct fs_file *file)
{
    pair_set_paused(true);
    OK(set_lock(file, 1, F_UNLCK));
    ck_assert(!is_locked(file));
    OK(set_lock(file, 1, F_WRLCK));
    ck_assert(is_locked(file));
    ck_assert_int_eq(set_lock(file, 2, F_RDLCK), -EBUSY);
    pair_set_paused(false);
}

/* The writer locks "/d/f", which it owns through the directory, or through a
 * file lease. In that case the other mount already has it open. */
static struct fs_file *begin(bool has_file_lease, struct fs_file **ret_theirs)
{
    struct fs_file *file;

    pair_begin(4, 2);
    mount_sim_forget_oldest(writer);
    OK(pair_put(writer, "far/first", 'n', 0));
    OK(pair_put(writer, "f", 'n', 0));
    *ret_theirs = has_file_lease ? open_as(other, "/d/f") : nullptr;
    file = open_as(writer, "f");
    for (int i = 0; i < 3; i++) {
        (void)leases_acquire_inode(file->client->leases,
                                   inode_number(file->inode));
    }
    ck_assert(inode_info(file->inode).has_file_lease == has_file_lease);
    lock_locally(file);
    return file;
}

static void end(struct fs_file *ours, struct fs_file *theirs)
{
    OK(fs_close(ours, nullptr, nullptr));
    OK(set_lock(theirs, 1, F_WRLCK));
    OK(fs_close(theirs, nullptr, nullptr));
    pair_end();
}

static const struct {
    int (*expose)(struct mount_sim *mount, const char *from, const char *to);
    const char *path;
} ways[] = {
    { nullptr, "/d/f" },
    { mount_sim_rename, "/moved" },
    { mount_sim_link, "/linked" },
    { mount_sim_rename, "/d/far/moved" },
    { mount_sim_link, "/d/far/linked" },
};

START_TEST(a_covered_lock_holds_however_the_file_is_reached)
{
    struct fs_file *theirs;
    struct fs_file *ours = begin(_i % 2 == 1, &theirs);

    if (ways[_i / 2].expose != nullptr) {
        OK(ways[_i / 2].expose(writer, "f", ways[_i / 2].path));
    }
    theirs = theirs != nullptr ? theirs : open_as(other, ways[_i / 2].path);
    ck_assert(is_locked(theirs));
    ck_assert_int_eq(set_lock(theirs, 1, F_RDLCK), -EBUSY);
    end(ours, theirs);
}
END_TEST

/* These are the steps of a link that the shard makes. Between them, the lease
 * of the new directory ends and the file is locked. */
START_TEST(a_lock_holds_if_it_is_taken_while_the_file_gets_a_name)
{
    Gabion__Link body = GABION__LINK__INIT;
    Gabion__Op op = session_op(&body.base);
    struct session_result result;
    struct client *client;
    struct fs_file *theirs;
    struct fs_file *ours;
    uint64_t ino;

    pair_begin(4, 1);
    mount_sim_forget_oldest(writer);
    client = pair_client(writer);
    body.name = wire_text("f");
    OK(mount_sim_mkdir(writer, "/to"));
    OK(mount_sim_find(writer, "/to", &body.parent));
    OK(pair_put(writer, "f", 'n', 0));
    OK(mount_sim_find(writer, "f", &body.ino));
    ck_assert(leases_has(client->leases, body.parent));
    ck_assert(inode_info_of(client->inodes, body.ino).is_owned);

    OK(leases_expose(client->leases, body.ino, body.parent));
    ck_assert_int_eq(mount_sim_find(other, "/to/f", &ino), -ENOENT);
    ours = open_as(writer, "f");
    OK(set_lock(ours, 1, F_WRLCK));
    OK(session_submit(client->session, body.parent, &op, &result));
    session_result_clear(&result);

    theirs = open_as(other, "/to/f");
    ck_assert_int_eq(set_lock(theirs, 1, F_RDLCK), -EBUSY);
    end(ours, theirs);
}
END_TEST

/* In the second case the shard has the file in a directory that it has left. */
START_TEST(a_handle_leads_to_the_owners_locks_and_writes)
{
    struct fs_file *theirs;
    struct fs_file *ours = begin(false, &theirs);
    uint64_t ino = inode_number(ours->inode);
    struct fs_entry entry;

    OK(mount_sim_mkdir(writer, "new"));
    OK(pair_sync());
    if (_i == 1) {
        OK(mount_sim_rename(writer, "f", "new/f"));
    }
    OK(fs_write(CALLER(writer), ours, 0, "x", 1));
    ck_assert(inode_info(ours->inode).is_owned);
    OK(fs_lookup(pair_client(other), ino, ".", &entry));
    OK(fs_open(CALLER(other), ino, O_RDWR, &theirs));
    fs_forget(pair_client(other), ino, 1);
    ck_assert_int_eq(set_lock(theirs, 1, F_RDLCK), -EBUSY);
    ck_assert_int_eq(entry.attr.stat.st_size, 1);
    end(ours, theirs);
}
END_TEST

START_TEST(locks_stay_local_when_an_idle_lease_is_returned)
{
    struct fs_file *theirs;
    struct fs_file *ours = begin(_i == 1, &theirs);

    pair_wait_s(40);
    ck_assert(!inode_info(ours->inode).is_owned);
    lock_locally(ours);
    theirs = theirs != nullptr ? theirs : open_as(other, "/d/f");
    ck_assert_int_eq(set_lock(theirs, 1, F_RDLCK), -EBUSY);
    end(ours, theirs);
}
END_TEST

START_TEST(an_expired_covered_lock_fences_its_holder)
{
    struct fs_file *theirs;
    struct fs_file *ours = begin(_i == 1, &theirs);

    OK(pair_sync());
    pair_set_paused(true);
    pair_wait_s(40);
    theirs = theirs != nullptr ? theirs : open_as(other, "/d/f");
    OK(set_lock(theirs, 1, F_WRLCK));
    pair_set_paused(false);
    ck_assert_int_eq(fs_write(CALLER(writer), ours, 0, "late", 4), -EIO);
    end(ours, theirs);
}
END_TEST

/* The locked file is written too, so the unlock itself sends nothing. */
START_TEST(work_in_other_shards_precedes_the_next_holder)
{
    struct fs_file *theirs;
    struct fs_file *ours = begin(_i == 1, &theirs);

    OK(pair_put(writer, "far/work", 'w', 10));
    struct fs_file *work = open_as(writer, "far/work");

    OK(pair_sync());
    OK(fs_write(CALLER(writer), ours, 0, "x", 1));
    OK(fs_write(CALLER(writer), work, 0, "x", 1));
    OK(set_lock(ours, 1, F_UNLCK));
    ck_assert(file_store_has_buffered(ours->client->files,
                                      inode_number(work->inode)));
    theirs = theirs != nullptr ? theirs : open_as(other, "/d/f");
    OK(set_lock(theirs, 1, F_WRLCK));
    ck_assert(!file_store_has_buffered(ours->client->files,
                                       inode_number(work->inode)));
    OK(fs_close(work, nullptr, nullptr));
    end(ours, theirs);
}
END_TEST

static bool add_line(void *context, const struct fs_dirent *dirent)
{
    size_t length = strlen(context);

    (void)snprintf((char *)context + length, LISTING_MAX - length, "%s@%llu ",
                   dirent->name, (unsigned long long)dirent->offset);
    return true;
}

static void list(struct mount_sim *mount, uint64_t ino, char text[LISTING_MAX])
{
    struct fs_dir *dir;

    text[0] = '\0';
    OK(fs_opendir(pair_client(mount), ino, &dir));
    OK(fs_readdir(dir, 0, false, add_line, text));
    fs_closedir(dir);
}

/* An NFS server continues a listing from an offset, through another handle. */
START_TEST(a_local_listing_has_the_offsets_of_the_shard)
{
    char ours[LISTING_MAX];
    char theirs[LISTING_MAX];
    uint64_t ino;

    pair_begin(4, 1);
    mount_sim_forget_oldest(writer);
    OK(mount_sim_mkdir(writer, "new"));
    OK(mount_sim_find(writer, "new", &ino));
    OK(mount_sim_chdir(writer, "new"));
    OK(pair_put(writer, "replaced", 'n', 0));
    if (_i == 1) { /* the shard makes this change */
        OK(mount_sim_rename(writer, "/d/far", "far"));
        OK(pair_put(writer, "after", 'n', 0));
        list(writer, ino, ours);
    }
    pair_set_paused(true);
    OK(pair_put(writer, "removed", 'n', 0));
    OK(pair_put(writer, "old", 'n', 0));
    OK(mount_sim_remove(writer, "removed", false));
    OK(mount_sim_link(writer, "old", "linked"));
    OK(mount_sim_rename(writer, "old", "renamed"));
    OK(pair_put(writer, "temporary", 'n', 0));
    OK(mount_sim_rename(writer, "temporary", "replaced"));
    OK(pair_put(writer, "removed", 'n', 0));
    list(writer, ino, ours);
    pair_set_paused(false);
    OK(mount_sim_find(other, "/d/new", &ino));
    list(other, ino, theirs);
    ck_assert_str_eq(ours, theirs);
    pair_end();
}
END_TEST

/* A write to a file whose close is still promised, or a copy. */
START_TEST(a_change_under_a_lock_file_survives_a_stall_after_the_unlock)
{
    struct fs_file *files[3];
    uint64_t length = 100;
    char data[100];
    size_t size;

    pair_begin(4, 1);
    OK(pair_put(writer, "lock", 'l', 0));
    OK(pair_put(writer, "source", 's', length));
    OK(pair_put(writer, "target", 't', length));
    OK(_i == 0 ? 0 : pair_sync());
    files[0] = open_as(writer, "lock");
    files[1] = open_as(writer, "source");
    files[2] = open_as(writer, "target");
    OK(fs_read(files[1], 0, data, sizeof data, &size));
    OK(set_lock(files[0], 1, F_WRLCK));
    OK(_i == 0
           ? fs_write(CALLER(writer), files[2], 0, data, size)
           : fs_copy_range(CALLER(writer), files[1], 0, files[2], 0, &length));
    OK(set_lock(files[0], 1, F_UNLCK));
    pair_set_paused(true);
    pair_wait_s(20);
    ck_assert(pair_has("target", 's', sizeof data));
    pair_set_paused(false);
    for (size_t i = 0; i < 3; i++) {
        OK(fs_close(files[i], nullptr, nullptr));
    }
    pair_end();
}
END_TEST

/* Process 1 locks. The last write is by a thread that has exited, or another
 * process repeats the write of process 1. */
START_TEST(an_unlock_commits_a_file_whose_writer_is_uncertain)
{
    struct fs_caller caller;
    struct fs_file *files[3];
    char data[100];
    size_t size;
    int rc = 1;

    pair_begin(4, 1);
    OK(pair_put(writer, "lock", 'l', 0));
    OK(pair_put(writer, "source", 's', sizeof data));
    OK(pair_put(writer, "target", 't', sizeof data));
    OK(pair_sync());
    files[0] = open_as(writer, "lock");
    files[1] = open_as(writer, "source");
    files[2] = open_as(writer, "target");
    OK(fs_read(files[1], 0, data, sizeof data, &size));
    caller = (struct fs_caller){ .client = pair_client(writer),
                                 .pid = 1,
                                 .context = &rc };
    fs_setlk(&caller, files[0],
             &(struct fs_lock){ .type = F_WRLCK, .owner = 1 }, false,
             store_result);
    OK(rc);
    OK(_i == 0 ? 0 : fs_write(&caller, files[2], 0, data, size));
    caller.pid = _i == 0 ? INT32_MAX : getpid();
    OK(fs_write(&caller, files[2], 0, data, size));
    OK(set_lock(files[0], 1, F_UNLCK));
    pair_set_paused(true);
    pair_wait_s(20);
    ck_assert(pair_has("target", 's', sizeof data));
    pair_set_paused(false);
    for (size_t i = 0; i < 3; i++) {
        OK(fs_close(files[i], nullptr, nullptr));
    }
    pair_end();
}
END_TEST

/* The mode of a new file would otherwise wait for its first commit. */
START_TEST(an_unlock_commits_a_buffered_mode)
{
    const struct fs_setattr set = { .valid = FS_SET_MODE, .mode = 0600 };
    struct fs_created created;
    struct fs_file *lock;
    struct fs_attr attr;
    uint64_t directory;

    pair_begin(4, 1);
    OK(pair_put(writer, "lock", 'l', 0));
    OK(pair_sync());
    lock = open_as(writer, "lock");
    OK(mount_sim_find(writer, "/d", &directory));
    OK(fs_create(CALLER(writer), directory, "new", 0644, O_WRONLY, &created));
    OK(set_lock(lock, 1, F_WRLCK));
    OK(fs_setattr(CALLER(writer), created.entry.ino, &set, &attr));
    OK(set_lock(lock, 1, F_UNLCK));
    pair_set_paused(true);
    pair_wait_s(20);
    OK(mount_sim_stat(other, "/d/new", &attr.stat));
    ck_assert_uint_eq(attr.stat.st_mode, S_IFREG | 0600);
    pair_set_paused(false);
    OK(fs_close(created.file, nullptr, nullptr));
    OK(fs_close(lock, nullptr, nullptr));
    fs_forget(pair_client(writer), created.entry.ino, 1);
    pair_end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mount_locks");
    TCase *tcase = tcase_create("locks");

    tcase_add_loop_test(tcase, a_covered_lock_holds_however_the_file_is_reached,
                        0, 2 * sizeof ways / sizeof *ways);
    tcase_add_test(tcase,
                   a_lock_holds_if_it_is_taken_while_the_file_gets_a_name);
    tcase_add_loop_test(tcase, a_handle_leads_to_the_owners_locks_and_writes, 0,
                        2);
    tcase_add_loop_test(tcase, locks_stay_local_when_an_idle_lease_is_returned,
                        0, 2);
    tcase_add_loop_test(tcase, an_expired_covered_lock_fences_its_holder, 0, 2);
    tcase_add_loop_test(tcase, work_in_other_shards_precedes_the_next_holder, 0,
                        2);
    tcase_add_loop_test(tcase, a_local_listing_has_the_offsets_of_the_shard, 0,
                        2);
    tcase_add_loop_test(
        tcase, a_change_under_a_lock_file_survives_a_stall_after_the_unlock, 0,
        2);
    tcase_add_loop_test(
        tcase, an_unlock_commits_a_file_whose_writer_is_uncertain, 0, 2);
    tcase_add_test(tcase, an_unlock_commits_a_buffered_mode);
    tcase_set_timeout(tcase, 120);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
