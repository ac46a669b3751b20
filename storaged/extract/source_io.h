/* A struct block_io over data directories, so that objio reads from them as it
 * does from nodes. Any k blocks of a stripe are sufficient. Placement is
 * ignored: all directories are searched for each block.
 *
 * The disks serve the started reads in parallel. For one thread. */
#pragma once

#include <stddef.h>

#include "common/object/block_io.h"
#include "common/object/placement.h"
#include "storaged/extract/block_source.h"

struct source_io {
    struct block_io io;            /* must be the first member */
    struct block_source **sources; /* borrowed: n_sources of them */
    size_t n_sources;
    struct block_op *first; /* borrowed: queued reads, linked by `impl` */
    struct block_op **last; /* tail of the queue */
    uint64_t n_damaged;     /* blocks that failed their checksums, so far */
};

/* Only reads are supported; puts and syncs fail with -EIO. */
void source_io_init(struct source_io *io,
                    struct block_source **sources,
                    size_t n_sources);

/* Create the placement that objio needs with a source_io. Errors: -ENOMEM */
MUST_CHECK int source_io_placement(struct placement **ret_placement);
