/* Whether the databases of all shards of a cluster contradict one another,
 * found in another way than `gabion fsck` does (ctl/fsck/crossings.h): by SQL
 * on all of them together. */
#pragma once

#include <stddef.h>

#include "common/err.h"
#include "storaged/meta/check/meta_check.h"

/* Check what meta_check() cannot see in one shard: that names lead to inodes
 * wherever these are, that an inode has as many names as its nlink says, a
 * directory one, where its parent is, and that directories form one tree. All
 * names and inodes are copied to a temporary database on disk.
 *
 * The databases are read one after another: each is as at one moment, but all
 * of them together only when nothing changes them; what a transaction has
 * locked is passed over. On success the caller clears `*ret_findings`. Errors:
 * -EIO, -ENOSPC, -ENOMEM, -EBADMSG not even readable */
MUST_CHECK int cluster_oracle(struct meta_db *const dbs[],
                              size_t n,
                              struct meta_findings *ret_findings);
