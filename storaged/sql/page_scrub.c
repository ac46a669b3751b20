#include "storaged/sql/page_scrub.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#include "storaged/sql/page_file.h"
#include "storaged/sql/page_vfs.h"
#include "storaged/sql/page_watch.h"
#include "storaged/state/bad_sector.h"

/* Get the database with its io_lock held. */
static int acquire(const char *path, struct page_file **ret_file)
{
    char full[PATH_MAX];
    int rc = page_vfs_full_path(path, full);

    if (rc != 0) {
        return rc;
    }
    *ret_file = page_file_find_and_lock(full);
    return *ret_file != nullptr ? 0 : -ENOENT;
}

/* Check a frame of `wal` in the log `fd`, which is -1 if the log is missing. */
static int check_frame(struct page_file *file,
                       const struct page_wal *wal,
                       int fd,
                       uint32_t number)
{
    uint8_t page[PAGE_BYTES];
    off_t offset = page_frame_offset(number) + WAL_FRAME_HEADER_SIZE;
    ssize_t n =
        fd >= 0 ? bad_sector_pread(fd, page, sizeof page, (uint64_t)offset) : 0;

    if (n == -EIO) {
        return -EIO;
    }
    if ((n == PAGE_BYTES && page_file_accepts_frame(file, number, page)) ||
        page_file_get_wal(file).salt != wal->salt /* the log has restarted */) {
        return 0;
    }
    return page_file_damage(file, "frame %" PRIu32 " of its write-ahead log %s",
                            number, page_file_describe_fault(n));
}

/* Check the frames `first` to `last`. SQLite holds no POSIX lock on the log, so
 * it can be opened and closed here. */
static int check_frames(struct page_file *file,
                        const struct page_wal *wal,
                        uint32_t first,
                        uint32_t last)
{
    int fd = open(file->wal_path, O_RDONLY | O_CLOEXEC);
    int rc = fd >= 0 || errno == ENOENT ? 0 : -errno;

    if (fd >= 0 && first < last) {
        (void)posix_fadvise(fd, page_frame_offset(first),
                            (off_t)(last - first) * WAL_FRAME_SIZE,
                            POSIX_FADV_DONTNEED);
    }
    for (uint32_t i = first; i <= last && rc == 0; i++) {
        rc = check_frame(file, wal, fd, i);
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    return rc;
}

/* The number of pages that the main file has or should have. */
static int count_pages(struct page_file *file, uint32_t *ret_n)
{
    uint8_t first[PAGE_BYTES];
    struct stat status;
    int rc = page_file_read_locked(file, 1, first);

    if (rc != 0 || fstat(file->fd, &status) != 0) {
        return rc != 0 ? rc : -EIO;
    }
    *ret_n = (uint32_t)((status.st_size + PAGE_BYTES - 1) / PAGE_BYTES);
    if (*ret_n < page_count(first)) {
        *ret_n = page_count(first);
    }
    return 0;
}

static int step_pages(struct page_file *file, struct page_scrub *scrub)
{
    uint8_t page[PAGE_BYTES];
    uint32_t n = 0;
    int rc = count_pages(file, &n);

    (void)posix_fadvise(file->fd, page_offset(scrub->n_pages + 1),
                        (off_t)PAGE_SCRUB_STEP * PAGE_BYTES,
                        POSIX_FADV_DONTNEED);
    for (uint32_t i = 0; i < PAGE_SCRUB_STEP && scrub->n_pages < n && rc == 0;
         i++) {
        rc = page_file_read_locked(file, ++scrub->n_pages, page);
    }
    scrub->is_done = rc == 0 && scrub->n_pages >= n;
    return rc;
}

static int step(struct page_file *file, struct page_scrub *scrub)
{
    struct page_wal wal = page_file_get_wal(file);
    uint32_t first = scrub->n_frames + 1;
    int rc = 0;

    if (!atomic_load(&file->has_trailers)) {
        scrub->is_done = true;
        return 0;
    }
    if (scrub->n_pages == 0 && first <= wal.n_committed) {
        scrub->n_frames = wal.n_committed - first < PAGE_SCRUB_STEP
                              ? wal.n_committed
                              : scrub->n_frames + PAGE_SCRUB_STEP;
        rc = check_frames(file, &wal, first, scrub->n_frames);
    }
    if (rc == 0 && (scrub->n_pages > 0 || scrub->n_frames >= wal.n_committed)) {
        rc = step_pages(file, scrub);
    }
    return rc;
}

static int check_known_damage(struct page_file *file)
{
    return atomic_load(&file->is_damaged)
               ? page_file_damage(file, "it was found damaged earlier")
               : 0;
}

int page_scrub_step(const char *path, struct page_scrub *scrub)
{
    struct page_file *file;
    int rc = acquire(path, &file);

    if (rc != 0) {
        return rc;
    }
    rc = check_known_damage(file);
    if (rc == 0) {
        rc = step(file, scrub);
    }
    (void)pthread_mutex_unlock(&file->io_lock);
    return rc;
}

int page_scrub_run(const char *path, unsigned n_steps)
{
    struct page_scrub scrub = { 0 };
    int rc = 0;

    for (unsigned i = 0; i < n_steps && rc == 0 && !scrub.is_done; i++) {
        rc = page_scrub_step(path, &scrub);
    }
    return rc;
}

int page_scrub_closed(const char *path)
{
    char full[PATH_MAX];
    struct page_file *file;
    int rc = page_vfs_full_path(path, full);

    if (rc == 0) {
        rc = page_file_open(full, true, &file);
    }
    if (rc == 0) {
        rc = page_scrub_run(full, UINT_MAX);
        page_file_close(file);
    }
    return rc;
}

/* Whether the path still leads to the file that is open. */
static int probe_name(struct page_file *file)
{
    struct stat named;
    struct stat opened;

    if (stat(file->path, &named) != 0) {
        return errno == ENOENT ? page_file_damage(file, "it has been deleted")
                               : -errno;
    }
    if (fstat(file->fd, &opened) != 0) {
        return -EIO;
    }
    return named.st_ino == opened.st_ino
               ? 0
               : page_file_damage(file, "another file has replaced it");
}

/* The end of a file shows a truncation, the latest write an older copy. */
static int probe_content(struct page_file *file)
{
    uint32_t latest = file->last_page != 0 ? file->last_page : file->seal.page;
    struct page_wal wal = page_file_get_wal(file);
    uint8_t page[PAGE_BYTES];
    uint32_t n = 0;
    int rc = count_pages(file, &n);

    if (rc == 0 && n > 0) {
        rc = page_file_read_locked(file, n, page);
    }
    if (rc == 0 && latest != 0) {
        rc = page_file_read_locked(file, latest, page);
    }
    if (rc == 0 && wal.n_committed > 0) {
        rc = check_frames(file, &wal, wal.n_committed, wal.n_committed);
    }
    return rc;
}

int page_scrub_probe(const char *path)
{
    struct page_file *file;
    int rc = acquire(path, &file);

    if (rc != 0) {
        return rc;
    }
    rc = check_known_damage(file);
    if (rc == 0) {
        rc = probe_name(file);
    }
    if (rc == 0 && atomic_load(&file->has_trailers)) {
        rc = probe_content(file);
    }
    if (rc == 0) {
        rc = page_file_refresh_seal(file);
    }
    (void)pthread_mutex_unlock(&file->io_lock);
    return rc;
}

int page_scrub_probe_all(const char *directory)
{
    char path[PATH_MAX] = "";
    int rc = 0;

    while (page_watch_next(directory, path)) {
        int found = page_scrub_probe(path);

        if (found != 0 && found != -ENOENT && found != -EBADMSG) {
            rc = found;
        }
    }
    return rc;
}

int page_scrub_mark_damaged(const char *path, const char *why)
{
    struct page_file *file;
    int rc = acquire(path, &file);

    if (rc != 0) {
        return rc;
    }
    rc = page_file_damage(file, "%s", why);
    (void)pthread_mutex_unlock(&file->io_lock);
    return rc;
}
