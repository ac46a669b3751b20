/* The system calls for the data of files, through the page cache. */
#include <errno.h>
#include <inttypes.h>
#include <linux/fs.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "tests/sim/cluster/mount/program.h"

constexpr size_t REQUEST_BYTES = (size_t)REQUEST_PAGES * PAGE_BYTES;

/* What remains of a read or a write. */
struct transfer {
    const struct program *program; /* borrowed */
    struct open_file *file;        /* borrowed */
    uint8_t *data;                 /* borrowed */
    uint64_t offset;
    uint64_t end;
};

static bool bypasses_cache(const struct open_file *file)
{
    return (file->opened.open_flags & FOPEN_DIRECT_IO) != 0;
}

static bool is_direct(const struct open_file *file)
{
    return bypasses_cache(file) || (file->flags & O_DIRECT) != 0;
}

/* `refused` is the access mode that does not allow the call. */
static int get_file(struct program *program,
                    int fd,
                    int refused,
                    struct open_file **ret_file)
{
    int rc = syscall_file(program, fd, ret_file);

    if (rc < 0) {
        return rc;
    }
    if (((*ret_file)->flags & O_ACCMODE) == refused ||
        ((*ret_file)->flags & O_PATH) != 0) {
        return -EBADF;
    }
    return S_ISDIR((*ret_file)->knode->attr.mode) ? -EISDIR : 0;
}

static void advance(struct transfer *io, size_t size)
{
    io->data += size;
    io->offset += size;
}

/* ------------------------------------------------------------------ reading */

/* A short reply ends the transfer there. */
static int send_read(struct transfer *io, uint64_t offset, struct iovec room)
{
    const struct fuse_read_in in = {
        .fh = io->file->opened.fh,
        .offset = offset,
        .size = (uint32_t)room.iov_len,
        .lock_owner = is_direct(io->file) ? io->program->pid : 0,
        .flags = (uint32_t)io->file->flags,
    };
    struct request request = { .in = { PART(in) }, .out = room };
    int n = syscall_request(io->program, io->file->knode, FUSE_READ, &request);

    io->file->knode->stale |= STALE_OTHER;
    if (n >= 0 && (size_t)n < room.iov_len) {
        io->end = MAX(io->offset, MIN(io->end, offset + n));
    }
    return n;
}

static int read_direct(struct transfer *io)
{
    int n = send_read(io, io->offset,
                      part(io->data, MIN(io->end - io->offset, REQUEST_BYTES)));

    advance(io, MAX(n, 0));
    return n;
}

static void copy_out(struct transfer *io, const struct page *page)
{
    size_t skipped = io->offset % PAGE_BYTES;
    size_t size = MIN(PAGE_BYTES - skipped, io->end - io->offset);

    memcpy(io->data, page->data + skipped, size);
    advance(io, size);
}

/* Fetch up to `n_max` missing pages, and read from them. */
static int read_pages(struct transfer *io, size_t n_max)
{
    struct knode *knode = io->file->knode;
    uint64_t first = io->offset / PAGE_BYTES;
    uint64_t version = knode->attr_version;
    struct page *pages[REQUEST_PAGES];
    uint8_t *data;
    uint64_t end;
    size_t n = 0;
    int rc;

    do {
        pages[n] = page_lock(knode, first + n);
        n++;
    } while (n < n_max && (first + n) * PAGE_BYTES < knode->attr.size &&
             page_find(knode, first + n) == nullptr);
    data = sim_alloc(n * PAGE_BYTES);
    rc = send_read(io, first * PAGE_BYTES, part(data, n * PAGE_BYTES));
    end = first * PAGE_BYTES + MAX(rc, 0);
    if (rc >= 0 && (size_t)rc < n * PAGE_BYTES && end < knode->attr.size &&
        version == knode->attr_version && !knode->is_resizing) {
        knode->attr.size = end;
        knode_invalidate(knode, 0);
    }
    for (size_t i = 0; i < n; i++) {
        if (rc > 0 && i * PAGE_BYTES < (size_t)rc) {
            memcpy(pages[i]->data, data + i * PAGE_BYTES, PAGE_BYTES);
            pages[i]->is_valid =
                end >= MIN((first + i + 1) * PAGE_BYTES, knode->attr.size);
            copy_out(io, pages[i]);
        }
        page_unlock(knode, pages[i]);
    }
    free(data);
    return rc;
}

/* After a failed read-ahead, Linux requests each of its pages that it needs. At
 * one that has been dropped since, it reads ahead again (filemap_get_pages). */
static int read_ahead(struct transfer *io, size_t n)
{
    struct knode *knode = io->file->knode;
    struct failed_pages failed = { .start = io->offset };
    int rc = read_pages(io, n);

    if (rc >= 0) {
        return 0;
    }
    failed.end = (io->offset / PAGE_BYTES + n) * PAGE_BYTES;
    LIST_INSERT_HEAD(&knode->failed, &failed, link);
    do {
        rc = read_pages(io, 1);
    } while (rc > 0 &&
             io->offset < MIN(MIN(io->end, failed.end), knode->attr.size) &&
             page_find(knode, io->offset / PAGE_BYTES) == nullptr);
    LIST_REMOVE(&failed, link);
    return rc;
}

static int read_cached(struct transfer *io)
{
    struct knode *knode = io->file->knode;
    const struct page *page = page_find(knode, io->offset / PAGE_BYTES);
    size_t n = MAX(howmany(io->end - io->offset, PAGE_BYTES),
                   knode->kernel->readahead_pages);

    if (page == nullptr) {
        return read_ahead(io, MIN(n, REQUEST_PAGES));
    }
    if (page->is_locked) {
        (void)thread_wait(&knode->kernel->unlocked, NEVER);
    } else {
        copy_out(io, page);
    }
    return 0;
}

static int read_file(struct program *program,
                     int fd,
                     struct iovec room,
                     uint64_t offset)
{
    struct transfer io = { program, nullptr, room.iov_base, offset,
                           offset + room.iov_len };
    int rc = get_file(program, fd, O_WRONLY, &io.file);

    if (rc == 0 && !bypasses_cache(io.file)) {
        rc =
            walk_refresh(program, io.file->knode, STALE_SIZE, io.file, nullptr);
    }
    while (rc >= 0) {
        if (!bypasses_cache(io.file)) {
            io.end = MIN(io.end, io.file->knode->attr.size);
        }
        if (io.offset >= io.end) {
            report_hash_bytes(room.iov_base, io.offset - offset);
            return (int)(io.offset - offset);
        }
        rc = is_direct(io.file) ? read_direct(&io) : read_cached(&io);
    }
    return rc;
}

int sys_pread(struct program *program,
              int fd,
              void *ret_data,
              size_t size,
              uint64_t offset)
{
    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = read_file(program, fd, part(ret_data, size), offset);
    }
    return syscall_end(program, "read @%d %" PRIu64 "+%zu", fd, offset, size);
}

/* ------------------------------------------------------------------ writing */

static int send_write(struct transfer *io, size_t size)
{
    const struct fuse_write_in in = {
        .fh = io->file->opened.fh,
        .offset = io->offset,
        .size = (uint32_t)size,
        .write_flags = io->program->uid != 0 ? FUSE_WRITE_KILL_SUIDGID : 0,
        .lock_owner = is_direct(io->file) ? io->program->pid : 0,
        .flags = (uint32_t)io->file->flags,
    };
    struct fuse_write_out out = { 0 };
    struct request request = { .in = { PART(in), part(io->data, size) },
                               .out = PART(out) };
    int rc =
        syscall_request(io->program, io->file->knode, FUSE_WRITE, &request);

    if (rc >= 0 && out.size != size) {
        sim_fail("invalid FUSE reply", "%u of %zu bytes written", out.size,
                 size);
    }
    advance(io, out.size);
    return rc;
}

static int write_direct(struct transfer *io)
{
    size_t size = MIN(io->end - io->offset, REQUEST_BYTES);
    uint64_t start = io->offset;
    int rc;

    knode_drop_pages(io->file->knode, start, start + size);
    rc = send_write(io, size);
    if (!bypasses_cache(io->file)) {
        knode_drop_pages(io->file->knode, start, start + size);
    }
    return rc;
}

/* A request ends with the first page that is only partly known. Linux keeps
 * only that one locked, so that readers see the others too early. */
static int write_cached(struct transfer *io)
{
    struct knode *knode = io->file->knode;
    struct page *pages[REQUEST_PAGES];
    struct transfer rest = *io;
    size_t n = 0;
    int rc;

    do {
        size_t skipped = rest.offset % PAGE_BYTES;
        size_t size = MIN(PAGE_BYTES - skipped, rest.end - rest.offset);

        pages[n] = page_lock(knode, rest.offset / PAGE_BYTES);
        memcpy(pages[n]->data + skipped, rest.data, size);
        pages[n]->is_valid |= size == PAGE_BYTES;
        advance(&rest, size);
    } while (pages[n++]->is_valid && n < REQUEST_PAGES &&
             rest.offset < rest.end);
    rc = send_write(io, rest.offset - io->offset);
    for (size_t i = 0; i < n; i++) {
        pages[i]->is_valid &= rc >= 0;
        page_unlock(knode, pages[i]);
    }
    return rc;
}

/* As fuse_write_update_attr(). */
static void note_write(struct knode *knode, uint64_t end)
{
    knode->attr.size = MAX(knode->attr.size, end);
    knode->is_resizing = false;
    knode_invalidate(knode, STALE_SIZE);
}

static int sync_file(struct program *program, int fd)
{
    struct fuse_fsync_in in = { 0 };
    struct open_file *file;
    int rc = syscall_file(program, fd, &file);

    if (rc < 0 || (file->flags & O_PATH) != 0) {
        return rc < 0 ? rc : -EBADF;
    }
    in.fh = file->opened.fh;
    syscall_lock(program, file->knode, nullptr);
    return syscall_request(program, file->knode,
                           S_ISDIR(file->knode->attr.mode) ? FUSE_FSYNCDIR
                                                           : FUSE_FSYNC,
                           &(struct request){ .in = { PART(in) } });
}

static int write_file(struct program *program,
                      int fd,
                      struct iovec data,
                      uint64_t offset)
{
    struct transfer io = { .program = program, .data = data.iov_base };
    int rc = get_file(program, fd, O_RDONLY, &io.file);
    struct knode *knode;

    if (rc < 0) {
        return rc;
    }
    knode = io.file->knode;
    syscall_lock(program, knode, nullptr);
    offset = (io.file->flags & O_APPEND) != 0 ? knode->attr.size : offset;
    io.offset = offset;
    io.end = offset + data.iov_len;
    knode->is_resizing = !is_direct(io.file) && io.end > knode->attr.size;
    while (rc >= 0 && io.offset < io.end) {
        rc = is_direct(io.file) ? write_direct(&io) : write_cached(&io);
    }
    note_write(knode, io.offset > offset ? io.offset : 0);
    syscall_unlock(program);
    if (io.offset > offset) {
        rc = (io.file->flags & O_SYNC) != 0 && !bypasses_cache(io.file)
                 ? sync_file(program, fd)
                 : 0;
    }
    return rc < 0 ? rc : (int)(io.offset - offset);
}

int sys_pwrite(struct program *program,
               int fd,
               const void *data,
               size_t size,
               uint64_t offset)
{
    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = write_file(program, fd, part(data, size), offset);
    }
    return syscall_end(program, "write @%d %" PRIu64 "+%zu", fd, offset, size);
}

int sys_fsync(struct program *program, int fd)
{
    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = sync_file(program, fd);
    }
    return syscall_end(program, "fsync @%d", fd);
}

/* Returns the flags for FS_IOC_GETFLAGS. */
static int control_flags(struct program *program,
                         int fd,
                         uint32_t command,
                         uint32_t flags)
{
    bool sets = command == FS_IOC_SETFLAGS;
    struct fuse_ioctl_in in = { .cmd = command,
                                .in_size = sets ? sizeof flags : 0,
                                .out_size = sets ? 0 : sizeof flags };
    struct {
        struct fuse_ioctl_out head;
        uint32_t flags;
    } out = { 0 };
    struct request request = { .in = { PART(in), part(&flags, in.in_size) },
                               .out = PART(out) };
    struct open_file *file;
    int rc = syscall_file(program, fd, &file);

    if (rc < 0) {
        return rc;
    }
    in.fh = file->opened.fh;
    in.flags = S_ISDIR(file->knode->attr.mode) ? FUSE_IOCTL_DIR : 0;
    syscall_lock(program, sets ? file->knode : nullptr, nullptr);
    rc = syscall_request(program, file->knode, FUSE_IOCTL, &request);
    return rc < 0 ? rc : (int)out.flags;
}

int sys_get_flags(struct program *program, int fd)
{
    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = control_flags(program, fd, FS_IOC_GETFLAGS, 0);
    }
    return syscall_end(program, "lsattr @%d", fd);
}

int sys_set_flags(struct program *program, int fd, uint32_t flags)
{
    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = control_flags(program, fd, FS_IOC_SETFLAGS, flags);
    }
    return syscall_end(program, "chattr @%d %#x", fd, flags);
}

/* ------------------------------------------------------------------- ranges */

static int allocate(struct program *program,
                    int fd,
                    struct fuse_fallocate_in in)
{
    uint64_t end = in.offset + in.length;
    uint64_t size = (in.mode & FALLOC_FL_KEEP_SIZE) != 0 ? 0 : end;
    struct open_file *file;
    int rc = in.length > 0 ? get_file(program, fd, O_RDONLY, &file) : -EINVAL;

    if (rc < 0) {
        return rc;
    }
    in.fh = file->opened.fh;
    syscall_lock(program, file->knode, nullptr);
    file->knode->is_resizing = size > 0;
    rc = syscall_request(program, file->knode, FUSE_FALLOCATE,
                         &(struct request){ .in = { PART(in) } });
    file->knode->is_resizing = false;
    if (rc < 0) {
        return rc;
    }
    note_write(file->knode, size);
    if ((in.mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)) != 0) {
        knode_drop_pages(file->knode, in.offset, end);
    }
    return 0;
}

int sys_fallocate(struct program *program,
                  int fd,
                  int mode,
                  uint64_t offset,
                  uint64_t length)
{
    const struct fuse_fallocate_in in = { .offset = offset,
                                          .length = length,
                                          .mode = (uint32_t)mode };

    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = allocate(program, fd, in);
    }
    return syscall_end(program,
                       "fallocate @%d %" PRIu64 "+%" PRIu64 " mode=%#x", fd,
                       offset, length, in.mode);
}

static int64_t seek(struct program *program, int fd, struct fuse_lseek_in in)
{
    struct fuse_lseek_out out = { 0 };
    struct request request = { .in = { PART(in) }, .out = PART(out) };
    struct open_file *file;
    int rc = get_file(program, fd, O_ACCMODE, &file);

    if (rc < 0) {
        return rc;
    }
    in.fh = file->opened.fh;
    syscall_lock(program, file->knode, nullptr);
    rc = syscall_request(program, file->knode, FUSE_LSEEK, &request);
    return rc < 0 ? rc : (int64_t)out.offset;
}

int64_t sys_lseek(struct program *program, int fd, uint64_t offset, int whence)
{
    const struct fuse_lseek_in in = { .offset = offset,
                                      .whence = (uint32_t)whence };

    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = seek(program, fd, in);
    }
    (void)syscall_end(program, "lseek @%d %" PRIu64 " %s", fd, offset,
                      whence == SEEK_DATA ? "DATA" : "HOLE");
    return program->result;
}

static int send_copy(struct program *program,
                     const struct open_file *from,
                     const struct open_file *to,
                     struct fuse_copy_file_range_in in)
{
    struct fuse_write_out out = { 0 };
    struct request request = { .in = { PART(in) }, .out = PART(out) };
    int rc;

    in.fh_in = from->opened.fh;
    in.fh_out = to->opened.fh;
    in.nodeid_out = to->knode->id;
    syscall_lock(program, to->knode, nullptr);
    to->knode->is_resizing = in.off_out + in.len > to->knode->attr.size;
    rc = syscall_request(program, from->knode, FUSE_COPY_FILE_RANGE, &request);
    if (out.size > 0) {
        knode_drop_pages(to->knode, in.off_out, in.off_out + out.size);
        note_write(to->knode, in.off_out + out.size);
    }
    to->knode->is_resizing = false;
    syscall_unlock(program);
    return rc < 0 ? rc : (int)out.size;
}

static int copy(struct program *program,
                int from_fd,
                int to_fd,
                struct fuse_copy_file_range_in in)
{
    struct open_file *from;
    struct open_file *to;
    struct fuse_attr attr;
    int rc = get_file(program, from_fd, O_WRONLY, &from);

    rc = rc < 0 ? rc : get_file(program, to_fd, O_RDONLY, &to);
    if (rc < 0 || (to->flags & O_APPEND) != 0) {
        return rc < 0 ? rc : -EBADF;
    }
    rc = walk_refresh(program, from->knode, STALE_SIZE, nullptr, &attr);
    if (rc < 0 || in.off_in >= attr.size || in.len == 0) {
        return rc;
    }
    in.len = MIN(in.len, attr.size - in.off_in);
    if (from->knode == to->knode && in.off_out + in.len > in.off_in &&
        in.off_out < in.off_in + in.len) {
        return -EINVAL;
    }
    rc = send_copy(program, from, to, in);
    if (rc == -EXDEV || rc == -EOPNOTSUPP) {
        void *data = sim_alloc(in.len);

        rc = read_file(program, from_fd, part(data, in.len), in.off_in);
        rc = rc <= 0 ? rc
                     : write_file(program, to_fd, part(data, rc), in.off_out);
        free(data);
    }
    return rc;
}

int sys_copy_range(struct program *program,
                   int from_fd,
                   uint64_t from_offset,
                   int to_fd,
                   uint64_t to_offset,
                   size_t length)
{
    const struct fuse_copy_file_range_in in = { .off_in = from_offset,
                                                .off_out = to_offset,
                                                .len = length };

    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = copy(program, from_fd, to_fd, in);
    }
    return syscall_end(program,
                       "copy_range @%d %" PRIu64 "+%zu to @%d %" PRIu64,
                       from_fd, from_offset, length, to_fd, to_offset);
}
