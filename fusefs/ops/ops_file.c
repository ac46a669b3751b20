/* Requests for open regular files. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "fusefs/ops/caller.h"
#include "fusefs/ops/echo_gate.h"
#include "fusefs/ops/echo_reply.h"
#include "fusefs/ops/history_guard.h"
#include "fusefs/ops/intake.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/overlay.h"

/* A WRITE carries at most 256 pages. A direct one loses up to two of them for
 * each buffer that is not aligned: this allows for 32 buffers. */
constexpr unsigned FULL_WRITE_PAGES = 192;

/* The reply to COPY_FILE_RANGE has 32 bits for the length; whole pages. */
constexpr uint64_t COPY_MAX = 0xfffff000;

/* ------------------------------------------------------------ open, create */

/* Before Linux 6.6, a handle for direct I/O allows no shared mapping. */
static void fill_file_info(fuse_req_t req,
                           struct fs_file *file,
                           struct fuse_file_info *fi)
{
    struct fs_cache_mode mode =
        fs_cache_open(file, ops_context(req)->channel.maps_direct);

    fs_cache_note_thread(file, (uint32_t)fuse_req_ctx(req)->pid);
    fi->keep_cache = mode.is_valid;
    fi->direct_io = mode.bypass;
}

/* The pages of an alias cannot be kept coherent. ESTALE makes the kernel look
 * up the name again, which finds the inode itself. If it comes back with the
 * alias, as for /proc/self/fd, that is opened for direct I/O. */
void ops_open(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi)
{
    const struct fs_caller caller = ops_begin_caller(req);
    uint64_t ino = ops_ino(caller.client, node);
    struct fs_file *file;
    int rc;

    if (fs_is_snapshot(ino)) {
        ops_snapshot_open(req, &caller, ino, fi);
        return;
    }
    fs_cache_note_use(caller.client, (uint32_t)caller.pid, ino);
    rc = alias_is(node) && alias_note_open(node) ? -ESTALE : 0;
    if (rc == 0 && (fi->flags & (O_ACCMODE | O_TRUNC)) != O_RDONLY) {
        rc = history_guard_check_write(caller.client, (uint32_t)caller.pid, ino,
                                       (fi->flags & O_TRUNC) != 0);
    }
    rc = rc != 0 ? rc : fs_open(&caller, ino, fi->flags, &file);
    if ((fi->flags & O_TRUNC) != 0 && (rc != 0 || alias_is(node))) {
        fs_cache_miss_truncation(caller.client, ino);
    }
    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    if ((fi->flags & FS_OPEN_EXEC) != 0) {
        echo_reply_admit_program(ino);
    }
    fill_file_info(req, file, fi);
    if (alias_is(node)) {
        fs_cache_bypass(file);
        fi->direct_io = true;
    }
    if (!ops_reply_open(req, (struct fs_handle){ .ino = ino, .object = file },
                        nullptr, fi)) {
        fs_cache_cancel_open(file);
    }
}

void ops_create(fuse_req_t req,
                fuse_ino_t parent,
                const char *name,
                mode_t mode,
                struct fuse_file_info *fi)
{
    const struct fs_caller caller = ops_begin_caller(req);
    struct fuse_entry_param entry;
    struct fs_created created;
    int rc = ops_is_snapshot(req, parent) ? -EROFS
             : channel_is_tmpfile() &&
                     overlay_must_refuse((uint32_t)caller.pid, mode, fi->flags)
                 ? -EOPNOTSUPP
                 : fs_cache_create(&caller, ops_ino(caller.client, parent),
                                   channel_is_tmpfile() ? nullptr : name, mode,
                                   fi->flags, &created);

    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    if (!channel_is_tmpfile()) {
        echo_gate_note_own(ops_ino(caller.client, parent), name);
    }
    fill_file_info(req, created.file, fi);
    entry = ops_entry(caller.client, &created.entry);
    if (!ops_reply_open(req,
                        (struct fs_handle){ .ino = created.entry.ino,
                                            .object = created.file },
                        &entry, fi)) {
        fs_forget(caller.client, created.entry.ino, 1);
        fs_cache_cancel_open(created.file);
    }
}

/* ------------------------------------------------------------- read, write */

/* Only direct I/O names a lock owner. A handle for direct I/O also has cached
 * pages once it is mapped. Dirty pages are written back to their own offsets,
 * even through a handle with O_APPEND. */
static struct fs_io decode_io(const struct fuse_file_info *fi,
                              size_t size,
                              off_t offset)
{
    return (struct fs_io){
        .offset = (uint64_t)offset,
        .size = size,
        .is_cached = fi->lock_owner == 0,
        .no_atime = (fi->flags & O_NOATIME) != 0,
        .is_sync = (fi->flags & (O_SYNC | O_DSYNC)) != 0,
        .is_writeback = fi->writepage,
        .is_append = (fi->flags & O_APPEND) != 0 && !fi->writepage,
    };
}

static int await_room(fuse_req_t req)
{
    const struct channel *channel = &ops_context(req)->channel;

    return intake_await_room(channel->intake, channel->inflight);
}

void ops_read(fuse_req_t req,
              fuse_ino_t node,
              size_t size,
              off_t offset,
              struct fuse_file_info *fi)
{
    const struct fs_io io = decode_io(fi, size, offset);
    struct read_view view = { .n_iov = 0 };
    int rc = await_room(req);
    char *data = rc == 0 ? malloc(size) : nullptr;

    (void)ops_begin(req);
    rc = rc != 0 ? rc : -ENOMEM;
    if (io.is_cached && !ops_is_snapshot(req, node)) {
        fs_cache_note_thread(ops_handle(fi), (uint32_t)fuse_req_ctx(req)->pid);
    }
    if (data != nullptr) {
        rc = ops_is_snapshot(req, node)
                 ? fs_snapshot_read(handles_get(fi->fh), io.offset, size, data,
                                    &view)
                 : fs_cache_read(ops_handle(fi), &io, data, &view);
    }
    if (rc != 0) {
        ops_reply_error(req, rc);
    } else {
        (void)fuse_reply_iov(ops_end(req), view.iov, (int)view.n_iov);
        read_view_close(&view);
    }
    free(data);
}

/* Whether the kernel may have cut the WRITE from a longer write(2). It ends a
 * WRITE when that is full. It also ends a cached one after a first page that it
 * has filled only in part. */
static bool may_continue(const struct fs_io *io)
{
    size_t page_size = (size_t)sysconf(_SC_PAGESIZE);
    bool is_full = io->size >= FULL_WRITE_PAGES * page_size;

    if (!io->is_cached) {
        return is_full;
    }
    return (io->offset + io->size) % page_size == 0 &&
           (is_full || io->size < page_size);
}

/* An fs_written_cb. */
static void reply_written(void *req, size_t size)
{
    (void)fuse_reply_write(ops_end(req), size);
}

static void ignore_written(void *, size_t)
{
}

/* Write those pages of a mapping that already have some data, after a quota has
 * refused them all. Programs such as SQLite write one byte to allocate a page.
 * Errors: -EDQUOT there are other pages */
static int write_allocated(const struct fs_caller *caller,
                           struct fs_file *file,
                           const struct fs_io *io,
                           const char *data)
{
    struct fs_io page = *io;
    int end_rc = 0;
    int rc = 0;

    page.ignores_quotas = true;
    for (size_t done = 0; rc == 0 && done < io->size; done += page.size) {
        uint64_t next_data = 0;

        page.offset = io->offset + done;
        page.size = MIN(io->size - done, (size_t)getpagesize());
        rc = fs_seek(file, page.offset, SEEK_DATA, &next_data);
        if (rc == 0 && next_data < page.offset + page.size) {
            rc = fs_cache_write(caller, file, &page, data + done,
                                ignore_written);
        } else {
            end_rc = -EDQUOT;
        }
    }
    return rc != 0 && rc != -ENXIO ? rc : end_rc;
}

void ops_write(fuse_req_t req,
               fuse_ino_t,
               const char *data,
               size_t size,
               off_t offset,
               struct fuse_file_info *fi)
{
    int rc = await_room(req);
    const struct fs_caller caller = ops_begin_caller(req);
    struct fs_io io = decode_io(fi, size, offset);

    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    data = intake_write_data(data);
    io.may_continue = may_continue(&io);
    io.probe = io.is_writeback ? nullptr : caller_system_call;
    rc = fs_cache_write(&caller, ops_handle(fi), &io, data, reply_written);
    if (rc == -EDQUOT && io.is_writeback) {
        rc = write_allocated(&caller, ops_handle(fi), &io, data);
        if (rc == 0) {
            reply_written(req, size);
        }
    }
    if (rc != 0) {
        ops_reply_error(req, rc);
    }
    ops_leave();
}

/* ------------------------------------------------------------------ ranges */

void ops_fallocate(fuse_req_t req,
                   fuse_ino_t,
                   int mode,
                   off_t offset,
                   off_t length,
                   struct fuse_file_info *fi)
{
    const struct fs_caller caller = ops_begin_caller(req);

    ops_reply_error(req, fs_fallocate(&caller, ops_handle(fi), mode,
                                      (uint64_t)offset, (uint64_t)length));
}

static void reply_lseek(fuse_req_t req, int rc, uint64_t found)
{
    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    (void)fuse_reply_lseek(ops_end(req), (off_t)found);
}

struct lseek_request {
    fuse_req_t req;
    struct fs_file *file; /* borrowed until the reply */
    uint64_t offset;
    int whence;
};

static void repeat_lseek(const void *argument)
{
    const struct lseek_request *request = argument;
    uint64_t found = 0;
    int rc;

    (void)ops_begin(request->req);
    rc = fs_seek(request->file, request->offset, request->whence, &found);
    reply_lseek(request->req, rc, found);
}

/* Whether the result of fs_seek() reports a hole that may be none. */
static bool is_doubtful(const struct lseek_request *request,
                        int rc,
                        uint64_t found)
{
    if (request->whence == SEEK_HOLE) {
        return rc == 0 && fs_cache_may_be_dirty(request->file, found);
    }
    return (rc == -ENXIO || (rc == 0 && found > request->offset)) &&
           fs_cache_may_be_dirty(request->file, request->offset);
}

/* The kernel does not write back the pages of mappings before this request. */
void ops_lseek(fuse_req_t req,
               fuse_ino_t node,
               off_t offset,
               int whence,
               struct fuse_file_info *fi)
{
    struct client *client = ops_begin(req);
    struct lseek_request request = { req, nullptr, (uint64_t)offset, whence };
    uint64_t found = 0;
    int rc;

    if (ops_is_snapshot(req, node)) {
        rc = fs_snapshot_seek(handles_get(fi->fh), request.offset, whence,
                              &found);
        reply_lseek(req, rc, found);
        return;
    }
    request.file = ops_handle(fi);
    rc = fs_seek(request.file, request.offset, whence, &found);
    if (!is_doubtful(&request, rc, found)) {
        reply_lseek(req, rc, found);
        return;
    }
    if (fs_cache_may_be_filling(request.file, &found)) { /* report no hole */
        reply_lseek(req, 0, whence == SEEK_HOLE ? found : request.offset);
        return;
    }
    ops_leave();
    fs_cache_write_mapped(client, ops_ino(client, node), repeat_lseek, &request,
                          sizeof request);
}

/* The prototype is libfuse's. NOLINTNEXTLINE(readability-function-size) */
void ops_copy_file_range(fuse_req_t req,
                         fuse_ino_t node_in,
                         off_t offset_in,
                         struct fuse_file_info *fi_in,
                         fuse_ino_t,
                         off_t offset_out,
                         struct fuse_file_info *fi_out,
                         size_t length,
                         int flags)
{
    const struct fs_caller caller = ops_begin_caller(req);
    uint64_t copied = length < COPY_MAX ? length : COPY_MAX;
    int rc = -EINVAL;

    if (flags == 0 && ops_is_snapshot(req, node_in)) {
        const struct fs_snapshot_place source = {
            ops_ino(caller.client, node_in), handles_get(fi_in->fh),
            (uint64_t)offset_in
        };

        /* After -EXDEV, the kernel copies the bytes. */
        rc = fs_snapshot_copy_range(&caller, source, ops_handle(fi_out),
                                    (uint64_t)offset_out, &copied);
    } else if (flags == 0) {
        rc = fs_copy_range(&caller, ops_handle(fi_in), (uint64_t)offset_in,
                           ops_handle(fi_out), (uint64_t)offset_out, &copied);
    }
    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    (void)fuse_reply_write(ops_end(req), copied);
}

/* --------------------------------------------------- flush, fsync, release */

void ops_flush(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi)
{
    (void)ops_begin(req);
    ops_reply_error(req, ops_is_snapshot(req, node)
                             ? 0
                             : fs_flush(ops_handle(fi), fi->lock_owner));
}

void ops_fsync(fuse_req_t req, fuse_ino_t node, int, struct fuse_file_info *fi)
{
    (void)ops_begin(req);
    ops_reply_error(
        req, ops_is_snapshot(req, node) ? 0 : fs_cache_fsync(ops_handle(fi)));
}

/* An fs_done_cb. Mapped pages are written between the last close(2) and the
 * RELEASE, when no process is left to get an error. */
static void reply_released(void *req, int)
{
    ops_reply_error(req, 0);
}

void ops_release(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi)
{
    struct client *client = ops_begin(req);
    void *file = handles_remove(client, fi->fh);

    if (ops_is_snapshot(req, node)) {
        fs_snapshot_release(client, ops_ino(client, node));
        fs_snapshot_close(file);
        ops_reply_error(req, 0);
        return;
    }
    (void)fs_close(file, reply_released, req);
}
