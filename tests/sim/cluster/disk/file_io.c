#include "tests/sim/cluster/disk/file_io.h"

#include <errno.h>
#include <sys/param.h>

#include "tests/sim/cluster/disk/damage.h"
#include "tests/sim/cluster/disk/pages.h"
#include "tests/sim/cluster/durable/hooks.h"

constexpr unsigned READ_AHEAD_SIZE = 128u << 10;

static uint64_t page_start(uint64_t offset)
{
    return offset - offset % SECTOR_SIZE;
}

static bool is_direct(const struct description *description)
{
    return (description->flags & O_DIRECT) != 0;
}

/* The size of a transfer. Errors: -EISDIR; -EINVAL a direct one is unaligned */
static ssize_t measure(const struct description *description,
                       const struct iovec *iov,
                       int n_iov,
                       uint64_t offset)
{
    uint64_t bits = offset;
    size_t size = 0;

    if (S_ISDIR(description->vnode->mode)) {
        return -EISDIR;
    }
    for (int i = 0; i < n_iov; i++) {
        size += iov[i].iov_len;
        bits |= iov[i].iov_len | (uintptr_t)iov[i].iov_base;
    }
    return is_direct(description) && bits % SECTOR_SIZE != 0 ? -EINVAL
                                                             : (ssize_t)size;
}

/* ------------------------------------------------------------------ reading */

static bool needs_disk(const struct vnode *file, uint64_t offset)
{
    const struct page *page = pages_at(file, offset);

    return !page->is_cached && !page_is_hole(page);
}

static bool has_bad_sector(const struct vnode *file,
                           uint64_t from,
                           uint64_t end)
{
    for (uint64_t at = page_start(from); file->n_damages > 0 && at < end;
         at += SECTOR_SIZE) {
        if (pages_at(file, at)->is_bad) {
            return true;
        }
    }
    return false;
}

/* Where the first part of the range ends that needs no request. */
static uint64_t cached_end(const struct vnode *file,
                           uint64_t from,
                           uint64_t end)
{
    while (from < end && !needs_disk(file, from)) {
        from = page_start(from) + SECTOR_SIZE;
    }
    return MIN(from, end);
}

/* A bad sector keeps its whole folio out of the page cache. */
static void load(struct vnode *file, uint64_t from, uint64_t end)
{
    uint64_t size = file->volume->disk->folio_pages * SECTOR_SIZE;

    for (uint64_t at = from - from % size; at < MIN(end, file->size);
         at += size) {
        if (!has_bad_sector(file, at, at + size)) {
            pages_set_cached(file, MAX(at, from), MIN(at + size, end), true);
        }
    }
}

void io_read_ahead(struct vnode *file, uint64_t from, uint64_t end)
{
    const unsigned *n_faults = file->volume->disk->n_faults;

    if (!device_is_dead(file->volume) &&
        n_faults[DISK_HUNG] + n_faults[DISK_SLOW] == 0) {
        load(file, from, end);
    }
}

/* Both return how many bytes of the range can be copied. */
static ssize_t fetch_cached(struct vnode *file,
                            uint64_t from,
                            uint64_t end,
                            bool may_wait)
{
    uint64_t missing = cached_end(file, from, end);

    if (missing < end && may_wait) {
        if (device_request(file->volume, REQUEST_READ, end - missing) == 0) {
            bool is_sequential = from == 0 || !needs_disk(file, from - 1);

            load(file, from, end + (is_sequential ? READ_AHEAD_SIZE : 0));
            damage_note_read(file, from, from + 1);
        }
        missing = cached_end(file, from, end);
    }
    if (missing == from) {
        return may_wait ? -EIO : -EAGAIN;
    }
    damage_note_read(file, from, missing);
    return (ssize_t)(missing - from);
}

static ssize_t fetch_direct(struct vnode *file, uint64_t from, uint64_t end)
{
    int rc = device_request(file->volume, REQUEST_READ, end - from);

    if (rc != 0) {
        return rc;
    }
    pages_evict(file, from, end);
    damage_note_read(file, from, end);
    return has_bad_sector(file, from, end) ? -EIO : (ssize_t)(end - from);
}

ssize_t io_read(const struct description *description,
                const struct iovec *iov,
                int n_iov,
                uint64_t offset,
                int flags)
{
    struct vnode *file = description->vnode;
    ssize_t size = measure(description, iov, n_iov, offset);
    uint64_t at = offset;
    uint64_t end;

    if ((description->flags & (O_WRONLY | O_PATH)) != 0) {
        return -EBADF;
    }
    thread_point(POINT_LOCK);
    if (file->volume->disk->is_xfs && device_is_dead(file->volume)) {
        return -EIO;
    }
    if (size <= 0 || offset >= file->size) {
        return MIN(size, 0);
    }
    end = MIN(offset + size, file->size);
    size = is_direct(description)
               ? fetch_direct(file, offset, end)
               : fetch_cached(file, offset, end, (flags & RWF_NOWAIT) == 0);
    if (size < 0) {
        return size;
    }
    end = MIN(offset + size, file->size);
    for (; at < end; iov++) {
        size_t n = MIN(iov->iov_len, end - at);

        pages_read(file, iov->iov_base, n, at);
        at += n;
    }
    return (ssize_t)(at - offset);
}

/* ------------------------------------------------------------------ writing */

int io_check_writable(const struct volume *volume)
{
    if (!device_is_dead(volume)) {
        return 0;
    }
    return volume->disk->is_xfs ? -EIO : -EROFS;
}

/* A change that begins or ends inside a page needs the rest of that page. */
static int load_edge(struct vnode *file, uint64_t offset)
{
    int rc;

    if (offset % SECTOR_SIZE == 0 || !needs_disk(file, offset)) {
        return 0;
    }
    rc = device_request(file->volume, REQUEST_READ, SECTOR_SIZE);
    if (rc != 0 || pages_at(file, offset)->is_bad) {
        return -EIO;
    }
    pages_set_cached(file, offset, offset + 1, true);
    return 0;
}

static int begin_change(struct vnode *file, uint64_t from, uint64_t end)
{
    int rc;

    thread_point(POINT_WRITE);
    rc = load_edge(file, end);
    if (rc == 0) {
        rc = load_edge(file, from);
    }
    if (rc == 0 && end % SECTOR_SIZE != 0 && pages_at(file, end)->is_bad) {
        rc = -EIO; /* since it was loaded */
    }
    return rc == 0 ? io_check_writable(file->volume) : rc;
}

/* Where the first part of the range ends for which there is space. */
static uint64_t fitting_end(const struct vnode *file,
                            uint64_t from,
                            uint64_t end)
{
    uint64_t n_free = disk_available(file->volume->disk) / SECTOR_SIZE;

    while (from < end &&
           (!page_is_hole(pages_at(file, from)) || n_free-- > 0)) {
        from = page_start(from) + SECTOR_SIZE;
    }
    return MIN(from, end);
}

/* The pages are written already, so that a power cut can tear them. */
static int finish_direct(const struct description *description,
                         uint64_t from,
                         uint64_t end)
{
    struct vnode *file = description->vnode;
    uint64_t version = file->version;
    int rc;

    pages_set_cached(file, from, end, false);
    if ((description->flags & O_DSYNC) != 0) {
        thread_point(POINT_SYNC);
    }
    rc = device_request(file->volume, REQUEST_WRITE, end - from);
    if (rc != 0) {
        pages_revert(
            file, from + rng_below(&file->volume->disk->rng, end - from), end);
    } else if ((description->flags & O_DSYNC) != 0) {
        pages_store(file, version, end);
        thread_point(POINT_SYNC);
    }
    return rc;
}

ssize_t io_write(struct description *description,
                 const struct iovec *iov,
                 int n_iov,
                 uint64_t offset)
{
    struct vnode *file = description->vnode;
    ssize_t size = measure(description, iov, n_iov, offset);
    uint64_t end;
    int rc;

    if ((description->flags & O_ACCMODE) == O_RDONLY) {
        return -EBADF;
    }
    if (size <= 0 || S_ISCHR(file->mode)) {
        return size;
    }
    rc = begin_change(file, offset, offset + size);
    if (rc != 0) {
        return rc;
    }
    end = fitting_end(file, offset, offset + size);
    if (end < offset + size) {
        file->volume->disk->refused_ns = now_ns();
    }
    if (end == offset) {
        return -ENOSPC;
    }
    durable_before_write(file, iov->iov_base, iov->iov_len, offset);
    damage_note_write(file, offset, end); /* parts may share a sector */
    for (uint64_t at = offset; at < end; at += iov->iov_len, iov++) {
        pages_write(file, iov->iov_base, MIN(iov->iov_len, end - at), at);
    }
    if (is_direct(description)) {
        rc = finish_direct(description, offset, end);
    } else if ((description->flags & O_DSYNC) != 0) {
        rc = io_sync(description);
    }
    return rc != 0 ? rc : (ssize_t)(end - offset);
}

/* Each description reports an error of writeback once. */
int io_sync(struct description *description)
{
    struct vnode *file = description->vnode;
    uint64_t version;
    uint64_t size;
    int rc;

    thread_point(POINT_SYNC);
    version = file->version;
    size = file->size;
    rc = device_request(file->volume, REQUEST_WRITE, pages_dirty_size(file));
    if (rc == 0) {
        pages_store(file, version, size);
        file->synced = MAX(file->synced, version);
    } else {
        file->volume->disk->n_failed_syncs++;
        pages_write_back(file, rc);
    }
    if (description->n_reported != file->n_errors) {
        description->n_reported = file->n_errors;
        file->n_reported = file->n_errors;
        rc = -EIO;
    }
    thread_point(POINT_SYNC);
    return rc;
}

int io_truncate(struct vnode *file, uint64_t size)
{
    int rc = begin_change(file, size < file->size ? size : 0, 0);

    if (rc == 0) {
        durable_before_truncate(file, size);
        pages_truncate(file, size);
    }
    return rc;
}

int io_punch(struct vnode *file, uint64_t from, uint64_t end)
{
    int rc = begin_change(file, from, end);

    if (rc == 0) {
        durable_before_punch(file, from, end);
        pages_punch(file, from, end);
    }
    return rc;
}
