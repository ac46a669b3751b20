/* A file as the programs of this mount see it. Private to this folder.
 *
 * A byte is looked up, newest first, in `active` (recently written), `flushing`
 * (being committed) and `layout` (committed). The view owns the cache of the
 * committed file, and only reads the pending data. Every function that takes a
 * view needs its lock held. */
#pragma once

#include "common/state_machine.h"

#include "client/data/layout_map.h"
#include "client/data/pending.h"
#include "client/data/readahead.h"
#include "client/file/file_store.h"
#include "client/file/sync_route.h"

constexpr uint64_t FILE_SIZE_MAX = (uint64_t)INT64_MAX;

/* The loading_offset while no thread fetches the layout. */
constexpr uint64_t LOADING_NONE = UINT64_MAX;

/* What is cached of the committed file. */
enum file_known_state {
    KNOWN_NOTHING,
    KNOWN_ATTR,
    KNOWN_LAYOUT /* `attr`, and parts of the layout at layout_version */
};

/* The committed data that is inline: see file_inline.c. */
struct file_inlined {
    struct extent_map ranges HINT; /* committed since the last packing */
    uint64_t end HINT;             /* of the last inline write */
    int64_t pack_after_ms HINT;    /* earliest next packing; clock_mono_ms() */
    struct sync_route route HINT;
    int64_t routed_ns HINT;   /* when an fsync took that route; 0: none has */
    bool is_known HINT;       /* little is inline apart from `ranges` */
    bool is_synced_here HINT; /* has small synced writes of this mount */
};

/* The committed preallocated ranges of a file that has several: see
 * file_reserved.c. */
struct file_ranges {
    struct extent_map map CACHED;
    struct file_attr attr CACHED; /* when they were read */
};

struct file_view {
    struct file_store *store REBUILT; /* borrowed */
    uint64_t ino REBUILT;
    pthread_mutex_t *lock REBUILT; /* borrowed: the file's; guards all below */
    const struct pending *active REBUILT;   /* borrowed */
    const struct pending *flushing REBUILT; /* borrowed */

    state_id known_state CACHED;              /* enum file_known_state */
    struct file_attr attr SAVED_AS(has_attr); /* latest from the shard */
    struct layout_map layout CACHED;
    uint64_t layout_version CACHED; /* data version of layout */
    uint64_t layout_base CACHED;    /* see layout_fetch.c */
    uint64_t fetched_size CACHED;   /* file size when layout was fetched */
    /* Of the first page that is being fetched. */
    uint64_t loading_offset TRANSIENT;
    pthread_cond_t changed; /* signaled when that becomes LOADING_NONE */
    struct file_inlined inlined HINT;
    struct file_ranges ranges CACHED;
    struct readahead readahead HINT;
};

struct file_view *file_view(struct file *file);

static inline bool file_view_has_attr(const struct file_view *view)
{
    return view->known_state != KNOWN_NOTHING;
}

static inline bool file_view_has_layout(const struct file_view *view)
{
    return view->known_state == KNOWN_LAYOUT;
}

/* The file size that applications on this mount see. If `attr` is not known,
 * the result covers only the pending data. */
uint64_t file_view_size(const struct file_view *view);

/* No byte from this offset on is preallocated, or about to be. */
uint64_t file_view_preallocated_end(const struct file_view *view);

/* The reserved bytes that a write to the range would fill, as far as the cache
 * can tell. */
uint64_t file_view_count_reserved(const struct file_view *view,
                                  uint64_t offset,
                                  uint64_t length);

/* Set the space in `attr`, which has the size and an estimate of the allocated
 * bytes with the pending changes. See file_overlay_attr(). */
void file_view_overlay_space(struct file_view *view,
                             const struct file_attr *committed,
                             struct file_attr *attr);

/* The latest ctime that is known, apart from that of `active`. */
int64_t file_view_ctime(const struct file_view *view);

/* Whether the generation removes or overwrites committed data. */
bool file_view_is_destroyed_by(const struct file_view *view,
                               const struct pending *pending);

/* The location of a contiguous range of file data. */
struct file_piece {
    uint64_t length;        /* of the range, in bytes */
    struct source *source;  /* borrowed; NULL: `data`, or a hole */
    uint64_t source_offset; /* of the first byte */
    uint64_t run;           /* bytes in the whole extent of the source */
    const uint8_t *data;    /* bytes in memory; NULL: `source`, or a hole */
    bool is_unknown;        /* the layout must be loaded first */
};

/* The bytes offset..end-1 of an extent, or of a hole if that is NULL. */
struct file_piece file_piece_of(const struct map_extent *extent,
                                uint64_t offset,
                                uint64_t end);

/* Look up the contiguous range that starts at `offset`, up to `end`. */
void file_view_find(const struct file_view *view,
                    uint64_t offset,
                    uint64_t end,
                    struct file_piece *ret_piece);

/* Fetch the attributes and the layout of a range, as far as they are not
 * cached. Other ranges may be dropped. The file's lock must be held; it is
 * released during the RPCs. Errors: those of get_layout(); -EPROTO; -ENOMEM */
MUST_CHECK int file_view_load(struct file_view *view,
                              uint64_t offset,
                              uint64_t length);

/* Store the attributes that the shard returned for a change by this mount. */
void file_view_set_attr(struct file_view *view, const struct file_attr *attr);

/* The shard has committed `write`, and returned `attr`. */
void file_view_commit(struct file_view *view,
                      const struct file_write *write,
                      const struct file_attr *attr);

/* The shard has removed from..to-1 (nothing if they are equal), and returned
 * `attr`. */
void file_view_cut(struct file_view *view,
                   uint64_t from,
                   uint64_t to,
                   const struct file_attr *attr);

/* Start a layout, with no byte known yet, of the file as `attr` describes it.
 * The old one must have been dropped. */
void file_view_begin_layout(struct file_view *view,
                            const struct file_attr *attr);

void file_view_drop_layout(struct file_view *view);

/* Drop the cached attributes, and the layout with them. */
void file_view_drop_attr(struct file_view *view);

/* Drop the cached layout if a later data version of the file is known. */
void file_view_drop_old_layout(struct file_view *view);

/* Note a small synced write, and return whether it may be committed inline.
 * `is_urgent`: a lock waits for it. */
bool file_view_admit_inline(struct file_view *view, bool is_urgent);

/* For an fsync of `length` bytes that may go inline: whether an object is
 * faster. The lock is held. */
bool file_view_prefers_object(struct file_view *view, size_t length);

/* Whether the range includes all of the file and of its preallocation, and
 * nothing is pending. The attributes then tell what it holds. */
bool file_view_is_all(const struct file_view *view,
                      uint64_t offset,
                      uint64_t length);
