/* The block store of a node: immutable blocks on a local filesystem.
 *
 *   DIR/segments/   append-only segment files, the authoritative data
 *                   (segment.h, record.h)
 *   DIR/index.db    maps each block to its place (segment and offset); rebuilt
 *                   from the segments when missing or damaged (block_index.h)
 *
 * Invariants
 * 1. A put that has returned survives a process crash. It survives power loss
 *    after a block_store_sync() that started later.
 * 2. No read returns bytes of another block or from another place. Every read
 *    verifies the record's header and returns the checksums in it, with which
 *    the reader verifies the bytes.
 * 3. A place in a segment is used only once. Deletion only erases it.
 * 4. A deletion is recorded in the log, on stable storage, before anything is
 *    erased. Thus neither a power loss nor an index rebuild leaves a block
 *    in the index whose bytes were erased.
 * 5. A block that is moved or replaced is on stable storage at its new place
 *    before it is erased at the old one.
 * 6. After a failed write or sync the store writes nothing more, because the
 *    state of the kernel's pages is unknown. Reads continue. A write that
 *    fails because it has to read a bad sector is repeated in a new segment.
 *
 * All functions are thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/buf.h"
#include "common/err.h"
#include "common/object_id.h"
#include "storaged/block/disk_scheduler.h"
#include "storaged/block/segment/disk.h"
#include "storaged/block/segment/segment.h"

struct block_store;

struct block_store_options {
    /* borrowed: an existing directory used only by the store */
    const char *dir;
    /* borrowed: the path of an index outside `dir`, which must then have a
     * stamp (index_stamp.h); NULL: DIR/index.db */
    const char *index;
    uint64_t reserve;      /* bytes of the filesystem that puts leave free */
    uint32_t segment_size; /* bytes, 0: SEGMENT_SIZE_MAX; at least 2 MiB */
    struct disk *disk;     /* borrowed for the life of the store; NULL:
                              disk_system() */
};

/* Open the store and recover the state that the previous process left. A
 * damaged index is deleted and rebuilt. The partial record of an interrupted
 * put is dropped.
 *
 * Errors, described in `msg`: -EINVAL invalid segment_size; -EIO, -ENOSPC,
 * -ENOMEM and others of the filesystem */
MUST_CHECK int block_store_open(const struct block_store_options *options,
                                struct block_store **ret_store,
                                struct errmsg *msg);

/* Sync and close. No other call may be in progress. NULL is allowed. */
void block_store_close(struct block_store *store);

/* Verify a block against its checksums and store it. Repeating a put with the
 * same key and bytes succeeds, and replaces the stored block if that is found
 * damaged. A failed put leaves nothing behind.
 *
 * Errors: -EINVAL  length not in 1..RECORD_PAYLOAD_MAX or not that of the iov
 *         -EBADMSG the bytes do not match the checksums
 *         -EEXIST  the key is stored with different bytes
 *         -ENOSPC  only the reserve is free
 *         -EIO     the disk failed, now or earlier
 *         -ENOMEM */
MUST_CHECK int block_store_put(struct block_store *store,
                               const struct block_key *key,
                               const struct block_payload *payload);

/* Like block_store_put(), for a block whose write allows more data to be
 * deleted. It may use part of the reserve (see space_take()). */
MUST_CHECK int block_store_put_using_reserve(
    struct block_store *store,
    const struct block_key *key,
    const struct block_payload *payload);

/* Like block_store_put(), but past the page cache if direct_io_suits_put(). It
 * then waits for the disk, and so do concurrent puts. One call at a time. */
MUST_CHECK int block_store_put_direct(struct block_store *store,
                                      const struct block_key *key,
                                      const struct block_payload *payload);

/* A range of a block. From `start` on, `buf` has the block's bytes
 * `offset`..`offset + length - 1`. */
struct block_piece {
    struct buf *buf;       /* owned: buf_unref() it */
    size_t start;          /* 0 from block_store_get() */
    uint32_t block_length; /* of the whole block */
    uint32_t offset;       /* a multiple of CHECKSUM_UNIT */
    uint32_t length;       /* to the end of a unit or of the block */
    uint32_t checksums[RECORD_UNITS_MAX]; /* of the units in buf */
};

/* Read the checksum units of a block that contain the `length` bytes (at least
 * 1) at `offset`, truncated at the block's end. The bytes are NOT verified; the
 * reader must do that. With `cached`, read only from the page cache. A miss
 * starts readahead, so that a later call without `cached` waits less.
 *
 * Errors: -EINVAL  `offset` is past the block's end, or `length` is 0
 *         -ENOENT  no such block
 *         -EBADMSG its record is damaged or truncated (logged once per block)
 *         -EAGAIN  with `cached`: the read would block on the disk
 *         -EIO, -ENOMEM */
MUST_CHECK int block_store_get(struct block_store *store,
                               const struct block_key *key,
                               uint32_t offset,
                               uint32_t length,
                               bool cached,
                               struct block_piece *ret_piece);

/* Make all puts and deletions that have returned durable. Concurrent callers
 * share one sync.
 * Errors: -EIO the disk failed, now or earlier: blocks put since the last
 *         successful sync may be lost. */
MUST_CHECK int block_store_sync(struct block_store *store);

/* Whether so much is unsynced that a put may soon have to wait for a sync. */
bool block_store_is_sync_due(const struct block_store *store);

/* Delete all blocks of these objects, durably, in a turn of DISK_DELETE. Their
 * space returns in the background. Works on a full disk. An object without
 * blocks is not an error. `*ret_n_blocks` counts the removed blocks and is also
 * set on failure.
 *
 * Errors: -EINVAL more than BLOCK_STORE_DELETE_MAX objects; -EIO, -ENOSPC,
 *         -ENOMEM some blocks may remain, and the caller should retry */
constexpr unsigned BLOCK_STORE_DELETE_MAX = 4096;
MUST_CHECK int block_store_delete_objects(struct block_store *store,
                                          const struct object_id *objects,
                                          size_t n_objects,
                                          uint64_t *ret_n_blocks);

/* Return the space of all deleted blocks now, at full speed.
 * Errors: -EAGAIN a reader of the index delays the removal of a segment; -EIO,
 *         -ENOSPC, -ENOMEM and others of open(2) */
MUST_CHECK int block_store_reclaim(struct block_store *store);

/* What is known about a block's integrity. The index stores these values. */
enum block_damage {
    DAMAGE_NONE,
    DAMAGE_FOUND,       /* see block_store_mark_damaged() */
    DAMAGE_UNREFERENCED /* see block_store_mark_unreferenced() */
};

struct block_info {
    struct block_key key;
    /* current location (segment.h); while the store is open, later puts of the
     * object get greater places */
    uint64_t place;
    uint32_t length; /* bytes */
    enum block_damage damage;
};

/* Return up to `limit` blocks in key order after `after` (NULL: from the
 * first). Fewer than `limit` means that there are no more.
 * Errors: -EIO, -ENOMEM */
MUST_CHECK int block_store_list(struct block_store *store,
                                const struct block_key *after,
                                size_t limit,
                                struct block_info *ret_blocks,
                                size_t *ret_n);

/* Return up to `limit` blocks in place order after `after` (0: from the first).
 * With `damaged`, return only blocks marked as damaged.
 * Errors: -EIO, -ENOMEM */
MUST_CHECK int block_store_walk(struct block_store *store,
                                uint64_t after,
                                bool damaged,
                                size_t limit,
                                struct block_info *ret_blocks,
                                size_t *ret_n);

/* Return a lower bound for the places of all future puts. It ends the runs
 * (object_runs.h), so call it rarely. */
uint64_t block_store_next_place(struct block_store *store);

/* Return the scheduler of the store's disk; borrowed. */
struct disk_scheduler *block_store_scheduler(struct block_store *store);

/* Like disk_scheduler_wait(), for work that frees space. That does not wait on
 * a nearly full disk. */
struct disk_turn block_store_wait_to_free(struct block_store *store,
                                          enum disk_work kind);

/* Delete these blocks, at most BLOCK_STORE_DELETE_MAX, at their listed places.
 * A block that has been put again since it was listed remains. `*ret_n_blocks`
 * counts the removed blocks and is also set on failure.
 * Errors: those of block_store_delete_objects() */
MUST_CHECK int block_store_delete_blocks(struct block_store *store,
                                         const struct block_info *blocks,
                                         size_t n,
                                         uint64_t *ret_n_blocks);

/* Like block_store_delete_blocks(), for copies that are surplus under a
 * placement that may change. Waits until no thread holds the store
 * (block_store_lock_placement()), then calls `is_allowed` to confirm that the
 * placement still applies. Returns -EAGAIN if `is_allowed` returns false. */
MUST_CHECK int block_store_delete_surplus(struct block_store *store,
                                          const struct block_info *blocks,
                                          size_t n,
                                          bool (*is_allowed)(void *context),
                                          void *context,
                                          uint64_t *ret_n_blocks);

/* Take and release a shared lock that excludes block_store_delete_surplus(). A
 * thread that reports blocks as present to other nodes, which will rely on them
 * under a newer placement, holds the lock from before it reads the placement
 * until it has checked the blocks. */
void block_store_lock_placement(struct block_store *store);
void block_store_unlock_placement(struct block_store *store);

/* Read a block from the disk and verify it. The block is dropped from the page
 * cache before and after the read, so that it neither comes from memory nor
 * displaces other readers' data.
 * Errors: -ENOENT the block is no longer at its place; -EBADMSG it is damaged;
 *         -EIO the disk cannot read it; -EMFILE, -ENOMEM its state is
 *         unknown */
MUST_CHECK int block_store_check(struct block_store *store,
                                 const struct block_info *block);

/* Like block_store_check(), with one long read, for the first of `n` blocks in
 * place order and those near it. Returns their number, at least 1. */
size_t block_store_check_run(struct block_store *store,
                             const struct block_info *blocks,
                             size_t n,
                             int *ret_results);

/* Mark a block as damaged until it is put again or deleted. It stays readable,
 * because its other checksum units may be intact and needed.
 * Errors: -EIO, -ENOSPC, -ENOMEM */
MUST_CHECK int block_store_mark_damaged(struct block_store *store,
                                        const struct block_info *block);

/* Like block_store_mark_damaged(), for a damaged block that no file needs. */
MUST_CHECK int block_store_mark_unreferenced(struct block_store *store,
                                             const struct block_info *block);

/* Return how many blocks have been marked since the store was opened. */
uint64_t block_store_n_marked(const struct block_store *store);

/* Look up a block, verify it as block_store_check() does, and mark it if it is
 * damaged. A marked block is not read again.
 * Errors: those of block_store_check() and block_store_mark_damaged() */
MUST_CHECK int block_store_verify(struct block_store *store,
                                  const struct block_key *key);

/* Reclaim space that erasing could not free because live blocks are too close
 * to dead ones: move some blocks of a mostly dead segment to the end of the
 * log. `*ret_bytes` is the amount moved, 0 if no segment is worth compacting.
 * A call beside another one gets -EAGAIN.
 * Errors: -EIO, -ENOSPC, -ENOMEM */
MUST_CHECK int block_store_compact(struct block_store *store,
                                   uint64_t *ret_bytes);

/* The first id of each user's variables. The index stores these values. */
enum block_variable {
    BLOCK_VAR_SCRUBBER = 1,
    BLOCK_VAR_INVENTORY = 100,
    BLOCK_VAR_DB_SCRUBBER = 200,
    BLOCK_VAR_DISK_ERRORS = 300,
    BLOCK_VAR_ALARM = 400,
    BLOCK_VAR_REBUILD = 500,
    BLOCK_VAR_STAMP = 900,
};

/* Set and read the `n` variables from `id` on: numbers that, like the marks of
 * damaged blocks, are kept until the index is lost. They change together or not
 * at all, and a power failure can undo the change. A variable that was never
 * set reads as 0. Errors: -EIO, -ENOSPC, -ENOMEM */
MUST_CHECK int block_store_set_variables(struct block_store *store,
                                         uint32_t id,
                                         const uint64_t *values,
                                         uint32_t n);
MUST_CHECK int block_store_get_variables(struct block_store *store,
                                         uint32_t id,
                                         uint32_t n,
                                         uint64_t *ret_values);

/* Counters since the store was opened. */
struct block_counts {
    uint64_t puts;      /* blocks that were stored or already present */
    uint64_t put_bytes; /* bytes of those blocks */
    uint64_t gets;      /* reads of blocks or of pieces of them */
    uint64_t get_bytes;
    uint64_t deletes; /* blocks */
};

struct block_store_stats {
    uint64_t total;       /* bytes of the filesystem */
    uint64_t available;   /* bytes that puts may still take */
    uint64_t headroom;    /* for those that use the reserve */
    uint64_t reserve;     /* bytes that puts leave free */
    uint64_t used;        /* bytes of segments, and of an index in DIR */
    uint64_t filesystem;  /* equal for stores that share one filesystem */
    uint64_t n_blocks;    /* live */
    uint64_t block_bytes; /* sum of the live blocks' lengths */
    uint64_t instance;    /* random id, new for each open */
    struct block_counts counts;
};

/* Waits for no background work. Errors: -EIO and others of fstatvfs(3) */
MUST_CHECK int block_store_stats(struct block_store *store,
                                 struct block_store_stats *ret_stats);

/* Return the latency metrics of syncs; borrowed. */
struct metric_calls;
const struct metric_calls *block_store_syncs(const struct block_store *store);

/* Return the random id that the store drew when it was opened. */
uint64_t block_store_instance(const struct block_store *store);

/* Return the id of the previous instance, if that one was closed cleanly and
 * all blocks in its index were found when the store was opened. Otherwise
 * return 0: any block may be missing. */
uint64_t block_store_previous_instance(const struct block_store *store);

/* What a restart, clean or not, can have lost. A store that was rolled back
 * reports the values of its older state. */
struct block_history {
    uint64_t last_instance; /* the one before this; 0: unknown */
    uint64_t intact_end;    /* it has lost no block below this place */
    uint64_t log_end; /* all blocks that have been put are below this place */
};
void block_store_get_history(struct block_store *store,
                             struct block_history *ret_history);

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
 * index is deleted, so that the next start rebuilds it. */
void block_store_prepare_exit(struct block_store *store);
