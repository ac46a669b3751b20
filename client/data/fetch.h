/* Parallel reads of several object ranges, shared between the calling thread
 * and the I/O threads. Ranges that are close together in one object are read as
 * one, whatever their order in the file. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/object/objio.h"

#include "client/data/io_window.h"
#include "client/data/read_cache.h"

/* A range to read from one object. */
struct fetch_piece {
    struct object_info object;
    uint64_t offset; /* in the object */
    size_t length;   /* with use_cache, must stay within one chunk */
    uint8_t *target; /* borrowed */
    bool use_cache;  /* read the whole chunk for later readers */
};

struct fetch_env {
    struct objio *objio;      /* borrowed */
    struct io_window *window; /* borrowed */
    struct read_cache *cache; /* borrowed */
};

/* Read all pieces, and reorder them.
 * Errors: the first error of objio_read(); -ENOMEM */
MUST_CHECK int fetch_pieces(const struct fetch_env *env,
                            struct fetch_piece *pieces,
                            size_t n);

/* Append the range to an array of common/array.h, as one piece for each of its
 * chunks. Out of memory, the rest is left out. */
void fetch_add_chunks(const struct fetch_piece *range,
                      struct fetch_piece **pieces,
                      size_t *n);

/* Start loading what a sequential reader is going to need. A whole chunk is
 * loaded if it has a piece with `use_cache`, or if the pieces cover much of it.
 * It is a guess if they cover less than half. The other pieces are loaded as
 * parts. Each piece must stay within one chunk, and needs no target. Reorders
 * the pieces. */
void fetch_ahead(struct read_cache *cache,
                 struct fetch_piece *pieces,
                 size_t n,
                 enum read_need need);
