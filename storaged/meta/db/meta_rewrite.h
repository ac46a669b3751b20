/* The rewriter's work queue: *notes* of files that it should examine. A noted
 * file may turn out to need no work, or may have been deleted. */
#pragma once

#include <stdint.h>

#include "common/err.h"

struct meta_db;

enum meta_rewrite_reason {
    META_REWRITE_FRAGMENTS = 1, /* the file has gained short extents */
    /* the erasure code of its objects may differ from that of its policy */
    META_REWRITE_CODING = 2,
    /* as META_REWRITE_FRAGMENTS, but only in the noted regions */
    META_REWRITE_REGIONS = 4,
    /* with META_REWRITE_CODING: all its data is to be in this tier */
    META_REWRITE_HOT = 8,
    META_REWRITE_COLD = 16,
    /* never stored: the file is in use, so only its worst parts are merged */
    META_REWRITE_SWEEP = 256,
};

/* An extent in an object that is shorter than this counts as a fragment of a
 * larger file. */
constexpr unsigned META_FRAGMENT_MAX = 256u << 10;

/* A file that is larger than one region has its fragments noted by region, so
 * that the rewriter does not read all its extents. */
constexpr uint64_t META_REGION_SIZE = (uint64_t)1 << 30;

/* Note the region that contains `offset`. The caller also queues the file for
 * META_REWRITE_REGIONS. Needs FEATURE_LEVEL_WHOLE_FILES. */
MUST_CHECK int meta_rewrite_note_region(struct meta_db *db,
                                        uint64_t ino,
                                        uint64_t offset);

/* Queue the file for the rewriter. */
MUST_CHECK int meta_rewrite_enqueue(struct meta_db *db,
                                    uint64_t ino,
                                    enum meta_rewrite_reason why);

/* Queue the file for META_REWRITE_HOT or META_REWRITE_COLD, instead of the
 * other. */
MUST_CHECK int meta_rewrite_enqueue_tier(struct meta_db *db,
                                         uint64_t ino,
                                         enum meta_rewrite_reason tier);

/* The file `ino` has received data from `source`. If `source` is noted for
 * META_REWRITE_CODING, note `ino` for the same reason. */
MUST_CHECK int meta_rewrite_enqueue_copy(struct meta_db *db,
                                         uint64_t source,
                                         uint64_t ino);

/* Remove the note and its regions, unless the file has been noted again since
 * `mark`. */
MUST_CHECK int meta_rewrite_dequeue(struct meta_db *db,
                                    uint64_t ino,
                                    uint64_t mark);
