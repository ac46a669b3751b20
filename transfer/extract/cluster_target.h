/* Extracts to a path in a cluster, without taking a snapshot. */
#pragma once

#include "cli/admin/tree_path.h"

#include "transfer/extract/extract.h"
#include "transfer/receive/receive.h"

/* Write the tree to an empty directory, or under a temporary name that becomes
 * `path` at the end.
 *
 * Errors, described in the extraction's `msg`: -EEXIST; -ENOENT the parent is
 * missing; those of receive_records() */
MUST_CHECK int cluster_target_write(struct extraction *extraction,
                                    const struct tree_path *path,
                                    struct receive_config config,
                                    struct receive_totals *ret_totals);
