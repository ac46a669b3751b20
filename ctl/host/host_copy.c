/* A pass makes one tree equal to another, and skips the files whose copy is
 * known to be current. The proof is a *stamp*: the copy's mtime is the ctime of
 * its original. Three rules keep a stamp true:
 *
 * 1. The original is synced before it is read, so no power cut reverts it.
 * 2. The copy is synced before it is stamped.
 * 3. An original gets no stamp if its ctime has changed meanwhile, or is so
 *    recent that a further change could leave it as it is. */
#include "ctl/host/host_copy.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "cli/node_files.h"
#include "common/clock.h"
#include "common/copied_disk.h"
#include "common/fd_io.h"
#include "common/local_dir.h"
#include "common/memory/arena.h"

#define UNFINISHED "copying"

/* Entries at the top that a pass neither copies nor removes. */
#define SKIPPED \
    "@(lock|lost+found|meta-outdated-*|" UNFINISHED "|" COPIED_DISK_MARKER ")"

constexpr size_t CHUNK_SIZE = (size_t)1 << 20;
constexpr size_t SECTOR_SIZE = 4096;

/* Each can take the disk seconds, so beyond this a rebuild is faster. */
constexpr unsigned BAD_SECTORS_MAX = 256;

constexpr int RECENT_S = 2;
constexpr unsigned LIVE_PASSES_MAX = 4;
constexpr uint64_t LITTLE_BYTES = UINT64_C(64) << 20;
constexpr unsigned DEPTH_MAX = 16;

struct pass {
    bool is_final;
    char *buffer; /* owned: CHUNK_SIZE bytes */
    uint64_t n_bytes;
    unsigned n_bad_sectors;
    struct errmsg *msg; /* borrowed */
};

/* An entry of the original, and its copy. */
struct entry {
    const char *from, *to; /* borrowed */
    unsigned depth;        /* 0: the data directory */
    struct stat original;
};

static int fail_to(const char *path, int rc, struct errmsg *msg)
{
    if (rc != 0) {
        errmsg_set(msg, "%s: %s", path, err_text(rc));
    }
    return rc;
}

/* A running node deletes files. */
static int fail_from(const struct pass *pass, const struct entry *entry, int rc)
{
    if (rc == -ENOENT && !pass->is_final && entry->depth > 0) {
        return 0;
    }
    return fail_to(entry->from, rc, pass->msg) != 0 ? -EREMOTEIO : 0;
}

/* NOLINTNEXTLINE(misc-no-recursion): a copy has at most DEPTH_MAX levels */
int host_copy_remove(const char *path, struct errmsg *msg)
{
    struct arena arena = { 0 };
    struct stat status;
    int rc = 0;

    if (lstat(path, &status) != 0) {
        return fail_to(path, errno == ENOENT ? 0 : -errno, msg);
    }
    if (!S_ISDIR(status.st_mode)) {
        return fail_to(path, unlink(path) == 0 ? 0 : -errno, msg);
    }
    LOCAL_NAMES(names, path, "*", alphasort);

    for (size_t i = 0; i < names.n && rc == 0; i++) {
        rc = host_copy_remove(
            arena_printf(&arena, "%s/%s", path, names.entries[i]->d_name), msg);
    }
    arena_close(&arena);
    return rc != 0 ? rc : fail_to(path, rmdir(path) == 0 ? 0 : -errno, msg);
}

/* -------------------------------------------------------------------- files */

/* A block has a checksum, and is rebuilt if it is copied as zeros. Zeros in the
 * log of a database could pass for its end. */
static bool holds_blocks(const struct entry *entry)
{
    return fnmatch("*/blocks/*.seg", entry->from, 0) == 0;
}

/* Read a chunk sector by sector, with zeros for the bad ones. Returns as
 * fd_pread_all() does. */
static ssize_t salvage(struct pass *pass, int from, size_t size, off_t offset)
{
    for (size_t done = 0; done < size; done += SECTOR_SIZE) {
        size_t part = MIN(size - done, SECTOR_SIZE);
        ssize_t n = fd_pread_all(from, pass->buffer + done, part,
                                 (uint64_t)offset + done);

        if (n == -EIO && ++pass->n_bad_sectors <= BAD_SECTORS_MAX) {
            memset(pass->buffer + done, 0, part);
        } else if (n != (ssize_t)part) {
            return n < 0 ? n : (ssize_t)done + n;
        }
    }
    return (ssize_t)size;
}

/* Holes stay holes. */
static int copy_content(struct pass *pass,
                        const struct entry *entry,
                        int from,
                        int to)
{
    off_t offset = 0;
    off_t end = 0;
    int rc = 0;

    while (rc == 0 && offset < entry->original.st_size) {
        ssize_t n;

        if (offset >= end && ((offset = lseek(from, offset, SEEK_DATA)) < 0 ||
                              (end = lseek(from, offset, SEEK_HOLE)) < 0)) {
            return errno == ENXIO ? 0 : fail_from(pass, entry, -errno);
        }
        size_t size = MIN((size_t)(end - offset), CHUNK_SIZE);

        n = fd_pread_all(from, pass->buffer, size, (uint64_t)offset);
        if (n == -EIO && holds_blocks(entry)) {
            n = salvage(pass, from, size, offset);
        }
        if (n <= 0) {
            return fail_from(pass, entry, (int)n);
        }
        rc = fd_pwrite_all(to, pass->buffer, (size_t)n, (uint64_t)offset);
        pass->n_bytes += (uint64_t)n;
        offset += n;
    }
    return fail_to(entry->to, rc, pass->msg);
}

static bool is_same_time(struct timespec a, struct timespec b)
{
    return a.tv_sec == b.tv_sec && a.tv_nsec == b.tv_nsec;
}

/* `now_s` is from before the original was read. A missing stamp only costs
 * time. The small files get none, because some of them are changed through
 * mappings, which need not update the ctime. */
static void stamp(const struct entry *entry, int from, int to, int64_t now_s)
{
    const struct timespec times[2] = { entry->original.st_ctim,
                                       entry->original.st_ctim };
    struct stat after;

    if (fnmatch("*.@(seg|db)", entry->from, FNM_EXTMATCH) == 0 &&
        llabs(now_s - times[0].tv_sec) > RECENT_S && fstat(from, &after) == 0 &&
        is_same_time(after.st_ctim, times[0])) {
        (void)futimens(to, times);
    }
}

static int give_owner(const struct entry *entry, int to)
{
    const struct stat *original = &entry->original;

    return (geteuid() != 0 ||
            fchown(to, original->st_uid, original->st_gid) == 0) &&
                   fchmod(to, original->st_mode & ACCESSPERMS) == 0
               ? 0
               : -errno;
}

static int write_file(struct pass *pass, const struct entry *entry, int from)
{
    int64_t now_s = clock_real_ns() / 1000000000;
    int to = open(entry->to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    int rc;

    if (to < 0) {
        return fail_to(entry->to, -errno, pass->msg);
    }
    rc = fdatasync(from) == 0 ? copy_content(pass, entry, from, to)
                              : fail_from(pass, entry, -errno);
    if (rc == 0) {
        rc = give_owner(entry, to);
        if (rc == 0 &&
            (ftruncate(to, entry->original.st_size) != 0 || fsync(to) != 0)) {
            rc = -errno;
        }
        rc = fail_to(entry->to, rc, pass->msg);
    }
    if (rc == 0) {
        stamp(entry, from, to, now_s);
    }
    (void)posix_fadvise(to, 0, 0, POSIX_FADV_DONTNEED);
    (void)close(to);
    return rc;
}

static int copy_file(struct pass *pass, const struct entry *entry)
{
    struct stat copy;
    int from;
    int rc;

    if (lstat(entry->to, &copy) == 0 && S_ISREG(copy.st_mode) &&
        copy.st_size == entry->original.st_size &&
        is_same_time(copy.st_mtim, entry->original.st_ctim)) {
        return 0;
    }
    rc = host_copy_remove(entry->to, pass->msg);
    if (rc != 0) {
        return rc;
    }
    from = open(entry->from, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (from < 0) {
        return fail_from(pass, entry, -errno);
    }
    rc = write_file(pass, entry, from);
    (void)close(from);
    return rc;
}

/* Metadata on a disk of its own stays there. */
static int copy_link(const struct pass *pass, const struct entry *entry)
{
    char target[PATH_MAX] = "";
    int rc;

    if (readlink(entry->from, target, sizeof target - 1) < 0) {
        return fail_from(pass, entry, -errno);
    }
    rc = host_copy_remove(entry->to, pass->msg);
    return rc != 0 ? rc
                   : fail_to(entry->to,
                             symlink(target, entry->to) == 0 ? 0 : -errno,
                             pass->msg);
}

/* -------------------------------------------------------------- directories */

/* No node starts on a copy without the superblock. */
static bool is_skipped(const struct pass *pass,
                       const struct entry *dir,
                       const char *name)
{
    return dir->depth == 0 &&
           (fnmatch(SKIPPED, name, FNM_EXTMATCH) == 0 ||
            (!pass->is_final && strcmp(name, "superblock") == 0));
}

/* Remove what the original no longer has, before anything needs its space. */
static int prune(const struct pass *pass, const struct entry *dir)
{
    struct arena arena = { 0 };
    LOCAL_NAMES(names, dir->to, "*", alphasort);
    int rc = fail_to(dir->to, names.rc, pass->msg);

    for (size_t i = 0; i < names.n && rc == 0; i++) {
        const char *name = names.entries[i]->d_name;
        struct stat status;

        if (!is_skipped(pass, dir, name) &&
            lstat(arena_printf(&arena, "%s/%s", dir->from, name), &status) !=
                0) {
            rc = host_copy_remove(arena_printf(&arena, "%s/%s", dir->to, name),
                                  pass->msg);
        }
    }
    arena_close(&arena);
    return rc;
}

static int make_dir(const struct pass *pass, const struct entry *dir)
{
    struct stat copy;
    int rc;

    if (lstat(dir->to, &copy) == 0 && S_ISDIR(copy.st_mode)) {
        return prune(pass, dir);
    }
    rc = host_copy_remove(dir->to, pass->msg);
    return rc != 0 ? rc
                   : fail_to(dir->to, mkdir(dir->to, 0700) == 0 ? 0 : -errno,
                             pass->msg);
}

static int close_dir(const struct pass *pass, const struct entry *dir)
{
    int fd = open(dir->to, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int rc = fd >= 0 ? give_owner(dir, fd) : -errno;

    if (rc == 0 && fsync(fd) != 0) {
        rc = -errno;
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    return fail_to(dir->to, rc, pass->msg);
}

/* NOLINTNEXTLINE(misc-no-recursion): at most DEPTH_MAX levels */
static int copy_entry(struct pass *pass, struct entry *entry)
{
    struct arena arena = { 0 };
    int rc;

    if ((entry->depth == 0 ? stat : lstat)(entry->from, &entry->original) !=
        0) {
        return fail_from(pass, entry, -errno);
    }
    if (S_ISREG(entry->original.st_mode)) {
        return copy_file(pass, entry);
    }
    if (!S_ISDIR(entry->original.st_mode)) {
        return S_ISLNK(entry->original.st_mode) ? copy_link(pass, entry) : 0;
    }
    LOCAL_NAMES(names, entry->from, "*", alphasort);

    rc = entry->depth < DEPTH_MAX ? names.rc : -ELOOP;
    if (rc != 0) {
        return fail_from(pass, entry, rc);
    }
    rc = make_dir(pass, entry);
    for (size_t i = 0; i < names.n && rc == 0; i++) {
        const char *name = names.entries[i]->d_name;
        struct entry child = {
            .from = arena_printf(&arena, "%s/%s", entry->from, name),
            .to = arena_printf(&arena, "%s/%s", entry->to, name),
            .depth = entry->depth + 1
        };

        rc = is_skipped(pass, entry, name) ? 0 : copy_entry(pass, &child);
    }
    arena_close(&arena);
    return rc == 0 ? close_dir(pass, entry) : rc;
}

/* ------------------------------------------------------------------- passes */

static bool has_file(const char *dir, const char *name)
{
    char path[NODE_FILES_PATH_SIZE];

    return node_files_path(dir, name, path, nullptr) == 0 &&
           access(path, F_OK) == 0;
}

bool host_copy_exists(const char *to)
{
    return has_file(to, UNFINISHED);
}

/* Durably create the directory `dir` and an empty file in it. */
static int mark(const char *dir, const char *name, struct errmsg *msg)
{
    char path[NODE_FILES_PATH_SIZE];
    int rc = node_files_path(dir, name, path, msg);
    int fd;

    if (rc != 0) {
        return rc;
    }
    (void)mkdir(dir, 0700);
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    if (fd < 0) {
        return fail_to(path, -errno, msg);
    }
    (void)close(fd);
    rc = fd_sync_parent(dir);
    return fail_to(path, rc == 0 ? fd_sync_parent(path) : rc, msg);
}

static int run_pass(struct pass *pass, const char *from, const char *to)
{
    struct entry top = { .from = from, .to = to };
    int rc;

    assert(strcmp(from, to) != 0);
    pass->buffer = malloc(CHUNK_SIZE);
    rc = pass->buffer != nullptr ? mark(to, UNFINISHED, pass->msg)
                                 : fail_to(to, -ENOMEM, pass->msg);
    if (rc == 0) {
        rc = copy_entry(pass, &top);
    }
    free(pass->buffer);
    return rc;
}

bool host_copy_fits(const char *to, uint64_t size)
{
    struct statvfs space;

    return statvfs(to, &space) == 0 &&
           (uint64_t)space.f_bavail * space.f_frsize > size + size / 50;
}

int host_copy_prepare(const char *from, const char *to, struct errmsg *msg)
{
    for (unsigned i = 1;; i++) {
        struct pass pass = { .msg = msg };
        int rc = run_pass(&pass, from, to);

        if (rc != 0 || pass.n_bytes < LITTLE_BYTES || i == LIVE_PASSES_MAX) {
            return rc;
        }
    }
}

int host_copy_finish(const char *from, const char *to, struct errmsg *msg)
{
    struct pass pass = { .is_final = true, .msg = msg };
    char path[NODE_FILES_PATH_SIZE];
    int rc = node_files_path(from, "lock", path, msg);
    int lock = rc == 0 ? open(path, O_RDONLY | O_CLOEXEC) : -1;

    if (lock >= 0 && flock(lock, LOCK_SH | LOCK_NB) != 0) {
        errmsg_set(msg, "the node on %s is still running", from);
        rc = -EBUSY;
    }
    /* An unmounted disk would look like a node that has deleted everything. */
    if (rc == 0 && !has_file(from, "superblock")) {
        errmsg_set(msg, "%s has no superblock", from);
        rc = -EREMOTEIO;
    }
    if (rc == 0) {
        rc = run_pass(&pass, from, to);
    }
    if (lock >= 0) {
        (void)close(lock);
    }
    return rc == 0 ? mark(to, COPIED_DISK_MARKER, msg) : rc;
}

int host_copy_release(const char *to, struct errmsg *msg)
{
    char path[NODE_FILES_PATH_SIZE];
    int rc = node_files_path(to, UNFINISHED, path, msg);

    if (rc == 0) {
        rc = host_copy_remove(path, msg);
    }
    return rc == 0 ? fail_to(to, fd_sync_parent(path), msg) : rc;
}

int host_copy_discard(const char *to, struct errmsg *msg)
{
    struct arena arena = { 0 };
    int rc;

    if (!host_copy_exists(to)) {
        return 0;
    }
    LOCAL_NAMES(names, to, "!(" UNFINISHED "|lost+found)", alphasort);

    rc = fail_to(to, names.rc, msg);
    for (size_t i = 0; i < names.n && rc == 0; i++) {
        rc = host_copy_remove(
            arena_printf(&arena, "%s/%s", to, names.entries[i]->d_name), msg);
    }
    if (rc == 0) {
        rc = fail_to(to,
                     fd_sync_parent(arena_printf(&arena, "%s/" UNFINISHED, to)),
                     msg);
    }
    arena_close(&arena);
    return rc == 0 ? host_copy_release(to, msg) : rc;
}

bool host_copy_is_stopped(const char *from)
{
    char path[NODE_FILES_PATH_SIZE];
    int lock = node_files_path(from, "lock", path, nullptr) == 0
                   ? open(path, O_RDONLY | O_CLOEXEC)
                   : -1;
    bool is_free = lock >= 0 && flock(lock, LOCK_SH | LOCK_NB) == 0;

    if (lock >= 0) {
        (void)close(lock);
    }
    return is_free && has_file(from, "superblock");
}
