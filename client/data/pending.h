/* One generation of a file's written but uncommitted data.
 *
 * `map` locates the data: in uncommitted objects or, for a small file, in the
 * buffer `small` at its file offset. The other bytes of that buffer must not be
 * committed, because another mount may have changed them. Deferred truncation
 * and hole punching (*cuts*) hide older data, but not that of their own
 * generation. Not thread-safe: guarded by the file's lock. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/buf.h"

#include "client/data/extent_map.h"
#include "client/data/file_types.h"
#include "client/data/stripe_log.h"

/* Zero-initialise; release with pending_clear(). May be moved by assignment. */
struct pending {
    struct extent_map map SAVED_AS(piece); /* onto log objects and `small` */
    struct source *small REBUILT;          /* counted, or NULL */
    size_t small_size REBUILT; /* end of the written bytes in `small` */
    /* Owned, each counted: all that this generation wrote to, even if unused
     * now. */
    struct log_object **objects REBUILT;
    size_t n_objects REBUILT; /* in use */
    /* At most this many bytes of `map` are still in the ledger of a crashed
     * process: see flush_inherited.c. */
    uint64_t inherited_size REBUILT;
    uint64_t end;   /* minimum file size; 0: no constraint */
    bool sets_size; /* truncated: the size is exactly `end` */
    struct extent_map holes SAVED_AS(piece); /* where older data is removed */
    struct extent_map preallocated SAVED_AS(piece); /* by fallocate(2) */
    int64_t mtime_ns;    /* of the last write or later setattr; 0: unchanged */
    struct file_set set; /* its mtime is kept in mtime_ns */
    struct file_basis basis; /* used if some of the data is late */
    bool is_fenced;          /* its lock has expired: must not be resent */
    /* Written under an exclusive lease, which is ending. */
    bool is_exclusive REBUILT;
    bool is_pinned;    /* its bytes stay in memory: see file_promise.c */
    uint64_t promised; /* the space granted for pinned data; 0: none */
    uint64_t n_losses; /* session_n_data_losses() when it began */
};

bool pending_is_empty(const struct pending *pending);
void pending_clear(struct pending *pending);

/* Drop all data and attributes, but keep the objects, whose stripes may be in
 * flight. */
void pending_discard(struct pending *pending);

/* The total size of its objects and inherited bytes, including those that were
 * overwritten. */
uint64_t pending_logged_bytes(const struct pending *pending);

/* log_object_pin() and log_object_retire() for all its objects. */
bool pending_pin(const struct pending *pending);
void pending_retire(const struct pending *pending);

/* Whether it removes or overwrites any of the first `size` bytes. */
bool pending_changes_below(const struct pending *pending, uint64_t size);

/* An inline extent for the start of what follows the first `at` bytes of a
 * pending extent. It borrows the bytes, which must stay in memory. */
struct extent pending_inline_piece(const struct map_extent *mapped,
                                   uint64_t at);

/* Whether nodes may hold blocks of its objects. */
bool pending_was_sent(const struct pending *pending);

/* Give the small buffer room for `size` bytes. `force`: as in
 * write_memory_take(). Errors: those of write_memory_take_small() */
MUST_CHECK int pending_reserve_small(struct pending *pending,
                                     struct write_memory *memory,
                                     size_t size,
                                     bool force);

/* Write to the small buffer, which must have room. Errors: -ENOMEM */
MUST_CHECK int pending_write_small(struct pending *pending,
                                   size_t offset,
                                   const uint8_t *data,
                                   size_t length);

/* Release the small buffer, to which `map` no longer refers. */
void pending_drop_small(struct pending *pending);

/* Remember that bytes were appended to the object. Errors: -ENOMEM */
MUST_CHECK int pending_add_object(struct pending *pending,
                                  struct log_object *object);

/* Drop the pending data and preallocation in [from, to), to punch a hole or, if
 * `to` is UINT64_MAX, to truncate. Errors: -ENOMEM the data is unchanged */
MUST_CHECK int pending_drop_range(struct pending *pending,
                                  uint64_t from,
                                  uint64_t to);

bool pending_has_cuts(const struct pending *pending);

/* The end of the last range that it preallocates, or 0. */
uint64_t pending_preallocated_end(const struct pending *pending);

/* The file's size with this generation, if it is `older_size` without. */
uint64_t pending_file_size(const struct pending *pending, uint64_t older_size);

/* The number of bytes below `size` that the holes hide. */
uint64_t pending_hidden_bytes(const struct pending *pending, uint64_t size);

/* Set the pending mtime and ctime to the current time, after a data change.
 * Whatever the clock says, the ctime becomes later than it was, and later than
 * `known_ns`, the file's ctime without these changes. */
void pending_touch(struct pending *pending, int64_t known_ns);

/* Record an attribute change that is newer than everything pending. The ctime
 * becomes later than `known_ns`, as in pending_touch(). */
void pending_set(struct pending *pending,
                 const struct file_set *set,
                 int64_t known_ns);

/* Copy into `set` the attributes of `older` that `set` does not specify. */
void file_set_add_older(struct file_set *set, const struct file_set *older);

/* Merge `older` into `pending`, whose data takes precedence, and empty `older`.
 * Errors: -ENOMEM some of the older data is lost */
MUST_CHECK int pending_merge_older(struct pending *pending,
                                   struct pending *older);
