/* `control` has a struct control in its first sector, which a power failure
 * leaves old or new, and then a SavedJournal that never changes.
 *
 * The locks belong to open file descriptions (fcntl(2)), so they last as long
 * as any process has a copy of the descriptor, and can be tested. */
#include "client/ledger/journal_dir.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/checksum.h"
#include "common/fd_io.h"
#include "common/local_dir.h"

#define CONTROL_NAME "control"

constexpr uint64_t MAGIC = 0x314e524a4c424147;        /* "GABLJRN1" */
constexpr uint64_t MAGIC_FORMAT = 0xff00000000000000; /* its last character */

constexpr unsigned ABOUT_OFFSET = 512;
constexpr size_t ABOUT_SIZE_MAX = 4 * (size_t)PATH_MAX;

/* The bytes of `control` that are locked. */
enum lock_byte {
    BYTE_OF_USE,
    BYTE_OF_REPLAY
};

struct control {
    uint64_t magic;
    uint64_t settled;
    uint64_t has_gap;
    uint32_t about_checksum;
    uint32_t checksum; /* of all that precedes it */
};

static uint32_t checksum_of(const struct control *control)
{
    return checksum_crc32c(control, offsetof(struct control, checksum));
}

int journal_dir_store(const struct journal_dir *dir, bool is_durable)
{
    struct control control = { .magic = MAGIC,
                               .settled = dir->settled,
                               .has_gap = dir->has_gap,
                               .about_checksum = dir->about_checksum };
    int rc;

    control.checksum = checksum_of(&control);
    rc = fd_pwrite_all(dir->control, &control, sizeof control, 0);
    return rc == 0 && is_durable && fdatasync(dir->control) != 0 ? -errno : rc;
}

static int load_control(struct journal_dir *dir)
{
    struct control control;

    if (fd_pread_all(dir->control, &control, sizeof control, 0) !=
            sizeof control ||
        ((control.magic ^ MAGIC) & ~MAGIC_FORMAT) != 0) {
        return -EBADMSG;
    }
    if (control.magic != MAGIC) {
        return -EPROTO;
    }
    dir->settled = control.settled;
    dir->has_gap = control.has_gap != 0;
    dir->about_checksum = control.about_checksum;
    return control.checksum == checksum_of(&control) ? 0 : -EBADMSG;
}

static int load_about(struct journal_dir *dir, const char *path)
{
    uint8_t *bytes = ARENA_NEW(&dir->arena, uint8_t, ABOUT_SIZE_MAX);
    ssize_t size =
        fd_pread_all(dir->control, bytes, ABOUT_SIZE_MAX, ABOUT_OFFSET);

    if (size > 0 &&
        checksum_crc32c(bytes, (size_t)size) == dir->about_checksum) {
        dir->about =
            arena_unpack(&dir->arena, &gabion__saved_journal__descriptor, bytes,
                         (size_t)size);
    }
    if (dir->about == nullptr) {
        return -EBADMSG;
    }
    dir->about->path = arena_strdup(&dir->arena, path);
    return 0;
}

/* -------------------------------------------------------------------- locks */

static struct flock lock_of(short type, enum lock_byte byte)
{
    return (struct flock){ .l_type = type, .l_start = byte, .l_len = 1 };
}

static int lock(const struct journal_dir *dir, int command, struct flock range)
{
    return TEMP_FAILURE_RETRY(fcntl(dir->control, command, &range)) == 0
               ? 0
               : -EBUSY;
}

int journal_dir_use(const struct journal_dir *dir)
{
    return lock(dir, F_OFD_SETLK, lock_of(F_RDLCK, BYTE_OF_USE));
}

/* The type of another description's lock on BYTE_OF_USE, or F_UNLCK. */
static short lock_in_use(const struct journal_dir *dir)
{
    struct flock range = lock_of(F_WRLCK, BYTE_OF_USE);

    return fcntl(dir->control, F_OFD_GETLK, &range) == 0 ? range.l_type
                                                         : F_RDLCK;
}

int journal_dir_claim(struct journal_dir *dir)
{
    int rc = lock(dir, F_OFD_SETLKW, lock_of(F_WRLCK, BYTE_OF_REPLAY));
    struct stat status;

    rc = rc != 0 ? rc : lock(dir, F_OFD_SETLK, lock_of(F_WRLCK, BYTE_OF_USE));
    if (rc == 0 &&
        (fstat(dir->control, &status) != 0 || status.st_nlink == 0)) {
        rc = -ENOENT;
    }
    return rc != 0 ? rc : load_control(dir);
}

/* --------------------------------------------------------------------- life */

static int open_files(const char *path, int flags, struct journal_dir *dir)
{
    struct stat status;

    dir->fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (dir->fd < 0 || fstat(dir->fd, &status) != 0) {
        return -errno;
    }
    if (status.st_uid != geteuid()) {
        return -EPERM;
    }
    dir->control = openat(dir->fd, CONTROL_NAME,
                          flags | O_RDWR | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (dir->control < 0) {
        return errno == ENOENT ? -EBADMSG : -errno;
    }
    return 0;
}

static int fill(struct journal_dir *dir, const Gabion__SavedJournal *about)
{
    size_t size = gabion__saved_journal__get_packed_size(about);
    uint8_t *bytes = ARENA_NEW(&dir->arena, uint8_t, size);
    int rc = size <= ABOUT_SIZE_MAX ? journal_dir_use(dir) : -ENAMETOOLONG;

    (void)gabion__saved_journal__pack(about, bytes);
    dir->about_checksum = checksum_crc32c(bytes, size);
    rc = rc != 0 ? rc : fd_pwrite_all(dir->control, bytes, size, ABOUT_OFFSET);
    return rc != 0 ? rc : journal_dir_store(dir, false);
}

/* It has a hidden name until it is locked, so it never seems to wait. */
int journal_dir_create(const char *folder,
                       const Gabion__SavedJournal *about,
                       struct journal_dir *ret_dir)
{
    struct journal_dir dir = { .fd = -1, .control = -1 };
    const char *hidden =
        arena_printf(&dir.arena, "%s/.%016" PRIx64, folder, about->id);
    const char *path =
        arena_printf(&dir.arena, "%s/%016" PRIx64, folder, about->id);
    int rc = mkdir(hidden, 0700) == 0 ? 0 : -errno;

    assert(about->id != 0);
    if (rc == 0) {
        rc = open_files(hidden, O_CREAT | O_EXCL, &dir);
        rc = rc != 0 ? rc : fill(&dir, about);
        rc = rc != 0 ? rc : load_about(&dir, path);
        rc = rc != 0 || rename(hidden, path) == 0 ? rc : -errno;
        if (rc != 0) {
            journal_dir_remove(hidden);
        }
    }
    if (rc != 0) {
        journal_dir_close(&dir);
        return rc;
    }
    *ret_dir = dir;
    return 0;
}

int journal_dir_open(const char *path, struct journal_dir *ret_dir)
{
    struct journal_dir dir = { .fd = -1, .control = -1 };
    int rc = open_files(path, 0, &dir);

    rc = rc != 0 ? rc : load_control(&dir);
    rc = rc != 0 ? rc : load_about(&dir, path);
    if (rc != 0) {
        journal_dir_close(&dir);
        return rc;
    }
    *ret_dir = dir;
    return 0;
}

void journal_dir_close(struct journal_dir *dir)
{
    if (dir->control >= 0) {
        (void)close(dir->control);
    }
    if (dir->fd >= 0) {
        (void)close(dir->fd);
    }
    arena_close(&dir->arena);
    *dir = (struct journal_dir){ .fd = -1, .control = -1 };
}

/* ---------------------------------------------------------------- listings */

bool journal_dir_has_segments(const char *path)
{
    LOCAL_NAMES(names, path, JOURNAL_LOG_PREFIX "*", alphasort);

    return names.n > 0 ||
           (names.rc != 0 && names.rc != -ENOENT && names.rc != -ENOTDIR);
}

/* `control` goes first, so that no replay finds a part of the segments. */
void journal_dir_remove(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

    if (fd < 0) {
        return;
    }
    (void)unlinkat(fd, CONTROL_NAME, 0);
    LOCAL_NAMES(names, path, "[!.]*", alphasort);

    for (size_t i = 0; i < names.n; i++) {
        (void)unlinkat(fd, names.entries[i]->d_name, 0);
    }
    (void)close(fd);
    (void)rmdir(path);
}

void journal_dir_visit(const char *folder,
                       journal_visitor *visit,
                       void *context)
{
    LOCAL_NAMES(names, folder, "[!.]*", alphasort);
    struct arena arena = { 0 };

    for (size_t i = 0; i < names.n; i++) {
        const char *path =
            arena_printf(&arena, "%s/%s", folder, names.entries[i]->d_name);
        struct journal_dir dir;
        int rc = journal_dir_open(path, &dir);

        if (rc != 0) {
            visit(context, path, nullptr, rc);
            continue;
        }
        if (lock_in_use(&dir) != F_RDLCK) {
            visit(context, path, &dir, 0);
        }
        journal_dir_close(&dir);
    }
    arena_close(&arena);
}
