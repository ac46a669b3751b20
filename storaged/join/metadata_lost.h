/* A node that has lost its metadata and still has its blocks: the directory
 * `meta` was removed, or was a disk of its own.
 *
 * Its replicas have voted and acknowledged, so they must not begin anew as
 * those of a new cluster do. The node gets a new incarnation and takes part as
 * one that has come later: the others give it new replicas, and find its
 * blocks. */
#pragma once

#include <stdbool.h>

#include "common/err.h"
#include "storaged/state/superblock.h"

/* Before anybody has been told of the incarnation: see whether the metadata is
 * lost, and if so do the above. Errors, told in `msg`: of the disk */
MUST_CHECK int metadata_lost_heed(struct superblock *superblock,
                                  struct errmsg *msg);

/* There is metadata: from now on it is lost when it is missing. Errors,
 * likewise */
MUST_CHECK int metadata_lost_beware(const struct superblock *superblock,
                                    struct errmsg *msg);

/* Whether the file that records the above exists with the wrong content. It
 * counts nevertheless, and metadata_lost_beware() writes it again. */
bool metadata_lost_has_damaged_mark(const struct superblock *superblock);
