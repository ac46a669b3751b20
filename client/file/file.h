/* The bytes of files: pending writes, extents, reads, read-ahead.
 *
 * Knows nothing of FUSE and nothing of RPC: object I/O carries the bytes, a
 * `struct file_meta` (vtable) the extents. A file_store is one mount's; a file
 * is one inode's, shared by all its open handles. Thread-safe; calls block.
 *
 * Writes are log-structured. Bytes written are appended to the stripe buffer of
 * an object in the making, and a pending extent remembers where. A full stripe
 * is encoded and sent while the writer goes on. A flush seals the object and
 * commits its extents to the metadata shard. An overwrite is just a newer
 * extent. What is written to a file of at most FILE_INLINE_MAX bytes gathers in
 * memory and is committed as inline extents instead, no byte more than that:
 * another mount may write next to it. So are a few pages of any file that are
 * synced, until they are folded into an object (file_fold.c). */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/object/objio.h"

#include "client/data/file_types.h"

struct file_store_config {
    struct objio *objio;        /* borrowed */
    struct file_meta *meta;     /* borrowed */
    struct objio_policy policy; /* of files that have no other one */
    uint64_t cache_size;        /* bytes of memory for data, at least 32 MiB */
    unsigned n_io_threads;      /* stripes in flight; 0: a good default */
    int64_t writeback_ms;       /* what is older is committed; 0: after 1 s */
    /* Whether the calling thread should end a read that objio_must_retry()
     * would repeat, with -EINTR. May be NULL. */
    bool (*is_interrupted)(void);
};

struct file_store;

/* Errors: -EINVAL cache_size too small; -ENOMEM; -EAGAIN no threads */
MUST_CHECK int file_store_new(const struct file_store_config *config,
                              struct file_store **ret_store);

/* Everything must have been flushed and every file put. */
void file_store_free(struct file_store *store);

/* Flush and make durable everything of the mount (syncfs(2), unmount). The
 * first error is returned, with how many bytes could not be saved in
 * `*ret_lost`; they stay pending and may be tried again. */
MUST_CHECK int file_store_sync(struct file_store *store, uint64_t *ret_lost);

/* Commit everything of the mount that belongs to the shard, UINT32_MAX: to any,
 * oldest first. The first error is returned; each file's own is told to its
 * next caller. */
MUST_CHECK int file_store_commit(struct file_store *store, uint32_t shard);

/* As file_flush(), of an inode's file that file_close() has left with bytes
 * pending; if there is none, nothing is done. */
MUST_CHECK int file_store_commit_closed(struct file_store *store, uint64_t ino);

/* Whether file_close() has left something pending; false while commits fail. */
bool file_store_has_closed(struct file_store *store);

/* Whether bytes cannot be stored until nodes come back. */
bool file_store_lacks_nodes(struct file_store *store);

/* The session is lost: others may have written to files meanwhile. What is
 * pending of these is then lost, which is told like other errors of commits. */
void file_store_lose(struct file_store *store);

/* The inode is gone, and nobody has it open: drop what is pending of it, as
 * soon as no crash can leave it with a name. */
void file_store_discard(struct file_store *store, uint64_t ino);

/* Memory in use now, and what the read cache has done. */
struct file_store_stats {
    uint64_t write_bytes; /* written and not yet stored, by size of buffers */
    uint64_t read_bytes;  /* of cached chunks */
    uint64_t hits;        /* as in struct read_cache_stats, since the start */
    uint64_t misses;
    uint64_t copied_bytes; /* to programs, from chunks */
};
void file_store_get_stats(struct file_store *store,
                          struct file_store_stats *ret_stats);

struct file;

/* The file of an inode, counted: made on first get, freed after the last put
 * when nothing is pending. Errors: -ENOMEM */
MUST_CHECK int file_get(struct file_store *store,
                        uint64_t ino,
                        struct file **ret_file);
void file_put(struct file *file);

/* The file of an inode if there is one, counted; else NULL. */
struct file *file_find(struct file_store *store, uint64_t ino);

/* The file has just been created, empty, by this mount: its layout need not be
 * asked for, and file_hold() works until its first close, fsync or commit. Call
 * after file_get(), before anything else. */
void file_created(struct file *file, const struct file_attr *attr);

/* How the file's bytes are to be stored that are written from now on: see
 * common/object/policy.h; 0, as the store's configuration says, unless told.
 * Due at open, before anything is written. */
void file_set_policy(struct file *file, uint32_t policy);

/* Whether a flush has failed as others at its shard would. */
bool file_is_away(int rc);

/* Tell what the shard said of the file, at lookup, getattr and open: cached
 * extents are dropped when the data version is another, unless it is this
 * mount's own doing. */
void file_revalidate(struct file *file, const struct file_attr *attr);

/* Put what is pending on top of the shard's attributes: size, allocated, mtime
 * as this mount's programs must see them. */
void file_overlay_attr(struct file *file, struct file_attr *attr);

/* Unless it is known already, learn where the file's bytes lie, and those of a
 * small file: the reads that follow need not. Returns whether it was asked for,
 * with the data version of that. Errors: as file_read() */
MUST_CHECK int file_look_up(struct file *file,
                            bool *ret_asked,
                            uint64_t *ret_version);

/* pread(2). `*ret_length` is shorter at the end of the file. Holes are zeros;
 * an unreadable range is -EIO, never zeros.
 * Errors: -EIO, -ETIMEDOUT, -EHOSTUNREACH, -ENOENT, -ENOMEM */
MUST_CHECK int file_read(struct file *file,
                         uint64_t offset,
                         size_t length,
                         uint8_t *target,
                         size_t *ret_length);

/* pwrite(2), all or nothing. `append`: at the end of the file, wherever it is
 * (O_APPEND). May wait for memory, that is for stripes to be stored.
 * Errors: -EFBIG, -ENOMEM; -EIO, -ENOSPC, -ETIMEDOUT, -EHOSTUNREACH when
 * earlier bytes of this file could not be stored (told once). */
MUST_CHECK int file_write(struct file *file,
                          uint64_t offset,
                          size_t length,
                          const uint8_t *source,
                          bool append);

/* Commit what is pending: visible to others afterwards. Errors of the
 * background are told here, once, like close(2) on NFS. */
MUST_CHECK int file_flush(struct file *file);

/* The same for a caller who may not care what comes of it: errors of the
 * background are left for others, and that bytes are lost is told to the next
 * one, too. */
MUST_CHECK int file_show(struct file *file);

/* close(2) of a file that nobody else can look at: as file_flush(), but the
 * bytes stay pending, and only errors of the background are told; unless bytes
 * could not be committed lately. */
MUST_CHECK int file_close(struct file *file);

/* fsync(2): flush, and everything of this file durable. */
MUST_CHECK int file_fsync(struct file *file);

/* file_fsync() before the file's data replaces other data, as by rename(2).
 * Fails with -EIO for as long as the file refers to blocks that are known to be
 * lost, even if that has been reported. */
MUST_CHECK int file_sync_to_replace(struct file *file);

/* Whether written data has been lost since the last call with this counter, so
 * that each descriptor's fsync(2) can report it. Updates `*n_seen`. */
bool file_check_losses(struct file *file, uint64_t *n_seen);

/* Move to an object what file_fsync() has committed inline, if it is much; or,
 * when a handle `is_closed`, more than a small file has. Nothing is lost
 * if that fails, and nobody is told. */
void file_fold(struct file *file, bool is_closed);

/* truncate(2); `mtime_ns` is the new mtime. */
MUST_CHECK int file_truncate(struct file *file,
                             uint64_t size,
                             int64_t mtime_ns);

/* Let attributes that are set of a file in the making go with its first commit:
 * others see the file appear as it will be, and it costs no RPC. Errors of that
 * commit are told as those of the bytes. `is_alone`: nobody else can look at
 * the file, so that file_close() does not end its making. False when the file
 * is not, or no longer, in the making: then it is for the caller to set them.
 */
bool file_hold(struct file *file, const struct file_set *set, bool is_alone);

/* What file_hold() was given and no commit has taken to the shard yet. */
void file_held(struct file *file, struct file_set *ret_set);

/* Commit the file if attributes are held: due before an op on its inode. */
MUST_CHECK int file_settle(struct file *file);

/* utimensat(2) came by: a later flush must not move the mtime. */
void file_mtime_was_set(struct file *file);

/* fallocate(2); `how` as in metadata.proto's Allocate. */
MUST_CHECK int file_allocate(struct file *file,
                             uint64_t offset,
                             uint64_t length,
                             unsigned how);

/* copy_file_range(2) by sharing extents; falls back to copying bytes where
 * they cannot be shared, as between shards or policies. Errors as file_read()
 * and file_write(). */
MUST_CHECK int file_clone(struct file *source,
                          uint64_t source_offset,
                          struct file *file,
                          uint64_t offset,
                          uint64_t length,
                          uint64_t *ret_length);

/* What programs are told to be the size of a block: st_blksize. */
#define FILE_BLOCK_SIZE 4096u

/* lseek(2) with SEEK_DATA or SEEK_HOLE. As on a local disk, a block with any
 * data is all data. Errors: -ENXIO, and as file_read(). */
MUST_CHECK int file_seek(struct file *file,
                         uint64_t offset,
                         int whence,
                         uint64_t *ret_offset);
