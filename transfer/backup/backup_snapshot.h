/* The snapshots that `gabion send --to` stores. Errors are as in command.h. */
#pragma once

#include "transfer/backup/backup_record.h"

/* Select the present state of a directory: in a mirror the recovery point, and
 * elsewhere a new snapshot. */
MUST_CHECK int backup_snapshot_choose(const struct backup_record *record,
                                      struct tree_path *directory,
                                      char ret_name[NAME_MAX + 1]);

/* Check that the snapshot was not taken while the tree, or a mirror in it, was
 * half received. Errors: also -EINPROGRESS */
MUST_CHECK int backup_snapshot_check(const struct backup_record *record,
                                     const Gabion__Snapshot *snapshot,
                                     uint64_t root);

/* Delete the snapshots that the job has taken and that nothing holds. */
MUST_CHECK int backup_snapshot_clean(const struct backup_record *record,
                                     struct errmsg *msg);
