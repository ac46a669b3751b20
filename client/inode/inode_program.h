/* The files that run as programs on this mount, and those that are known to run
 * on no other (docs/design/leases.md). Thread-safe. */
#pragma once

#include "cluster/meta/program_limits.h"

#include "client/inode/inode.h"

/* Count a handle that is open for execution. Begin before the file's attributes
 * are revalidated. Errors: -ENOMEM */
MUST_CHECK int inode_program_begin(struct inode *inode);
void inode_program_end(struct inode *inode);

/* List the shard's running files, and return their number. If there are any,
 * that is a use of the shard's term. */
size_t inode_program_list(struct inode_table *table,
                          uint32_t shard,
                          uint64_t ret_inos[RUNNING_PROGRAMS_MAX]);

/* A request with this stamp has found that no other mount runs the file or,
 * with `is_for_shard`, any file of its shard. */
void inode_program_note_none(struct inode *inode,
                             inode_stamp request_stamp,
                             bool is_for_shard);

/* False if this mount has owned the file since its creation, or since such a
 * request. */
bool inode_program_may_run_elsewhere(struct inode *inode);
