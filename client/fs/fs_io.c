/* Reading and writing open files, and operations on ranges of them. */
#include <assert.h>
#include <linux/falloc.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"

#include "client/fs/fs_copy.h"
#include "client/fs/fs_impl.h"
#include "client/fs/fs_reserve.h"
#include "client/inode/inode_pages.h"
#include "client/inode/inode_size.h"
#include "client/quota/quotas.h"

/* -------------------------------------------------------------------- read */

/* read_view.on_close */
static void end_turn(void *inode)
{
    inode_size_end_turn(inode);
}

/* Errors: -EAGAIN, after which `view` is closed */
static int end_early(struct inode *inode,
                     struct short_read *read,
                     struct read_view *view)
{
    int rc;

    read->end = read->offset + view->length;
    read->is_at_end =
        view->length > 0 || fs_attr_last(inode).size >= read->offset;
    rc = inode_size_end_read(inode, read);
    if (rc < 0) {
        read_view_close(view);
    } else if (rc > 0) {
        view->on_close = end_turn;
        view->context = inode;
    }
    return rc < 0 ? rc : 0;
}

/* Every read revalidates the file, because direct reads and page faults do not
 * request the attributes first. Under a lease that needs no RPC. */
static int read_current(const struct fs_file *handle,
                        const struct fs_io *io,
                        void *buffer,
                        struct read_view *view)
{
    struct short_read read = { io->offset, io->size,
                               .came_ms = clock_mono_ms() };
    Gabion__Attr attr;
    int rc =
        fs_stale_if_missing(fs_attr_get(handle->client, handle->inode, &attr));

    if (rc != 0) {
        return rc;
    }
    if (io->is_cached) {
        inode_pages_begin_read(handle->inode);
        inode_pages_fill(handle->inode, attr.data_version);
        read.stamp = inode_size_stamp(handle->inode);
    }
    rc = file_read_view(handle->file, io->offset, io->size, buffer, view);
    if (io->is_cached && rc == 0 && view->length < io->size) {
        rc = end_early(handle->inode, &read, view);
    }
    if (io->is_cached) {
        inode_pages_end_read(handle->inode);
    }
    return rc;
}

int fs_cache_read(struct fs_file *file,
                  const struct fs_io *io,
                  void *buffer,
                  struct read_view *view)
{
    int rc = fs_check_locks(file);

    if (rc == 0) {
        rc = read_current(file, io, buffer, view);
    }
    if (rc == 0 && view->length > 0) {
        atime_writer_follow(
            file->client->atimes, file->inode,
            (struct file_access){ io->offset, view->length, !io->no_atime });
    }
    if (rc == 0 && !io->no_atime) {
        (void)atime_writer_record(file->client->atimes, file->inode);
    }
    return rc == -EAGAIN ? rc : fs_log_failure(file, "read", rc);
}

/* ------------------------------------------------------------------- write */

/* Without the file's lease, each close(2) of a descriptor commits. So the first
 * change of a handle may take that lease, and so may the first after a close,
 * as when the commands of a script share their output. */
static void note_data_change(struct fs_file *handle)
{
    if (!__atomic_exchange_n(&handle->has_changed, true, __ATOMIC_RELAXED)) {
        (void)leases_acquire_inode(handle->client->leases,
                                   inode_number(handle->inode));
    }
}

static bool is_synced(const struct fs_file *handle, const struct fs_io *io)
{
    return io->is_sync || handle->client->config.sync_data;
}

static int drop_privileges(const struct fs_caller *caller,
                           const struct fs_file *handle,
                           const struct fs_io *io)
{
    if (!io->is_writeback) {
        return fs_drop_privileges(caller, handle->inode, !caller->keeps_setid);
    }
    return inode_info(handle->inode).has_xattrs
               ? fs_remove_capability(handle->client, handle->inode)
               : 0;
}

static int append_instead(const struct fs_caller *caller,
                          struct fs_file *handle,
                          struct fs_io io,
                          const void *data)
{
    int rc = drop_privileges(caller, handle, &io);

    io.is_append = true;
    return rc != 0 ? rc : fs_append_data(caller, handle, &io, data);
}

/* The lease comes first, because it brings the mode. Xattrs need a query, which
 * would recall the other writers, so such a file is leased whole. */
static int write_at(const struct fs_caller *caller,
                    struct fs_file *handle,
                    const struct fs_io *io,
                    const void *data)
{
    struct leased_write write = {
        .inode = handle->inode,
        .bytes = { .first = io->offset, .end = io->offset + io->size },
        .pattern =
            inode_info(handle->inode).has_xattrs ? nullptr : &handle->pattern,
    };
    int rc;

    assert(!io->is_append);
    if (!byte_set_is_valid(write.bytes)) {
        return io->size > 0 ? -EFBIG : 0;
    }
    rc = leases_begin_write(handle->client->leases, &write);
    if (rc != 0) {
        return rc;
    }
    if (fs_append_is_requested(caller, handle, io)) {
        leases_end_write(handle->client->leases, &write);
        return append_instead(caller, handle, *io, data);
    }
    rc = file_drop_overtaken(handle->file, false);
    rc = rc != 0 ? rc : fs_check_write_flags(handle, &write, false);
    rc = rc != 0 ? rc : drop_privileges(caller, handle, io);
    if (rc == 0) {
        rc = file_write(handle->file, io->offset, io->size, data, false);
    }
    leases_end_write(handle->client->leases, &write);
    return rc != 0 || is_synced(handle, io)
               ? rc
               : fs_commit_unleased(handle, &write);
}

static int write_data(const struct fs_caller *caller,
                      struct fs_file *handle,
                      const struct fs_io *io,
                      const void *data)
{
    int rc = fs_check_locks(handle);

    if (rc == 0 && !io->is_writeback) {
        note_data_change(handle);
    }
    if (rc == 0 && io->is_append) {
        rc = drop_privileges(caller, handle, io);
    }
    if (rc == 0 && !io->is_writeback) { /* file_write() skips what was done */
        rc = call_step_begin(handle->client->session, STEP_WRITE);
        rc = rc == STEP_WAS_DONE ? 0 : rc;
    }
    if (is_synced(handle, io)) {
        file_expect_synced_write(handle->file);
    }
    if (rc == 0) {
        rc = io->is_append ? fs_append_data(caller, handle, io, data)
                           : write_at(caller, handle, io, data);
    }
    if (rc == 0) {
        file_note_writer(handle->file, io->is_writeback ? 0 : caller->pid);
    }
    if (rc == 0 && is_synced(handle, io)) {
        rc = fs_sync_file(handle);
    }
    return rc;
}

static bool is_mirrored(const struct fs_file *handle)
{
    return meta_client_is_mirrored(handle->client->meta,
                                   inode_number(handle->inode));
}

/* Follows a change that may be pending. If its volume has become read-only
 * meanwhile, the client may already have reported that nothing is. */
static int sync_if_mirrored(struct fs_file *handle, int rc)
{
    return rc == 0 && is_mirrored(handle) ? fs_sync_file(handle) : rc;
}

static int write_charged(const struct fs_caller *caller,
                         struct fs_file *handle,
                         const struct fs_io *io,
                         const void *data)
{
    int rc = fs_change_begin_open(handle, io->is_writeback);

    if (rc != 0) {
        return rc;
    }
    rc = fs_log_failure(handle, "write", write_data(caller, handle, io, data));
    rc = sync_if_mirrored(handle, rc);
    if (rc != 0 && io->is_append) {
        fs_append_release(handle);
    }
    file_end_change(handle->file);
    return rc;
}

int fs_write_io(const struct fs_caller *caller,
                struct fs_file *handle,
                const struct fs_io *io,
                const void *data)
{
    struct quota_charge charge = { 0 };
    int rc =
        io->ignores_quotas
            ? 0
            : fs_charge_write(handle, io->is_append ? UINT64_MAX : io->offset,
                              io->size, UINT64_MAX, &charge);

    if (rc == 0 && is_mirrored(handle) &&
        !(io->is_writeback && handle->client->is_draining)) {
        rc = -EROFS;
    }
    if (rc == 0) {
        rc = write_charged(caller, handle, io, data);
    } else if (io->is_append) {
        fs_append_release(handle);
    }
    if (rc != 0 && io->is_writeback) {
        /* The kernel keeps a page that it has failed to write. */
        inode_pages_mark_stale(handle->inode, 0);
    }
    quota_charge_end(&charge);
    return rc;
}

int fs_write(const struct fs_caller *caller,
             struct fs_file *file,
             uint64_t offset,
             const void *data,
             size_t size)
{
    const struct fs_io io = { .offset = offset,
                              .size = size,
                              .is_sync =
                                  (file->flags & (O_SYNC | O_DSYNC)) != 0 };

    return fs_is_writable(file) ? fs_write_io(caller, file, &io, data) : -EBADF;
}

/* ------------------------------------------------------------------ ranges */

/* Errors: -EOPNOTSUPP */
static int allocate_how(int mode)
{
    switch (mode) {
    case 0:
        return ALLOCATE_EXTEND;
    case FALLOC_FL_KEEP_SIZE:
        return ALLOCATE_KEEP;
    case FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE:
        return ALLOCATE_PUNCH;
    case FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE:
        return ALLOCATE_ZERO;
    case FALLOC_FL_ZERO_RANGE:
        return ALLOCATE_ZERO_EXTEND;
    default:
        return -EOPNOTSUPP;
    }
}

int fs_fallocate(const struct fs_caller *caller,
                 struct fs_file *file,
                 int mode,
                 uint64_t offset,
                 uint64_t length)
{
    struct fs_reservation reservation = { .is_claimed = false };
    int how = allocate_how(mode);
    int rc = fs_is_writable(file) ? fs_change_begin_open(file, false) : -EBADF;

    if (rc != 0) {
        return rc;
    }
    rc = how < 0 ? how : is_mirrored(file) ? -EROFS : 0;
    if (rc == 0) {
        rc = fs_check_flags(file->client, inode_number(file->inode),
                            (mode & ~FALLOC_FL_KEEP_SIZE) != 0
                                ? FILE_FLAGS_PROTECTING
                                : FILE_FLAG_IMMUTABLE);
    }
    if (rc == 0 && how != ALLOCATE_PUNCH &&
        !call_step_is_inherited(file->client->session, STEP_ALLOCATE)) {
        rc = fs_reserve_begin(file, offset, length, &reservation);
    }
    if (rc == 0) {
        rc = fs_drop_privileges_by_user(caller, file->inode);
    }
    if (rc == 0) {
        rc = fs_allocate_data(file, offset, length, (unsigned)how);
        rc = sync_if_mirrored(file, rc);
    }
    if (rc == 0 && (mode & FALLOC_FL_KEEP_SIZE) == 0) {
        fs_cache_expect_growth(file->client, file->inode, offset + length);
        inode_size_extended(file->inode, offset + length);
    }
    file_end_change(file->file);
    fs_reserve_end(file, &reservation);
    return rc;
}

int fs_seek(struct fs_file *file,
            uint64_t offset,
            int whence,
            uint64_t *ret_offset)
{
    Gabion__Attr unused;
    int rc = offset <= INT64_MAX ? fs_check_locks(file) : -ENXIO;

    if (rc == 0) {
        rc = fs_revalidate(file->client, file->inode, true, &unused);
    }
    return rc != 0 ? fs_stale_if_missing(rc)
                   : file_seek(file->file, offset, whence, ret_offset);
}

/* A copy that a crash has interrupted returns the length that it had reached.
 */
static int copy_once(struct file *source,
                     uint64_t source_offset,
                     const struct fs_file *target,
                     uint64_t target_offset,
                     uint64_t *length)
{
    int rc = call_step_begin(target->client->session, STEP_WRITE);

    if (rc == STEP_WAS_DONE) {
        *length = call_step_value();
    } else if (rc == 0) {
        rc = file_clone(source, source_offset, target->file, target_offset,
                        *length, length);
    }
    return call_step_end(rc);
}

/* Check the source, and charge the target's quotas. */
static int begin_copy(const struct copy_source *source,
                      struct fs_file *target,
                      uint64_t target_offset,
                      uint64_t length,
                      struct quota_charge *charge)
{
    struct fs_file *handle = source->handle;
    Gabion__Attr attr;
    int rc;

    if (handle == nullptr) {
        assert(source->offset < source->attr->size);
        return fs_charge_write(target, target_offset,
                               MIN(length, source->attr->size - source->offset),
                               source->attr->allocated, charge);
    }
    rc = fs_check_locks(handle);
    if (rc == 0) {
        rc = fs_charge_copy(handle, source->offset, target, target_offset,
                            length, charge);
    }
    /* As a read does, in case the bytes are copied. */
    return rc != 0 ? rc : fs_attr_get(handle->client, handle->inode, &attr);
}

int fs_copy_from(const struct fs_caller *caller,
                 const struct copy_source *source,
                 struct fs_file *target,
                 uint64_t target_offset,
                 uint64_t *length)
{
    struct leased_write write = { .inode = target->inode,
                                  .bytes = BYTE_SET_ALL };
    struct quota_charge charge = { 0 };
    Gabion__Attr attr;
    int rc =
        fs_is_writable(target) ? fs_change_begin_open(target, false) : -EBADF;

    if (rc != 0) {
        return rc;
    }
    rc = is_mirrored(target)
             ? -EROFS
             : begin_copy(source, target, target_offset, *length, &charge);
    if (rc == 0) {
        /* file_clone() must know whether it replaces data. */
        rc = fs_attr_get(target->client, target->inode, &attr);
        rc = rc == 0 && file_flags_protect(attr.file_flags) ? -EPERM : rc;
    }
    if (rc == 0) {
        rc = fs_drop_privileges_by_user(caller, target->inode);
    }
    if (rc == 0) {
        rc = leases_begin_write(target->client->leases, &write);
    }
    if (rc == 0) {
        /* A recall must not wait for the source, which may be leased too. */
        leases_end_write(target->client->leases, &write);
        rc = fs_check_write_flags(target, &write, false);
        rc = rc != 0 ? rc
                     : copy_once(source->file, source->offset, target,
                                 target_offset, length);
        if (rc == 0 && *length > 0) {
            file_note_writer(target->file, caller->pid);
        }
        rc = rc != 0 ? rc : fs_commit_unleased(target, &write);
        rc = rc == 0 && target->client->config.sync_data
                 ? fs_sync_file(target)
                 : sync_if_mirrored(target, rc);
    }
    if (rc == 0 && *length > 0) {
        fs_cache_expect_growth(target->client, target->inode, target_offset);
        inode_size_extended(target->inode, target_offset + *length);
    }
    quota_charge_end(&charge);
    file_end_change(target->file);
    return rc;
}

int fs_copy_range(const struct fs_caller *caller,
                  struct fs_file *source,
                  uint64_t source_offset,
                  struct fs_file *target,
                  uint64_t target_offset,
                  uint64_t *length)
{
    const struct copy_source from = { .file = source->file,
                                      .offset = source_offset,
                                      .handle = source };

    return fs_copy_from(caller, &from, target, target_offset, length);
}
