/* Handles a node that has lost its metadata but still has its blocks: the
 * directory `meta` was removed, or was on a separate disk.
 *
 * The node's replicas have voted and acknowledged entries, so they must not
 * restart empty like those of a new cluster. The node gets a new incarnation
 * and joins like a node that was added later. The other nodes assign it new
 * replicas and find its blocks. */
#pragma once

#include "common/err.h"
#include "storaged/state/superblock.h"

/* Check whether the metadata is lost. If so, give the node a new incarnation
 * and make it join as a late node. Call before the incarnation is sent to any
 * peer.
 * Errors, described in `msg`: those of the disk */
MUST_CHECK int metadata_lost_check(struct superblock *superblock,
                                   struct errmsg *msg);

/* Write a marker file recording that metadata exists. From then on, missing
 * metadata counts as lost.
 * Errors, described in `msg`: those of the disk */
MUST_CHECK int metadata_lost_write_marker(const struct superblock *superblock,
                                          struct errmsg *msg);

/* Whether the marker file exists but has the wrong content. Such a marker still
 * counts, and metadata_lost_write_marker() rewrites it. */
bool metadata_lost_has_damaged_marker(const struct superblock *superblock);
