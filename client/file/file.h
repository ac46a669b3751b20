/* File data: pending writes, extents, reads and read-ahead.
 *
 * This layer is independent of FUSE and RPC: it transfers data through object
 * I/O, and extents through the `struct file_meta` vtable. There is one
 * file_store per mount, and one file per inode, shared by all its open handles.
 * Thread-safe; calls block.
 *
 * Writes are log-structured. Written data is appended to the stripe buffer of
 * an open object, and a pending extent records its location. A full stripe is
 * encoded and sent while the writer continues. A flush seals the object, syncs
 * it, and commits its extents to the metadata shard. An overwrite is just a
 * newer extent.
 *
 * Writes to a file of at most FILE_INLINE_MAX bytes are buffered in memory and
 * committed as inline extents instead. These cover only the written bytes,
 * because another mount may write adjacent ones. Synced writes of a few pages
 * to any file are also stored inline, until the shard packs them
 * (file_inline.c). */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/object/objio.h"

#include "client/api/read_view.h"
#include "client/data/file_types.h"

struct file_store_config {
    struct objio *objio;     /* borrowed */
    struct file_meta *meta;  /* borrowed */
    struct session *session; /* borrowed: has the deferred ops and promises */
    struct objio_policy policy; /* default storage policy */
    /* Borrowed, atomic; may be NULL. Unless it is 0, this packed policy
     * (common/object/policy.h) has replaced `policy` as the default. */
    const uint32_t *newest_policy;
    /* Borrowed, atomic; may be NULL. See policy_for_writes(). */
    const uint32_t *spilling;
    /* Borrowed, atomic; may be NULL. The cluster's setting; 0: never. */
    const uint32_t *orphan_after_s;
    uint64_t cache_size;  /* bytes of memory for data, at least 32 MiB */
    int64_t writeback_ms; /* dirty data older than this is committed; 0: 1 s */
    /* Whether the calling thread should fail a read with -EINTR although
     * objio_must_retry() would retry it. May be NULL. */
    bool (*is_interrupted)(void);
    /* Called, under locks, when a file has data to write back. May be NULL. */
    void (*dirtied)(void *context);
    void *context; /* borrowed */
};

struct file_store;

/* Errors: -EINVAL cache_size too small; -ENOMEM; -EAGAIN no thread */
MUST_CHECK int file_store_new(const struct file_store_config *config,
                              struct file_store **ret_store);

/* End the background writeback. NULL is allowed, also below. */
void file_store_stop(struct file_store *store);

/* Drop all unsaved data, and wait until no thread uses the session. Only
 * file_put() and file_store_free() may follow. */
void file_store_abandon(struct file_store *store);

/* No data may be pending, and all file references must be dropped. */
void file_store_free(struct file_store *store);

/* Flush all files of the mount and make them durable (syncfs(2), unmount).
 * Returns the first error, with the number of unsaved bytes in `*ret_lost`.
 * That data stays pending, and the call may be retried. */
MUST_CHECK int file_store_sync(struct file_store *store, uint64_t *ret_lost);

/* As file_store_sync(), but fails with -EAGAIN if a wait for the nodes stalls.
 */
MUST_CHECK int file_store_try_sync(struct file_store *store);

/* A count that grows whenever written data of any file is lost. */
uint64_t file_store_n_losses(struct file_store *store);

/* Commit the pending data of all files in `shard` (UINT32_MAX: all shards),
 * oldest first. Data that no close has promised is left behind while it waits
 * for nodes. Returns a transient error if there is one, otherwise the first
 * error. Each file's own error is also reported to its next caller. */
MUST_CHECK int file_store_commit(struct file_store *store, uint32_t shard);

/* The same for all shards. `*ret_growth` is at least the number of bytes by
 * which the data that is left behind will enlarge its files. */
MUST_CHECK int file_store_commit_all(struct file_store *store,
                                     uint64_t *ret_growth);

/* The writes of a thread's process after a moment. */
struct file_writer {
    pid_t thread SAVED_AS(scope_thread);
    uint64_t after REBUILT;   /* the number of earlier writes */
    uint64_t promise REBUILT; /* session_order.last at that moment */
};

/* The moment is now. */
struct file_writer file_store_writer(struct file_store *store, pid_t thread);

/* Call when a program releases a lock under which it has made these writes.
 * Unless `must_commit`, their data may stay pending if a later
 * file_store_hand_over() can commit it without storage nodes. All other data is
 * flushed, unless it is promised, perhaps by an earlier close of its file.
 * `*ret_has_promised` is then true. Errors: those of file_flush_keep_errors(),
 * if the data is still pending */
MUST_CHECK int file_store_guard(struct file_store *store,
                                struct file_writer writer,
                                bool must_commit,
                                bool *ret_has_promised);

/* Call before a lock can pass to another client: keep all promises, and commit
 * the data of all open files. Data that cannot be stored, or whose shard is
 * down, is left behind under its lease. That of the inode `flushed` (0: none)
 * becomes late if the caller has failed to flush it. Errors: those of
 * file_store_commit() that file_error_is_transient() matches; those of
 * session_order_flush() */
MUST_CHECK int file_store_hand_over(struct file_store *store, uint64_t flushed);

/* Call file_flush() on the inode's file if file_close() has left it with
 * pending data. Otherwise do nothing. */
MUST_CHECK int file_store_commit_closed(struct file_store *store, uint64_t ino);

/* Whether file_close() has left data pending in any file. While commits are
 * failing, only promised bytes count. */
bool file_store_has_closed(struct file_store *store);

/* For each of SHARDS_MAX shards, the op position (session_last_deferred()) of
 * its oldest pending data, or UINT64_MAX if it has none. */
void file_store_dirty_since(struct file_store *store, uint64_t *ret_since);

/* The error with which a shard refuses promised data that is still pending, or
 * 0. */
int file_store_refusal(struct file_store *store);

/* The lease under which the inode was owned is ending. Pending data that the
 * next flush leaves behind is committed only if no other client writes first.
 */
void file_store_disowned(struct file_store *store, uint64_t ino);

/* Whether a thread that has been busy since `since_ms` probably waits for nodes
 * that are down. */
bool file_store_is_stalled(struct file_store *store, int64_t since_ms);

/* Whether the inode has pending data that is not late. Other clients must wait
 * for such data. */
bool file_store_has_buffered(struct file_store *store, uint64_t ino);

/* Whether the inode has pending data that a close has promised. */
bool file_store_has_promise(struct file_store *store, uint64_t ino);

/* Whether it has such data, and is below this data version without it. */
bool file_store_is_behind(struct file_store *store,
                          uint64_t ino,
                          uint64_t version);

/* Call before a lost session is replaced. Other mounts may have written to
 * files since. The pending data of such files is lost, which is reported like
 * any other commit error. */
void file_store_session_lost(struct file_store *store);

/* A deferred op of this mount removes the inode's last name. If its pending
 * data arrives later than that op, it is not missed, and needs no conflict
 * file. */
void file_store_note_removal(struct file_store *store, uint64_t ino);

/* The inode has been removed and is not open. Drop its pending data as soon as
 * no crash can leave the inode with a name. */
void file_store_discard(struct file_store *store, uint64_t ino);

/* Whether any data is not yet committed. */
bool file_store_has_unsaved(struct file_store *store);

/* Call `visit`, with no lock held, for each file that has such data. */
typedef void file_unsaved_cb(void *context, uint64_t ino, uint64_t n_bytes);
void file_store_visit_unsaved(struct file_store *store,
                              file_unsaved_cb *visit,
                              void *context);

/* Current memory use and read cache counters. */
struct file_store_stats {
    uint64_t write_bytes; /* size of the buffers of data not yet durable */
    uint64_t read_bytes;  /* size of the cached chunks */
    uint64_t hits;        /* cumulative; see struct read_cache_stats */
    uint64_t misses;
    uint64_t copied_bytes;      /* copied from cached chunks to readers */
    uint64_t n_extents_fetched; /* from the shards, cumulative */
    unsigned write_window;      /* see io_window.h */
    unsigned read_window;
};
void file_store_get_stats(struct file_store *store,
                          struct file_store_stats *ret_stats);

struct file;

/* Get a reference to the inode's file, creating it on first use. The file is
 * freed after the last file_put(), once nothing is pending.
 * Errors: -ENOMEM */
MUST_CHECK int file_get(struct file_store *store,
                        uint64_t ino,
                        struct file **ret_file);
void file_put(struct file *file); /* NULL is allowed */

/* Get a reference to the inode's file if it exists; otherwise return NULL. */
struct file *file_find(struct file_store *store, uint64_t ino);

/* Mark the file as just created, empty, by this mount. Its layout need not be
 * fetched, and file_defer_attr() works until its first close, fsync or commit.
 * Call after file_get(), before any other function. */
void file_created(struct file *file, const struct file_attr *attr);

/* Set the storage policy for subsequent writes (common/object/policy.h). The
 * initial value, 0, selects the store's default. Call at open, before the first
 * write. */
void file_set_policy(struct file *file, uint32_t policy);

/* Announce about `size` bytes of sequential writes. If they fill a stripe of
 * larger blocks, and memory allows, their objects get those blocks. */
void file_expect_stream(struct file *file, uint64_t size);

/* Count the handles that are open for writing. A commit that is taken while
 * there are none counts as a close in the feed of changes.
 *
 * The last function returns whether the caller must report a close instead:
 * this was the last such handle, the file has been changed while one was open,
 * and no such commit is going to follow. The feed places that commit by its
 * ctime, which is therefore raised to the inode's, `ctime_ns`. */
void file_add_writer(struct file *file);
void file_note_change(struct file *file);
bool file_remove_writer(struct file *file, int64_t ctime_ns);

bool file_has_writers(struct file *file);

/* Whether a close is still to follow a change. */
bool file_is_unfinished(struct file *file);

/* Let no commit count as a close, because the caller reports that itself. */
void file_report_no_close(struct file *file);

/* Whether the flush error `rc` would also affect other files of the shard:
 * -ETIMEDOUT, -EHOSTUNREACH or -EINTR. */
bool file_error_is_transient(int rc);

/* Pass in the attributes that the shard returned at lookup, getattr or open.
 * Cached extents are dropped if the data version has changed, unless this mount
 * made the change. */
void file_revalidate(struct file *file, const struct file_attr *attr);

/* Whether the data version has changed beneath data that is or may be late, for
 * a reason that is not known yet. */
bool file_may_be_overtaken(struct file *file);

/* Discard late data that can never be committed because another client has
 * written to the file, so that it does not hide that write. Call this after
 * file_revalidate(); reads call it themselves. It needs an RPC only if
 * file_may_be_overtaken(). The loss is reported like one of writeback.
 * Without `waits_for_nodes`, it does nothing while a flush of the file has
 * stalled. Errors: those of file_meta.commit() */
MUST_CHECK int file_drop_overtaken(struct file *file, bool waits_for_nodes);

/* Apply pending writes to the shard's attributes, giving the size, allocated
 * bytes and mtime that applications on this mount must see. The sum of
 * `allocated` and `unwritten` is the file's space, which a commit does not
 * change, unless `is_space_estimated` is set. Needs no RPC. */
void file_overlay_attr(struct file *file, struct file_attr *attr);

/* Count that space exactly. This may load the layout. It commits the file if
 * changes are pending between its preallocated ranges.
 * Errors: -EAGAIN the file keeps changing; -ERR_NEEDS_SHARD it cannot be
 * committed now; those of file_read() and file_flush() */
MUST_CHECK int file_count_space(struct file *file, uint64_t *ret_space);

/* Load the first page of the file's layout, including inline data, unless some
 * page is cached. `*ret_fetched` is set if none was; `*ret_version` is the data
 * version of the layout. Errors: those of file_read() */
MUST_CHECK int file_load_layout(struct file *file,
                                bool *ret_fetched,
                                uint64_t *ret_version);

/* pread(2). `*ret_length` is shorter at the end of the file. Holes are zeros;
 * an unreadable range is -EIO, never zeros.
 * Errors: -EIO, -ETIMEDOUT, -EHOSTUNREACH, -ENOENT, -ENOMEM */
MUST_CHECK int file_read(struct file *file,
                         uint64_t offset,
                         size_t length,
                         uint8_t *target,
                         size_t *ret_length);

/* pwrite(2), all or nothing. With `append`, write at the current end of the
 * file (O_APPEND). May block until stripes are stored and memory is free.
 * Errors: -EFBIG, -ENOMEM; -EIO, -ENOSPC, -ETIMEDOUT, -EHOSTUNREACH if earlier
 *         data of this file could not be stored (reported once). */
MUST_CHECK int file_write(struct file *file,
                          uint64_t offset,
                          size_t length,
                          const uint8_t *source,
                          bool append);

/* The thread has written to the file. 0: the kernel has, for any process. */
void file_note_writer(struct file *file, pid_t thread);

/* Whether any process has written to the file after the writer's moment, and
 * has not flushed it. */
bool file_is_written_after(struct file *file, struct file_writer writer);

/* Commit pending data, making it durable and visible to other mounts. Errors
 * from background writeback are reported here, once, like close(2) on NFS. */
MUST_CHECK int file_flush(struct file *file);

/* Variant of file_flush() for a caller that may ignore the result. Background
 * writeback errors are left for other callers, and data loss is also reported
 * to the next caller. */
MUST_CHECK int file_flush_keep_errors(struct file *file);

/* close(2) of a file that no other mount can access. Unlike file_flush(),
 * leaves the data pending and only reports background writeback errors. If the
 * cluster might refuse the data (file_promise.c), calls file_flush() instead.
 */
MUST_CHECK int file_close(struct file *file);

/* Call before file_close(). If the pending data later conflicts with another
 * client's change, it is kept beside this name. `origin` is copied. */
void file_set_origin(struct file *file, const struct file_origin *origin);

/* A call has failed to save the pending data, or a lease has ended during a
 * change. That data is committed only if no other client writes first. */
void file_set_late(struct file *file);

/* Call when fsync(2) begins, before it commits the data of closed files. A few
 * pages of this file then go inline with that data. If such calls recur, closes
 * keep that data small. */
void file_expect_sync(struct file *file);

/* Call before a write with O_SYNC. Its few pages then go inline even if another
 * thread flushes them first, and so need no room for blocks. */
void file_expect_synced_write(struct file *file);

/* fsync(2): as file_flush(), but a few pages go inline, which is faster. */
MUST_CHECK int file_fsync(struct file *file);

/* As file_fsync(), for an op that gives the file a name and will be deferred.
 * If the file is new and small, and no other mount can access it, the commit of
 * its data is deferred too. With `may_await`, data that a close has promised
 * stays pending, and its commit is later put before that op
 * (session_awaiting()). The op must be conditional on the data version in
 * `*ret_version`. */
MUST_CHECK int file_prepare_name(struct file *file,
                                 bool may_await,
                                 uint64_t *ret_version);

/* The shard has rejected a deferred commit of the inode. Its data is lost,
 * which is reported like any other commit error. Does not wait. */
void file_store_commit_rejected(struct file_store *store, uint64_t ino);

/* The shard has rejected the inode's deferred creation. Its data is lost, and
 * all further calls on it fail. Does not wait. */
void file_store_creation_rejected(struct file_store *store, uint64_t ino);

/* Whether the file's last flush has failed. */
bool file_has_failed(const struct file *file);

/* Whether written data has been lost since the last call with this counter, so
 * that each descriptor's fsync(2) can report it. Updates `*n_seen`. */
bool file_check_losses(struct file *file, uint64_t *n_seen);

/* Have the shard pack data that file_fsync() has committed inline, if enough
 * has accumulated. If a handle was closed (`is_closed`), the threshold is
 * FILE_INLINE_MAX. A failure loses no data and is not reported. */
void file_compact(struct file *file, bool is_closed);

/* truncate(2); `mtime_ns` is the new mtime. */
MUST_CHECK int file_truncate(struct file *file,
                             uint64_t size,
                             int64_t mtime_ns);

/* Buffer attribute changes of a new file (file_created()) until its first
 * commit. This saves an RPC, and other mounts see the file appear with its
 * final attributes. Errors of that commit are reported as data errors.
 *
 * `is_alone`: no other mount can access the file, so it still counts as new
 * after file_close(). Returns false if the file is not new; the caller must
 * then set the attributes itself. */
bool file_defer_attr(struct file *file,
                     const struct file_set *set,
                     bool is_alone);

/* Get the attributes buffered by file_defer_attr() that are not yet committed.
 */
void file_deferred_attr(struct file *file, struct file_set *ret_set);

/* Commit the file if file_defer_attr() has buffered attributes. Call before
 * submitting an op on its inode. */
MUST_CHECK int file_commit_deferred_attr(struct file *file);

/* Record that utimensat(2) has set the mtime, so that a later flush does not
 * change it. */
void file_mtime_was_set(struct file *file);

/* fallocate(2). */
MUST_CHECK int file_allocate(struct file *file,
                             uint64_t offset,
                             uint64_t length,
                             unsigned how);

/* copy_file_range(2) by sharing extents; falls back to copying bytes where
 * they cannot be shared, as between policies, and for small files. Errors as
 * file_read() and file_write(). */
MUST_CHECK int file_clone(struct file *source,
                          uint64_t source_offset,
                          struct file *file,
                          uint64_t offset,
                          uint64_t length,
                          uint64_t *ret_length);

/* The block size reported to applications (st_blksize). */
constexpr unsigned FILE_BLOCK_SIZE = 4096;

/* lseek(2) with SEEK_DATA or SEEK_HOLE. As on a local disk, a block with any
 * data is all data. Errors: -ENXIO, and as file_read(). */
MUST_CHECK int file_seek(struct file *file,
                         uint64_t offset,
                         int whence,
                         uint64_t *ret_offset);

/* Count the bytes of a range that have no data, also beyond the file's end.
 * Errors: as file_read(). */
MUST_CHECK int file_count_holes(struct file *file,
                                uint64_t offset,
                                uint64_t length,
                                uint64_t *ret_size);

/* As file_read(), but the result is in `view`, which must be empty. Only some
 * of `buffer` may be written to. The caller closes the view soon, because its
 * chunks cannot be evicted; after an error it is empty. */
MUST_CHECK int file_read_view(struct file *file,
                              uint64_t offset,
                              size_t length,
                              uint8_t *buffer,
                              struct read_view *view);

struct fetch_piece;

/* fetch_pieces(), retried for as long as objio_must_retry() requires.
 * Errors: also -EINTR */
MUST_CHECK int file_store_fetch(struct file_store *store,
                                struct fetch_piece *pieces,
                                size_t n);

/* Start reading pieces of the files that a reader of a tree is expected to read
 * next (READ_TREE), and reorder them. */
void file_store_expect(struct file_store *store,
                       struct fetch_piece *pieces,
                       size_t n);

/* How many bytes of such files should be read ahead at most. */
uint64_t file_store_expected_max(struct file_store *store);

/* The next four are for a file that no other mount can access. Its changes are
 * pending like written data, and are committed with it. */

/* As file_truncate() and file_allocate(). All modes but ALLOCATE_PUNCH
 * preallocate their range.
 * Errors: -ERR_NEEDS_SHARD the file's size is not known, the change cannot be
 * promised, or it should free space at once; -EINVAL; those of file_write() */
MUST_CHECK int file_defer_truncate(struct file *file, uint64_t size);
MUST_CHECK int file_defer_allocate(struct file *file,
                                   uint64_t offset,
                                   uint64_t length,
                                   unsigned how);

/* If the file has pending data, whose commit sets the mtime, make it set this
 * one, which is not 0. Returns false if it has none, or must be flushed first.
 */
bool file_defer_mtime(struct file *file, int64_t mtime_ns, int64_t ctime_ns);

/* Forget what file_defer_attr() has buffered, except the mtime, and buffer no
 * more. Returns false if a commit in progress has some of it. */
bool file_stop_deferring_attr(struct file *file);

/* ------------------------------------------------------------ expired locks */

/* Register a request that changes the file. Call before checking its locks.
 * Errors: -EIO  Fenced requests are still in progress, or the file does not
 * exist; nothing is registered.
 */
MUST_CHECK int file_begin_change(struct file *file);
void file_end_change(struct file *file);

/* A lock on the file has expired. Discard the file's uncommitted writes, which
 * the next write, close or fsync reports as -EIO, and fence the registered
 * requests. Must be called before the mount adopts a new session. */
void file_fence(struct file *file);

/* Whether requests that are in progress must not change the file. */
bool file_is_fenced(struct file *file);

/* A lock on the file ends because a descriptor is closed. If the last flush has
 * failed, its data may be committed only while no other mount has written. */
void file_unlocked(struct file *file);
