/* Open files.
 *
 * Close-to-open: an open knows the file's data version, by a lease or from the
 * shard, so it sees what was written and closed on any other mount before. The
 * kernel keeps its cached pages when the version is the one they are of.
 *
 * That will not do for a file that others keep changing: the kernel ignores
 * attributes that cross a write or an invalidation, and cuts the read for which
 * it has asked at the old size. Such a file is opened for direct I/O.
 *
 * So is a file that is opened for appending. The kernel would cache the data at
 * its own idea of the end of the file, and split writes at page boundaries. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "fusefs/ops/append_order.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/ops_append.h"

#include "client/inode/inode_pages.h"

#define LOG_PERIOD_MS 5000

static bool is_writable(const struct fuse_file_info *fi)
{
    return (fi->flags & O_ACCMODE) != O_RDONLY;
}

static bool is_read_write(const struct fuse_file_info *fi)
{
    return (fi->flags & O_ACCMODE) == O_RDWR;
}

/* Whether a READ or WRITE passes through the page cache. Only direct I/O names
 * a lock owner; a handle for direct I/O has pages too once it is mapped. */
static bool is_cached_io(const struct fuse_file_info *fi)
{
    return fi->lock_owner == 0;
}

/* Data or service lost: say so, but not for each of a flood of requests. */
static void log_failure(fuse_req_t req,
                        const char *what,
                        const struct handle *handle,
                        int rc)
{
    uint64_t dropped;

    if (log_limit_pass(&ops_context(req)->io_errors, LOG_PERIOD_MS, &dropped)) {
        log_error("cannot %s ino=%#llx error=%s more=%llu", what,
                  (unsigned long long)inode_number(handle->inode), err_text(rc),
                  (unsigned long long)dropped);
    }
}

/* ------------------------------------------------------------- open, create */

/* A handle for the inode, whose opening has been counted. */
static int new_handle(const struct client *client,
                      struct inode *inode,
                      struct handle **ret_handle)
{
    struct handle *handle = calloc(1, sizeof *handle);
    int rc;

    if (handle == NULL) {
        return -ENOMEM;
    }
    handle->inode = inode;
    handle->losses_told = leases_losses_told(client->leases);
    rc = inode_open(inode, true, &handle->file);
    if (rc != 0) {
        free(handle);
        return rc;
    }
    (void)file_check_losses(handle->file, &handle->file_losses);
    *ret_handle = handle;
    return 0;
}

static void free_handle(struct handle *handle)
{
    inode_close(handle->inode);
    free(handle);
}

static void fill_reply(struct handle *handle,
                       struct fuse_file_info *fi,
                       bool keep_cache)
{
    fi->fh = (uint64_t)(uintptr_t)handle;
    fi->keep_cache = keep_cache;
    fi->direct_io = handle->is_direct;
    handle->is_writable = is_writable(fi);
    handle->is_read_write = is_read_write(fi);
    inode_pages_open(handle->inode, handle->is_read_write);
}

/* The kernel has not received the handle. */
static void undo_reply(struct handle *handle)
{
    inode_pages_close(handle->inode, handle->is_read_write);
    free_handle(handle);
}

/* Ask the shard for the attributes, or rather for what a reader will want to
 * know next, with which they come. */
static int ask_shard(struct client *client,
                     const struct handle *handle,
                     bool will_read,
                     Gabion__Attr *ret_attr)
{
    bool has_asked = false;
    uint64_t version = 0;
    int rc = will_read ? file_look_up(handle->file, &has_asked, &version) : 0;

    if (rc == 0) {
        rc = ops_get_attr(client, handle->inode, !has_asked, ret_attr);
    }
    return rc == 0 && has_asked && ret_attr->data_version != version
               ? ops_get_attr(client, handle->inode, true, ret_attr)
               : rc;
}

/* What an open must know: the attributes of now. An inode without a name is
 * opened only while this mount holds it: else the shard may free it. */
static int ask_at_open(fuse_req_t req,
                       const struct handle *handle,
                       bool will_read,
                       Gabion__Attr *ret_attr)
{
    struct client *client = ops_context(req)->client;
    struct inode *inode = handle->inode;
    int rc = ops_fresh_attr(inode, ret_attr)
                 ? 0
                 : ask_shard(client, handle, will_read, ret_attr);

    if (rc == -ENOENT) {
        return -ESTALE;
    }
    if (rc == 0 && ret_attr->nlink == 0 && !inode_may_open_orphan(inode)) {
        return -ESTALE;
    }
    return rc;
}

/* Whether the kernel may keep its pages. It learns that the file has changed by
 * asking for the attributes again. */
static bool check_pages(fuse_req_t req,
                        fuse_ino_t node,
                        struct inode *inode,
                        const Gabion__Attr *attr)
{
    bool is_valid = inode_pages_check(inode, attr->data_version);

    if (!is_valid) {
        (void)fuse_lowlevel_notify_inval_inode(ops_context(req)->session, node,
                                               -1, 0);
    }
    return is_valid && inode_has_pages(inode);
}

/* Of what the kernel reads from its own pages nobody will hear. */
static void note_cached_read(fuse_req_t req,
                             fuse_ino_t node,
                             struct inode *inode,
                             int flags)
{
    if ((flags & (O_ACCMODE | O_NOATIME)) == O_RDONLY &&
        read_times_note(ops_context(req)->client->reads, inode)) {
        (void)fuse_lowlevel_notify_inval_inode(ops_context(req)->session, node,
                                               -1, 0);
    }
}

/* Direct writes into the middle of a file would cross its mapped pages. Before
 * Linux 6.6 a handle for direct I/O allows no shared mapping, which only one
 * that is write-only never needs. */
static bool wants_direct(fuse_req_t req,
                         const struct fuse_file_info *fi,
                         bool is_contended)
{
    bool maps_direct = ops_context(req)->channel.maps_direct;

    if (!is_writable(fi)) {
        return maps_direct && is_contended;
    }
    return (fi->flags & O_APPEND) != 0 && (maps_direct || !is_read_write(fi));
}

static int open_handle(fuse_req_t req,
                       fuse_ino_t node,
                       struct inode *inode,
                       struct fuse_file_info *fi)
{
    struct handle *handle;
    Gabion__Attr attr;
    bool keep_cache = false;
    int rc = new_handle(ops_context(req)->client, inode, &handle);

    if (rc != 0) {
        return rc;
    }
    rc = ask_at_open(req, handle, !is_writable(fi) && !inode_has_pages(inode),
                     &attr);
    if (rc == 0) {
        file_set_policy(handle->file, attr.policy);
        keep_cache = check_pages(req, node, inode, &attr);
    }
    if (rc == 0 && (fi->flags & O_TRUNC) != 0) {
        rc = ops_kill_priv(req, inode, channel_must_kill_suidgid());
    }
    if (rc == 0 && (fi->flags & O_TRUNC) != 0) {
        rc = file_truncate(handle->file, 0, clock_real_ns());
    }
    if (rc != 0) {
        free_handle(handle);
        return rc;
    }
    handle->is_direct =
        wants_direct(req, fi, inode_is_contended(inode, attr.data_version));
    fill_reply(handle, fi, keep_cache);
    if ((fi->flags & O_TRUNC) != 0) {
        inode_pages_emptied(inode);
    }
    if (keep_cache) {
        note_cached_read(req, node, inode, fi->flags);
    }
    return 0;
}

void ops_open(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi)
{
    struct client *client = ops_begin(req);
    struct inode *inode;
    int rc = inode_get(client->inodes, ops_ino(client, node), &inode);

    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    rc = open_handle(req, node, inode, fi);
    if (rc != 0) {
        ops_reply_error(req, rc);
    } else if (fuse_reply_open(ops_end(req), fi) != 0) {
        undo_reply(ops_handle(fi));
    }
    inode_put(inode);
}

static void reply_create(fuse_req_t req,
                         struct inode *inode,
                         const Gabion__Attr *attr,
                         struct fuse_file_info *fi)
{
    struct client *client = ops_context(req)->client;
    struct fuse_entry_param entry;

    ops_fill_entry(client, inode, attr, 0, &entry);
    inode_lookup_add(inode);
    if (fuse_reply_create(ops_end(req), &entry, fi) != 0) {
        inode_forget(client->inodes, attr->ino, 1);
        undo_reply(ops_handle(fi));
    }
}

/* A file with privileges or an ACL is not for file_hold(): what its mode is to
 * be hangs on more than the mode that is set. */
static void note_created(struct file *file, const Gabion__Attr *attr)
{
    struct file_attr bytes;

    if ((attr->mode & (S_ISUID | S_ISGID)) == 0 && !attr->has_xattrs) {
        ops_file_attr(attr, &bytes);
        file_created(file, &bytes);
    }
}

/* The kernel asks for this when it does not know the name. If it exists all the
 * same (another mount was quicker), the kernel must look it up and check the
 * permissions: ESTALE makes it do so. */
void ops_create_file(fuse_req_t req,
                     fuse_ino_t parent,
                     const char *name,
                     mode_t mode,
                     struct fuse_file_info *fi)
{
    struct client *client = ops_begin(req);
    Gabion__Create body = GABION__CREATE__INIT;
    struct handle *handle;
    Gabion__Attr attr;
    struct inode *inode;
    int rc;

    body.parent = ops_ino(client, parent);
    body.mode = S_IFREG | (mode & 07777u);
    rc = ops_create(req, &body, name, &inode, &attr);
    if (rc != 0) {
        bool is_there = rc == -EEXIST && (fi->flags & O_EXCL) == 0;

        ops_reply_error(req, is_there ? -ESTALE : rc);
        return;
    }
    rc = new_handle(client, inode, &handle);
    if (rc != 0) {
        ops_reply_error(req, rc);
    } else {
        file_set_policy(handle->file, attr.policy);
        note_created(handle->file, &attr);
        handle->is_direct = wants_direct(req, fi, false);
        fill_reply(handle, fi, false);
        reply_create(req, inode, &attr, fi);
    }
    inode_put(inode);
}

/* -------------------------------------------------------------- read, write */

/* Direct reads and page faults come without a GETATTR, so each READ makes sure
 * that the file is known as it is now. Under a lease that costs no RPC. */
static int read_current(struct client *client,
                        const struct fuse_file_info *fi,
                        uint64_t offset,
                        size_t size,
                        uint8_t *data,
                        size_t *ret_length)
{
    const struct handle *handle = ops_handle(fi);
    Gabion__Attr attr;
    int rc = ops_get_attr(client, handle->inode, false, &attr);

    if (rc != 0) {
        return rc == -ENOENT ? -ESTALE : rc;
    }
    if (is_cached_io(fi)) {
        inode_pages_begin_read(handle->inode);
        inode_pages_fill(handle->inode, attr.data_version);
    }
    rc = file_read(handle->file, offset, size, data, ret_length);
    if (is_cached_io(fi)) {
        inode_pages_end_read(handle->inode);
    }
    return rc;
}

void ops_read(fuse_req_t req,
              fuse_ino_t node,
              size_t size,
              off_t offset,
              struct fuse_file_info *fi)
{
    struct client *client = ops_begin(req);
    const struct handle *handle = ops_handle(fi);
    uint8_t *data = malloc(size);
    size_t length;
    int rc;

    (void)node;
    rc = data != NULL
             ? file_locks_check(client->locks, inode_number(handle->inode),
                                &handle->locks)
             : -ENOMEM;
    if (rc == 0) {
        rc = read_current(client, fi, (uint64_t)offset, size, data, &length);
    }
    if (rc != 0) {
        log_failure(req, "read", handle, rc);
        ops_reply_error(req, rc);
    } else {
        if ((fi->flags & O_NOATIME) == 0) {
            (void)read_times_note(client->reads, handle->inode);
        }
        (void)fuse_reply_buf(ops_end(req), (const char *)data, length);
    }
    free(data);
}

/* Make the file durable, and the names that lead to it. */
static int sync_handle(struct client *client, struct handle *handle)
{
    int rc = leases_sync(client->leases, &handle->losses_told);

    if (rc == 0) {
        rc = file_fsync(handle->file);
    }
    if (file_check_losses(handle->file, &handle->file_losses)) {
        return -EIO;
    }
    return rc != 0
               ? rc
               : file_locks_check(client->locks, inode_number(handle->inode),
                                  &handle->locks);
}

/* Pages that come back late have their places already. */
static bool is_append(const struct fuse_file_info *fi)
{
    return (fi->flags & O_APPEND) != 0 && !fi->writepage;
}

static bool is_synchronous(const struct client *client,
                           const struct fuse_file_info *fi)
{
    return client->config.sync_data || (fi->flags & (O_SYNC | O_DSYNC)) != 0;
}

static int write_data(fuse_req_t req,
                      const struct fuse_file_info *fi,
                      uint64_t offset,
                      size_t size,
                      const uint8_t *data)
{
    struct handle *handle = ops_handle(fi);
    struct append_order order;
    int rc;

    if (!is_append(fi)) {
        return file_write(handle->file, offset, size, data, false);
    }
    append_order_begin(&order, handle, offset);
    rc = ops_append(req, handle, data, size,
                    ops_append_may_continue(offset, size, is_cached_io(fi)));
    append_order_end(&order, size);
    return rc;
}

struct write_reply {
    fuse_req_t req;
    size_t size;
    const struct handle *appender; /* borrowed; NULL unless it is an append */
};

static void finish_write(const void *argument)
{
    const struct write_reply *reply = argument;

    if (reply->appender != NULL) {
        ops_append_replying(ops_context(reply->req), reply->appender);
    }
    (void)fuse_reply_write(reply->req, reply->size);
}

/* Whether an append has ended the file elsewhere than the kernel expects. */
static bool is_misplaced(const struct handle *handle, uint64_t expected_end)
{
    struct file_attr attr = { .size = 0 };

    file_overlay_attr(handle->file, &attr);
    return attr.size != expected_end;
}

/* A direct write passes by the pages of other handles. They go before the
 * reply, which lets readers see the zeros behind the old end of the file. The
 * reply to a cached write cannot wait: it may have a page locked. */
static void reply_write(fuse_req_t req,
                        const struct fuse_file_info *fi,
                        uint64_t offset,
                        size_t size)
{
    const struct handle *handle = ops_handle(fi);
    const struct write_reply reply = { ops_end(req), size,
                                       is_append(fi) ? handle : NULL };

    if (is_cached_io(fi) && !fi->writepage) {
        inode_pages_written(handle->inode);
    }
    if (is_append(fi) && is_misplaced(handle, offset + size)) {
        inode_pages_mark_stale(handle->inode, 0);
    }
    if (handle->is_direct && !is_cached_io(fi)) {
        inode_pages_mark_stale(handle->inode, offset);
        inode_pages_sync(handle->inode, finish_write, &reply, sizeof reply);
    } else {
        finish_write(&reply);
    }
}

void ops_write(fuse_req_t req,
               fuse_ino_t node,
               const char *data,
               size_t size,
               off_t offset,
               struct fuse_file_info *fi)
{
    struct client *client = ops_begin(req);
    struct handle *handle = ops_handle(fi);
    int rc = file_locks_check(client->locks, inode_number(handle->inode),
                              &handle->locks);

    (void)node;
    if (rc == 0) {
        rc = ops_kill_priv(req, handle->inode, channel_must_kill_suidgid());
    }
    if (rc == 0) {
        rc = write_data(req, fi, (uint64_t)offset, size, (const uint8_t *)data);
    }
    if (rc == 0 && is_synchronous(client, fi)) {
        rc = sync_handle(client, handle);
    }
    if (rc != 0) {
        log_failure(req, "write", handle, rc);
        if (is_append(fi)) {
            ops_append_close(ops_context(req), handle);
        }
        ops_reply_error(req, rc);
        return;
    }
    reply_write(req, fi, (uint64_t)offset, size);
}

/* --------------------------------------------------- flush, fsync, release */

int ops_show(const struct handle *handle)
{
    return inode_is_own(handle->inode) ? file_close(handle->file)
                                       : file_flush(handle->file);
}

/* A close of what was only read matters to others if it gives back locks: there
 * may be bytes that were written under them by another handle. */
static int show_at_close(const struct handle *handle, bool has_locks)
{
    if (handle->is_writable) {
        return ops_show(handle);
    }
    return has_locks ? file_show(handle->file) : 0;
}

/* The process loses its locks whatever comes of its bytes: it may be ending. */
void ops_flush(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi)
{
    const struct handle *handle = ops_handle(fi);
    uint64_t ino = inode_number(handle->inode);
    struct client *client = ops_begin(req);
    bool has_locks = file_locks_has(client->locks, ino, fi->lock_owner, false);
    int rc = show_at_close(handle, has_locks);

    (void)node;
    if (rc != 0) {
        log_failure(req, "flush", handle, rc);
    }
    file_locks_give(client->locks, ino, fi->lock_owner);
    ops_reply_error(req, rc);
}

void ops_fsync(fuse_req_t req,
               fuse_ino_t node,
               int datasync,
               struct fuse_file_info *fi)
{
    struct handle *handle = ops_handle(fi);
    int rc;

    (void)node;
    (void)datasync;
    rc = sync_handle(ops_begin(req), handle);
    if (rc != 0) {
        log_failure(req, "fsync", handle, rc);
    }
    ops_reply_error(req, rc);
}

/* Pages that a program has mapped are written between its last close and here:
 * nobody is left to be told of an error. */
void ops_release(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi)
{
    struct handle *handle = ops_handle(fi);
    uint64_t ino = inode_number(handle->inode);
    struct client *client = ops_begin(req);
    bool has_locks = file_locks_begin_close(client->locks, ino, &handle->locks);
    int rc;

    (void)node;
    inode_pages_close(handle->inode, handle->is_read_write);
    rc = show_at_close(handle, has_locks);
    ops_append_close(ops_context(req), handle);
    if (rc != 0) {
        log_failure(req, "save after close", handle, rc);
    }
    file_locks_close(client->locks, ino, &handle->locks,
                     inode_n_open(handle->inode) == 1);
    ops_reply_error(req, 0);
    file_fold(handle->file, true);
    free_handle(handle);
}
