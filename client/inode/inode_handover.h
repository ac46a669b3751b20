/* Passing to another process what the table knows of the kernel's caches. No
 * attributes are fresh afterwards, and no inode is owned. */
#pragma once

#include "client/inode/inode.h"
#include "client/ledger/ledger.h"

/* List the inodes that the kernel has in the ledger, which may be NULL. */
void inode_table_set_ledger(struct inode_table *table, struct ledger *ledger);

void inode_table_save(struct inode_table *table,
                      struct arena *arena,
                      Gabion__SavedMount *saved);

/* Errors: -ENOMEM */
MUST_CHECK int inode_load(struct inode_table *table,
                          const Gabion__SavedInode *saved);

/* Set the last known attributes of an inode that has none. */
void inode_load_attr(struct inode *inode, const Gabion__Attr *attr);

/* An interrupted call may have created the inode, which the kernel does not
 * have yet. It counts as open until inode_end_creation(), so that no heartbeat
 * lets the shard free it. Errors: -ENOMEM */
MUST_CHECK int inode_load_creation(struct inode_table *table, uint64_t ino);
void inode_end_creation(struct inode_table *table, uint64_t ino);

/* When inode_load() has loaded it, by clock_mono_ms(), or 0. */
int64_t inode_loaded_ms(struct inode *inode);

/* The same if the kernel was then moving it (inode_name_set_moving()). */
int64_t inode_inherited_move_ms(struct inode *inode);

/* The kernel has the inode. If a crash has lost its lookup count, that becomes
 * 1. The kernel's FORGET has at least that count. */
void inode_adopt(struct inode_table *table, uint64_t ino);
