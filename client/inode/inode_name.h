/* The name under which the kernel last got an inode. Only a hash of it is kept.
 * Thread-safe. */
#pragma once

#include "client/inode/inode.h"

/* The hash of a name in a directory; never 0. */
uint64_t inode_name_hash(uint64_t parent, const char *name);

/* Record the name that the kernel is about to get for the inode. */
void inode_name_set(struct inode *inode, uint64_t parent, const char *name);

/* As inode_name_set(), after this mount has renamed the inode. `ino` need not
 * be in the table. */
void inode_name_move(struct inode_table *table,
                     uint64_t ino,
                     uint64_t parent,
                     const char *name);

/* Record that a call may be using the inode's name in `parent`, which was
 * resolved after `stamp`. inode_export_name() does this for a cached name. */
void inode_name_use(struct inode *inode, uint64_t parent, inode_stamp stamp);

/* Whether a call may have used such a name after `since_ms`, a time of
 * clock_mono_ms(), and another mount may have removed the name since. Returns
 * true only once for each name. */
bool inode_name_take_outdated(struct inode *inode, int64_t since_ms);

/* Make the kernel request the directory's attributes whenever it resolves a
 * path through it, until `until_ms`, a time of clock_mono_ms(). */
void inode_name_watch_walks(struct inode_table *table,
                            uint64_t directory,
                            int64_t until_ms);

/* End the watch with the same arguments early. Other watches continue. */
void inode_name_unwatch_walks(struct inode_table *table,
                              uint64_t directory,
                              int64_t until_ms);

/* Whether `index` is named NAME-shm, and `log` is NAME-wal beside it. */
bool inode_name_is_wal_of(struct inode_table *table,
                          uint64_t log,
                          uint64_t index);
