/* Notes of files that the rewriter is to look at. A file may be noted for
 * nothing, or be gone by then. */
#pragma once

#include <stdint.h>

#include "common/err.h"

struct meta_db;

enum meta_rewrite_why {
    META_REWRITE_FRAGMENTS = 1, /* it has got short extents */
    META_REWRITE_CODING = 2,    /* its objects may have another code than its
                                   policy asks for */
};

/* Extents of objects that are shorter are fragments of a larger file. */
#define META_FRAGMENT_MAX (256u << 10)

/* Note the file. */
MUST_CHECK int meta_rewrite_note(struct meta_db *db,
                                 uint64_t ino,
                                 enum meta_rewrite_why why);

/* Note a file that has got bytes of `source`: they have another code than they
 * should if the source is noted for that. */
MUST_CHECK int meta_rewrite_note_copy(struct meta_db *db,
                                      uint64_t source,
                                      uint64_t ino);

/* Take the note back, unless the file has been noted again since `mark`. */
MUST_CHECK int meta_rewrite_settle(struct meta_db *db,
                                   uint64_t ino,
                                   uint64_t mark);
