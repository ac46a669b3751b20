/* A struct block_io over data directories, so that objio reads from them as
 * from nodes: any k blocks of a stripe, wherever they are, will do. Which
 * directory a block should be in does not matter: all are looked through.
 * The disks read at the same time what has been started. For one thread. */
#pragma once

#include <stddef.h>

#include "common/object/block_io.h"
#include "common/object/placement.h"
#include "storaged/extract/block_source.h"

struct source_io {
    struct block_io io;            /* first */
    struct block_source **sources; /* borrowed: n_sources of them */
    size_t n_sources;
    struct block_op *first; /* borrowed: reads that wait, linked by `impl` */
    struct block_op **last; /* where the next one goes */
    uint64_t n_damaged;     /* blocks that failed their checksums, so far */
};

/* Only reads are done; puts and syncs fail with -EIO. */
void source_io_init(struct source_io *io,
                    struct block_source **sources,
                    size_t n_sources);

/* The placement that objio needs with it. Errors: -ENOMEM */
MUST_CHECK int source_io_placement(struct placement **ret_placement);
