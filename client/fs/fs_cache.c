/* Coherence of a front end's cache: see fs_cache.h. Cached pages stay valid for
 * as long as the file keeps the data version from which they were read. */

#include <assert.h>

#include "common/clock.h"
#include "common/thread/backoff.h"
#include "common/thread/lock_guard.h"

#include "client/api/fs_outage.h"
#include "client/fs/fs_impl.h"
#include "client/inode/inode_name.h"
#include "client/inode/inode_pages.h"
#include "client/inode/inode_size.h"
#include "client/inode/inode_stores.h"

/* The kernel may keep one inode per this many bytes of cache_size, which is
 * more than an inode takes here. */
constexpr unsigned CACHE_PER_INODE = 1024;

/* An open waits this long for a refresh, which a stalled read can hold up. */
constexpr int OPEN_REFRESH_MS = 5000;

/* ------------------------------------------------------------------- hooks */

/* inode_pages_hooks.revalidate. A query would interrupt all other writers of
 * the file, for pages that may not even be mapped. This mount's own commits
 * bring the size. */
static int revalidate_or_drop(void *context, struct inode *inode)
{
    struct client *client = context;

    if (inode_pages_are_being_written(inode) &&
        leases_is_divided(client->leases, inode_number(inode))) {
        inode_pages_mark_stale(inode, 0);
        return 0;
    }
    return fs_cache_revalidate(client, inode);
}

/* A worker_step. The first close(2) would otherwise wait for a handshake with
 * each node, one after the other. */
static int64_t connect_to_nodes(void *context)
{
    struct client *client = context;

    block_client_prepare(client->blocks);
    return WORKER_NO_TIMER;
}

int fs_cache_attach(struct client *client, const struct fs_cache_hooks *hooks)
{
    const struct inode_pages_hooks pages = { .invalidate =
                                                 fs_cache_invalidate_data,
                                             .raise_size = fs_cache_raise_size,
                                             .describe = fs_attr_last,
                                             .revalidate = revalidate_or_drop,
                                             .prefetch =
                                                 fs_cache_prefetch_attrs,
                                             .context = client };
    int rc;

    client->cache = *hooks;
    inode_table_set_kernel(client->inodes, hooks->invalidate_attr, hooks->prune,
                           hooks->context);
    inode_table_limit_lookups(
        client->inodes, (size_t)(client->config.cache_size / CACHE_PER_INODE));
    rc = inode_pages_start(client->inodes, &pages);
    return rc != 0 ? rc
                   : worker_start(&client->connector, "connect",
                                  connect_to_nodes, client, 0);
}

void fs_cache_stop(struct client *client)
{
    inode_pages_stop(client->inodes);
}

void fs_cache_detach(struct client *client)
{
    worker_stop(&client->connector);
    fs_cache_stop(client);
    inode_table_set_kernel(client->inodes, nullptr, nullptr, nullptr);
    client->cache = (struct fs_cache_hooks){ .context = nullptr };
}

/* -------------------------------------------------------------------- open */

/* An appender bypasses the cache because the kernel would cache the data at its
 * own idea of the end of the file, and split writes at page boundaries. Other
 * writers do not, because their direct writes would cross mapped pages. Only a
 * write-only file never needs a shared mapping.
 *
 * A reader never bypasses it. The kernel would end an asynchronous read at its
 * own size, without a request (fuse_direct_IO()). */
static bool must_bypass(const struct fs_file *handle, bool can_map_uncached)
{
    return fs_is_writable(handle) && (handle->flags & O_APPEND) != 0 &&
           (can_map_uncached || !fs_is_read_write(handle));
}

struct fs_cache_mode fs_cache_open(struct fs_file *file, bool can_map_uncached)
{
    struct client *client = file->client;

    assert(!file->has_cache);
    inode_stores_note_open(file->inode);
    file->has_cache = true;
    file->bypasses_cache = must_bypass(file, can_map_uncached);
    inode_pages_open(file->inode, file->flags);
    if ((file->flags & O_TRUNC) != 0) {
        inode_size_emptied(file->inode);
    } else if (!file->is_new &&
               inode_size_require(file->inode,
                                  fs_attr_last(file->inode).size)) {
        inode_pages_await(file->inode, clock_mono_ms() + OPEN_REFRESH_MS);
    }
    inode_size_opened(file->inode);
    atime_writer_follow(client->atimes, file->inode,
                        (struct file_access){
                            .counts = file->has_valid_pages &&
                                      (file->flags & O_NOATIME) == 0 &&
                                      (file->flags & O_ACCMODE) != O_WRONLY });
    if (file->has_valid_pages && fs_is_reader(file) &&
        atime_writer_expect_read(client->atimes, file->inode)) {
        fs_cache_invalidate_attr(client, inode_number(file->inode));
    }
    return (struct fs_cache_mode){ .bypass = file->bypasses_cache,
                                   .is_valid = file->has_valid_pages };
}

void fs_cache_note_thread(struct fs_file *file, uint32_t thread)
{
    inode_stores_note_thread(file->inode, thread);
}

void fs_cache_bypass(struct fs_file *file)
{
    assert(file->has_cache);
    file->bypasses_cache = true;
}

/* -------------------------------------------------------------- attributes */

struct getattr_result {
    struct client *client; /* borrowed */
    struct inode *inode;   /* borrowed */
    Gabion__Attr attr;
    enum attr_use use;
    bool may_have_blocks; /* in pages that cannot be written back now */
    fs_attr_cb *done;
    void *context;
};

static void finish_getattr(const void *argument)
{
    const struct getattr_result *result = argument;
    struct fs_attr attr;

    fs_fill_attr(result->client, result->inode, &result->attr, result->use,
                 &attr);
    if (result->may_have_blocks && attr.stat.st_blocks == 0) {
        attr.stat.st_blocks = 1;
    }
    result->done(result->context, 0, &attr);
}

void fs_cache_getattr(struct fs_file *file,
                      uint32_t thread,
                      fs_attr_cb *done,
                      void *context)
{
    struct client *client = file->client;
    struct getattr_result result = {
        .client = client, .use = ATTR_FOR_READ, .done = done, .context = context
    };
    int rc = fs_check_handle(file);
    bool is_urgent;

    if (rc == 0) { /* the file may be closed as soon as `done` is called */
        rc =
            inode_get(client->inodes, inode_number(file->inode), &result.inode);
    }
    if (rc != 0) {
        done(context, rc, nullptr);
        return;
    }
    inode_pages_begin_getattr(result.inode);
    rc = fs_revalidate(client, result.inode, true, &result.attr);
    if (rc == 0 && fs_is_reader(file)) {
        atime_writer_confirm_read(client->atimes, result.inode);
    }
    /* A refresh would make the kernel discard the reply. */
    is_urgent = rc == 0 && fs_cache_lower_size(client, result.inode, thread);
    if (rc != 0) {
        done(context, fs_stale_if_missing(rc), nullptr);
    } else if (fs_attr_is_in_cache(result.inode, &result.attr) || is_urgent) {
        finish_getattr(&result);
    } else {
        inode_pages_sync(result.inode, finish_getattr, &result, sizeof result);
    }
    inode_pages_end_getattr(result.inode);
    inode_put(result.inode);
}

/* Pages that mappings have changed would alter the times and st_blocks later.
 * GNU tar takes a file without blocks for one hole, and does not read it. */
static bool must_write_mapped(const struct getattr_result *result,
                              uint32_t thread)
{
    Gabion__Attr attr = result->attr;

    if (!inode_stores_are_possible(result->inode)) {
        return false;
    }
    fs_attr_overlay(result->inode, &attr);
    return inode_stores_are_likely(result->inode, thread,
                                   fs_st_ino(result->client, attr.ino)) ||
           (attr.size > 0 && attr.allocated + attr.unwritten == 0);
}

/* A program may map or send as many bytes as stat(2) has shown. */
static bool must_refresh(struct inode *inode, mode_t mode)
{
    return inode_info(inode).n_open > 0 &&
           (S_ISDIR(mode) ||
            inode_size_require(inode, fs_attr_last(inode).size));
}

/* Have a refresh write back the pages of mappings. Returns true if that is
 * needed, but would lose what direct I/O is reading into them. */
static bool mark_mapped(const struct getattr_result *result,
                        uint32_t thread,
                        bool *ret_must_wait)
{
    const struct client *client = result->client;

    if (!must_write_mapped(result, thread)) {
        return false;
    }
    if (inode_stores_may_be_direct(result->inode, client->cache.device,
                                   fs_st_ino(client, result->attr.ino))) {
        return true;
    }
    *ret_must_wait |= inode_pages_mark_mapped(result->inode);
    return false;
}

static void finish_stat(struct getattr_result *result, uint32_t thread)
{
    bool must_wait = must_refresh(result->inode, result->attr.mode);

    result->may_have_blocks = mark_mapped(result, thread, &must_wait);
    if (must_wait) {
        inode_pages_sync(result->inode, finish_getattr, result, sizeof *result);
    } else {
        finish_getattr(result);
    }
}

bool fs_cache_try_stat(struct client *client,
                       uint32_t thread,
                       uint64_t ino,
                       fs_attr_cb *done,
                       void *context)
{
    struct getattr_result result = {
        .client = client, .use = ATTR_FOR_STAT, .done = done, .context = context
    };
    int rc = inode_get(client->inodes, ino, &result.inode);

    if (rc == 0) {
        rc = fs_revalidate(client, result.inode, false, &result.attr);
    }
    if (rc != 0 && fs_outage_ends_wait()) {
        inode_put(result.inode);
        return false;
    }
    if (rc == -ENOENT && fs_cache_is_left_behind(client, thread, ino)) {
        done(context, -ESTALE, nullptr);
    } else if (rc != 0) {
        done(context, fs_stale_unless_directory(client, ino, rc), nullptr);
    } else {
        finish_stat(&result, thread);
    }
    inode_put(result.inode);
    return true;
}

void fs_cache_stat(struct client *client,
                   uint32_t thread,
                   uint64_t ino,
                   fs_attr_cb *done,
                   void *context)
{
    bool is_done = fs_cache_try_stat(client, thread, ino, done, context);

    assert(is_done);
}

/* ------------------------------------------------------------------- write */

struct write_result {
    const struct fs_file *handle; /* borrowed */
    struct fs_io io;
    fs_written_cb *done;
    void *context;
    bool is_abandoned; /* its caller has got EINTR */
};

static void finish_write(const void *argument)
{
    const struct write_result *result = argument;

    if (!result->io.is_writeback) {
        inode_size_extended(result->handle->inode,
                            result->io.offset + result->io.size);
    }
    if (result->is_abandoned) {
        inode_size_missed_write(result->handle->inode);
    }
    struct fs_appends *appends = result->handle->client->appends;
    bool retains = fs_append_begin_reply(result->handle);

    result->done(result->context, result->io.size);
    if (retains) {
        fs_append_end_reply(appends);
    }
}

/* Another client may have moved the file and removed its old directories. Then
 * use the nearest that remains. Their recorded parents can form a cycle. */
static int create_conflict(struct client *client,
                           struct file_origin *origin,
                           uint64_t *ret_ino)
{
    struct file_meta *meta = &client->file_meta.base;

    for (unsigned depth = 0;; depth++) {
        uint64_t above = inode_info_of(client->inodes, origin->parent).found_in;
        int rc = meta->create_conflict(meta, origin, ret_ino);

        if (rc != -ENOENT || depth == PATH_MAX || above == 0 ||
            ino_realm(above) != ino_realm(origin->parent)) {
            return rc;
        }
        origin->parent = above;
    }
}

/* Open the handle's conflict file, or a new one if that is missing or
 * protected. */
static int open_conflict(const struct fs_caller *caller,
                         struct fs_file *handle,
                         struct fs_file **ret_copy)
{
    struct file_origin origin = inode_name_origin(handle->inode);
    LOCK_GUARD(&handle->conflict_lock);
    int rc = handle->conflict_ino != 0
                 ? fs_open(caller, handle->conflict_ino, O_WRONLY, ret_copy)
                 : -ESTALE;
    uint64_t ino;

    if ((rc != -ESTALE && rc != -EPERM) || origin.parent == 0) {
        return rc;
    }
    rc = create_conflict(handle->client, &origin, &ino);
    if (rc != 0) {
        return rc;
    }
    handle->conflict_ino = ino;
    log_error("a mapped file has become immutable or append-only; the refused "
              "pages are kept beside it with the suffix .conflict-%llx "
              "ino=%#llx directory=%#llx",
              (unsigned long long)ino,
              (unsigned long long)inode_number(handle->inode),
              (unsigned long long)origin.parent);
    return fs_open(caller, ino, O_WRONLY, ret_copy);
}

/* Save pages that a flag of chattr(1) has refused. The program may have changed
 * them before another mount set that flag. */
static int keep_pages(const struct fs_caller *caller,
                      struct fs_file *handle,
                      const struct fs_io *io,
                      const void *data)
{
    struct fs_file *copy = nullptr;
    int rc = open_conflict(caller, handle, &copy);
    int close_rc;

    if (rc != 0) {
        return rc;
    }
    rc = fs_write_io(caller, copy, io, data);
    close_rc = fs_close(copy, nullptr, nullptr);
    return rc != 0 ? rc : close_rc;
}

/* A program stops writing at ENOSPC, but the kernel goes on with every dirty
 * page. Each would retry all the data that is waiting for space, so one refusal
 * also applies to the pages that follow within this time. */
constexpr int FULL_MS = 250;

constexpr int CONTACT_PAUSE_MS = 250;

/* The kernel gives up a page that cannot be written. A crashed process might
 * still have buffered it, so its successor waits for as long as an outage
 * lasts.
 */
static void await_first_contact(struct fs_file *handle)
{
    struct backoff backoff = backoff_until(INT64_MAX, CONTACT_PAUSE_MS);
    int rc;

    do {
        rc = fs_check_handle(handle);
    } while ((rc == -ETIMEDOUT || rc == -EHOSTUNREACH) &&
             !handle->client->expects_disconnect &&
             backoff_wait(&backoff) == 0);
}

static int write_back(const struct fs_caller *caller,
                      struct fs_file *handle,
                      const struct fs_io *io,
                      const void *data)
{
    struct client *client = handle->client;
    int rc;

    if (clock_mono_ms() < handle->full_until_ms) {
        inode_pages_mark_stale(handle->inode, 0);
        return -ENOSPC;
    }
    handle->has_written_back = true;
    inode_stores_note_writeback(handle->inode);
    mapped_files_note_write(&client->mapped, client->inodes,
                            inode_number(handle->inode),
                            handle->is_new ? 1 : handle->data_version);
    await_first_contact(handle);
    rc = fs_write_io(caller, handle, io, data);
    if (rc == -ENOSPC) {
        handle->full_until_ms = clock_mono_ms() + FULL_MS;
    } else if (rc == -EPERM && !handle->was_protected) {
        (void)fs_log_failure(handle, "keep refused pages",
                             keep_pages(caller, handle, io, data));
    }
    return rc;
}

/* A direct write bypasses the pages of other handles. They are dropped before
 * it completes, or readers would see the zeros after the old end of the file. A
 * cached write cannot wait for that, because it may have a page locked. */
int fs_cache_write(const struct fs_caller *caller,
                   struct fs_file *file,
                   const struct fs_io *io,
                   const void *data,
                   fs_written_cb *done)
{
    struct write_result result = { file, *io, done, caller->context, false };
    int rc;

    result.io.is_append =
        io->is_append && !fs_append_is_overruled(caller, file, io);
    io = &result.io;
    if (!io->is_writeback) {
        inode_size_await_lowering(file->inode, io->offset + io->size);
    }
    if (io->is_cached && !io->is_writeback) {
        inode_pages_fill(file->inode, UINT64_MAX);
        inode_stores_note_thread(file->inode, (uint32_t)caller->pid);
    }
    rc = io->is_writeback ? write_back(caller, file, io, data)
                          : fs_write_io(caller, file, io, data);
    if (rc != 0) {
        return rc;
    }
    result.is_abandoned = meta_client_is_interrupted(file->client->meta);
    inode_pages_note_write(file->inode);
    if (!io->is_writeback) {
        fs_cache_expect_growth(file->client, file->inode, io->offset);
    }
    if (file->bypasses_cache && !io->is_cached) {
        inode_pages_mark_stale(file->inode, io->offset);
        inode_pages_sync(file->inode, finish_write, &result, sizeof result);
    } else {
        finish_write(&result);
    }
    return 0;
}
