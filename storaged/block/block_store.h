/* The block store of a node: immutable blocks on a local filesystem.
 *
 *   DIR/segments/   append-only segment files: the truth (segment.h, record.h)
 *   DIR/index.db    which block lies where: rebuilt from the segments when it
 *                   is missing or damaged (block_index.h)
 *
 * Invariants
 *  1. A put that has returned survives the death of the process; after a
 *     block_store_sync() that began later it survives the loss of power.
 *  2. No read returns bytes of another block or from another place: every read
 *     checks the record's header, and hands out the checksums found in it, by
 *     which the reader checks the bytes.
 *  3. A place in a segment is used once. Deleting only erases.
 *  4. A deletion is a record in the log before anything is erased, so that no
 *     rebuild brings a block back. Like a put it survives the loss of power
 *     after the next sync.
 *  5. A block that moves to another place is on stable storage there before it
 *     is erased at the old one.
 *  6. After a failed write or sync nothing more is written: what the kernel
 *     did with the pages is unknown. Reads go on.
 *
 * All functions may be called by many threads at once. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buf.h"
#include "common/err.h"
#include "common/object_id.h"
#include "storaged/block/segment/disk.h"
#include "storaged/block/segment/segment.h"

struct block_store;

struct block_store_options {
    const char *dir;       /* borrowed: an existing directory of ours alone */
    uint64_t reserve;      /* bytes of the filesystem that puts leave free */
    uint32_t segment_size; /* bytes, 0: SEGMENT_SIZE_MAX; at least 2 MiB */
    struct disk *disk;     /* borrowed for the life of the store; NULL:
                              disk_system() */
};

/* Open the store, recovering what the last process left. A damaged index is
 * moved aside and rebuilt; the tail of a put that was cut short is dropped.
 * Errors, told in `msg`: -EINVAL segment_size; -EIO, -ENOSPC, -ENOMEM and
 * others of the filesystem */
MUST_CHECK int block_store_open(const struct block_store_options *options,
                                struct block_store **ret_store,
                                struct errmsg *msg);

/* Sync and close. No other call may be under way. NULL is allowed. */
void block_store_close(struct block_store *store);

/* Store a block, after checking it against its checksums. The same key with the
 * same bytes again succeeds; a stored block that is found damaged then is
 * replaced. Nothing of a block that could not be stored is left.
 * Errors: -EINVAL  length not in 1..RECORD_PAYLOAD_MAX or not that of the iov
 *         -EBADMSG the bytes do not match the checksums
 *         -EEXIST  the key is stored with other bytes
 *         -ENOSPC  full up to the reserve
 *         -EIO     the disk failed, now or earlier
 *         -ENOMEM */
MUST_CHECK int block_store_put(struct block_store *store,
                               const struct block_key *key,
                               const struct block_payload *payload);

/* The same for what lets more be deleted: some of the reserve may be taken for
 * it (see space_take()). */
MUST_CHECK int block_store_put_for_room(struct block_store *store,
                                        const struct block_key *key,
                                        const struct block_payload *payload);

/* A piece of a block: bytes `offset`..`offset + length - 1` of it, which are
 * those of `buf` from its start. */
struct block_piece {
    struct buf *buf;       /* owned: buf_unref() it */
    uint32_t block_length; /* of the whole block */
    uint32_t offset;       /* a multiple of CHECKSUM_UNIT */
    uint32_t length;       /* to the end of a unit or of the block */
    uint32_t checksums[RECORD_UNITS_MAX]; /* of the units in buf */
};

/* Read the units of a block that hold `length` bytes (at least 1) from
 * `offset`; cut at the block's end. The bytes have NOT been checked: that is
 * the reader's part. With `cached` only what is in the page cache is read; for
 * what is not there the disk is set to work, so that the call without it waits
 * less.
 * Errors: -EINVAL  `offset` is behind the block's end, or `length` 0
 *         -ENOENT  no such block
 *         -EBADMSG its record is damaged or cut off (logged once per block)
 *         -EAGAIN  with `cached`: it would have to wait for the disk
 *         -EIO, -ENOMEM */
MUST_CHECK int block_store_get(struct block_store *store,
                               const struct block_key *key,
                               uint32_t offset,
                               uint32_t length,
                               bool cached,
                               struct block_piece *ret_piece);

/* Read a block from the disk and check it.
 * Errors: -ENOENT, -EBADMSG damaged (logged once per block), -EIO */
MUST_CHECK int block_store_verify(struct block_store *store,
                                  const struct block_key *key);

/* Make all puts and deletions that have returned durable. Callers at the same
 * time share one sync. Errors: -EIO the disk failed, now or earlier: blocks put
 * since the last success may be lost. */
MUST_CHECK int block_store_sync(struct block_store *store);

/* Forget all blocks of these objects, give back their space, and remove
 * segments without live blocks. Works on a full disk. Objects without blocks
 * are no error. `*ret_n_blocks`, also set on failure, counts those removed.
 * Errors: -EINVAL more than BLOCK_STORE_DELETE_MAX objects; -EIO, -ENOSPC,
 * -ENOMEM: some may not be deleted, ask again */
#define BLOCK_STORE_DELETE_MAX 4096u
MUST_CHECK int block_store_delete_objects(struct block_store *store,
                                          const struct object_id *objects,
                                          size_t n_objects,
                                          uint64_t *ret_n_blocks);

struct block_info {
    struct block_key key;
    uint64_t place;  /* where it lies now (segment.h): for as long as the store
                        is open, what is put later gets a greater one */
    uint32_t length; /* bytes */
    bool is_damaged; /* see block_store_mark_damaged() */
};

/* Up to `limit` blocks in key order behind `after`; NULL: from the first. Fewer
 * than `limit`: there are no more.
 * Errors: -EIO, -ENOMEM */
MUST_CHECK int block_store_list(struct block_store *store,
                                const struct block_key *after,
                                size_t limit,
                                struct block_info *ret_blocks,
                                size_t *ret_n);

/* Up to `limit` blocks in the order of their places behind `after`, 0: from the
 * first; with `damaged` only those that are marked so. Errors as
 * block_store_list() */
MUST_CHECK int block_store_walk(struct block_store *store,
                                uint64_t after,
                                bool damaged,
                                size_t limit,
                                struct block_info *ret_blocks,
                                size_t *ret_n);

/* Where what is put from now on lies, or above it. */
uint64_t block_store_next_place(struct block_store *store);

/* Grows with each block that is put or read by others than the node itself. */
uint64_t block_store_activity(const struct block_store *store);

/* Delete these blocks, at most BLOCK_STORE_DELETE_MAX, from their places: what
 * has been put anew since they were listed stays. `*ret_n_blocks`, also set on
 * failure, counts those removed. Errors as block_store_delete_objects() */
MUST_CHECK int block_store_delete_blocks(struct block_store *store,
                                         const struct block_info *blocks,
                                         size_t n,
                                         uint64_t *ret_n_blocks);

/* The same for copies that are surplus by rules which may change. While nobody
 * holds the store, `may` is asked whether they still hold; -EAGAIN: no. */
MUST_CHECK int block_store_delete_surplus(struct block_store *store,
                                          const struct block_info *blocks,
                                          size_t n,
                                          bool (*may)(void *context),
                                          void *context,
                                          uint64_t *ret_n_blocks);

/* Whoever tells others that the store has blocks, so that they rely on it by
 * newer rules, holds it from before he looks at the rules until he has looked
 * at the blocks. Any number at a time. */
void block_store_hold(struct block_store *store);
void block_store_let_go(struct block_store *store);

/* Read a block from the disk itself, not from memory, and check it. Neither
 * takes memory from what others read.
 * Errors: -ENOENT it is not at its place any more; -EBADMSG damaged; -EIO the
 * disk cannot read it; -EMFILE, -ENOMEM nothing is known */
MUST_CHECK int block_store_check(struct block_store *store,
                                 const struct block_info *block);

/* Remember that a block is damaged, until it is put again or deleted. It can
 * still be read, since its other units may be sound and wanted.
 * Errors: -EIO, -ENOSPC, -ENOMEM */
MUST_CHECK int block_store_mark_damaged(struct block_store *store,
                                        const struct block_info *block);

/* Somebody has read a block and found it damaged: check it as
 * block_store_check() does, and mark it if it is so. Errors: those of both */
MUST_CHECK int block_store_suspect(struct block_store *store,
                                   const struct block_key *key);

/* Give back space that erasing could not, since live blocks lie too close to
 * dead ones: bring some of a segment that is mostly dead to the end of the log.
 * `*ret_bytes` is what was brought there, 0 when nothing is worth it.
 * Errors: -EIO, -ENOSPC, -ENOMEM */
MUST_CHECK int block_store_compact(struct block_store *store,
                                   uint64_t *ret_bytes);

/* Numbers that are kept until the index is lost, and with it the marks of
 * damaged blocks; 0 when never put. `id` is the caller's choice, below
 * UINT32_MAX.
 * Errors: -EIO, -ENOSPC, -ENOMEM */
MUST_CHECK int block_store_put_note(struct block_store *store,
                                    uint32_t id,
                                    uint64_t value);
MUST_CHECK int block_store_get_note(struct block_store *store,
                                    uint32_t id,
                                    uint64_t *ret_value);

/* What has been done since the store was opened. */
struct block_counts {
    uint64_t puts;      /* blocks that were stored, or were there already */
    uint64_t put_bytes; /* of them */
    uint64_t gets;      /* reads of blocks or of pieces of them */
    uint64_t get_bytes;
    uint64_t deletes; /* blocks */
};

struct block_store_stats {
    uint64_t total;       /* bytes of the filesystem */
    uint64_t available;   /* bytes that puts may still take */
    uint64_t reserve;     /* bytes that they leave free */
    uint64_t used;        /* bytes on the disk of segments and index */
    uint64_t filesystem;  /* equal for stores that share one filesystem */
    uint64_t n_blocks;    /* live */
    uint64_t block_bytes; /* their lengths */
    uint64_t instance;    /* random, of this opening */
    struct block_counts counts;
};

/* Errors: -EIO and others of fstatvfs(3) */
MUST_CHECK int block_store_stats(struct block_store *store,
                                 struct block_store_stats *ret_stats);

/* How long syncs have taken. Borrowed. */
struct metric_calls;
const struct metric_calls *block_store_syncs(const struct block_store *store);

/* See block_store_stats. */
uint64_t block_store_instance(const struct block_store *store);

/* The instance that this one continues: it was closed cleanly, and all blocks
 * that its index lists were found when the store was opened. 0: there is none,
 * and any block may be missing. */
uint64_t block_store_previous_instance(const struct block_store *store);

/* Check that some of the segments, in turn, are still the files
 * that the store has written, and return why the store has failed, if it has.
 * Reads no data. A failed store must be opened again.
 * Errors, described in `msg`:
 *   -ESTALE   a segment was removed, replaced or truncated
 *   -EBADMSG  the index is damaged
 *   -ENOSPC, -EDQUOT  a sync has found the disk full
 *   -EIO, -EROFS and others of the disk */
MUST_CHECK int block_store_check_files(struct block_store *store,
                                       struct errmsg *msg);

/* Prepare a failed store for the process to end without closing it: a damaged
 * index is moved aside, so that the next start rebuilds it. */
void block_store_abandon(struct block_store *store);
