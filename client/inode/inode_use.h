/* Tells a file that is *in use* from one that a scanner passes over. The first
 * kind belongs in the hot tier (docs/design/tiers.md).
 *
 * A *visit* is a read that does not continue the one before, some seconds after
 * the last visit. A file is in use after three visits, or while it is open and
 * not being read from beginning to end. Thread-safe. */
#pragma once

#include "client/inode/inode.h"

/* Note a read, or an open as a read of no bytes at offset 0. Unless it
 * `counts`, it is no visit. Returns whether the file is often read. */
bool inode_use_note_read(struct inode *inode,
                         uint64_t offset,
                         uint64_t size,
                         bool counts);

/* Whether the file, which is open, is in use. */
bool inode_use_is_held(struct inode *inode);

/* Whether to ask for the file's return to the hot tier now. That is so again
 * when `era` has changed, and otherwise once an hour. */
bool inode_use_claim_return(struct inode *inode, uint32_t era);
