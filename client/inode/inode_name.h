/* The name under which the kernel last got an inode. Thread-safe. */
#pragma once

#include "client/inode/inode.h"

/* The hash of a name in a directory; never 0. */
uint64_t inode_name_hash(uint64_t parent, const char *name);

/* Record the name that the kernel is about to get for the inode. */
void inode_name_set(struct inode *inode, uint64_t parent, const char *name);

/* The inode that the kernel last got under the name, or 0. */
uint64_t inode_name_find(struct inode_table *table,
                         uint64_t parent,
                         const char *name);

/* That inode if it is a directory, and 0 after inode_name_let_go(). */
uint64_t inode_name_find_directory(struct inode_table *table,
                                   uint64_t parent,
                                   const char *name);

/* Record that nothing depends on the kernel's entry of the name. */
void inode_name_let_go(struct inode_table *table,
                       uint64_t parent,
                       const char *name);

/* Record that the kernel has no entry of the inode, unless it has been given
 * one since that time of clock_mono_ms(). Returns whether it has not. */
bool inode_name_drop_older(struct inode *inode, int64_t since_ms);

/* Record that the kernel drops its entry of the name. */
void inode_name_drop(struct inode_table *table,
                     uint64_t parent,
                     const char *name);

/* The inode's name, if any, and the last known owner and policy. */
struct file_origin inode_name_origin(struct inode *inode);

/* file_set_origin() with that name, for the inode's file. */
void inode_name_set_origin(struct inode *inode, struct file *file);

/* As inode_name_set(), after this mount has renamed the inode. `ino` need not
 * be in the table. */
void inode_name_move(struct inode_table *table,
                     uint64_t ino,
                     uint64_t parent,
                     const char *name);

/* Record that a call may be using the inode's name in `parent`, which was
 * resolved after `stamp`. inode_export_name() does this for a cached name. */
void inode_name_use(struct inode *inode, uint64_t parent, inode_stamp stamp);

/* If another mount may have removed such a name, return until when calls may
 * have used it, a time of clock_mono_ms(). Otherwise, and when called again for
 * the same name, return 0. */
int64_t inode_name_take_outdated(struct inode *inode);

/* Whether the inode is a directory that the kernel may have in another parent.
 */
bool inode_name_must_move(struct inode *inode, uint64_t parent);

/* Record that the kernel may fail to move the directory to its latest name, or
 * that it has succeeded. `ino` need not be in the table. */
void inode_name_set_moving(struct inode_table *table,
                           uint64_t ino,
                           bool is_moving);

/* Call after a rename between directories, with inode_name_hash() of the names
 * that it has moved. The kernel makes one such call at a time, and an earlier
 * process may have served the lookups of the first. Any directory that is still
 * recorded under these names then counts as moving. */
void inode_name_doubt_inherited(struct inode_table *table,
                                uint64_t hash,
                                uint64_t other_hash);

/* Whether `index` is named NAME-shm, and `log` is NAME-wal beside it. */
bool inode_name_is_wal_of(struct inode_table *table,
                          uint64_t log,
                          uint64_t index);

/* Whether the inode has a name that LMDB gives to its lock file: lock.mdb, or
 * NAME-lock. */
bool inode_name_is_lmdb_lock(struct inode_table *table, uint64_t ino);

/* Whether `lock` has such a name, and `data` is data.mdb, or NAME, beside it.
 */
bool inode_name_is_lmdb_data_of(struct inode_table *table,
                                uint64_t data,
                                uint64_t lock);

/* For messages: the path at which the inode was last found, relative to the
 * mount. Directories that are unknown or do not fit are left out at its start.
 * It is "?" if the name is unknown. `size` exceeds NAME_MAX. */
void inode_name_path(struct inode_table *table,
                     uint64_t ino,
                     char *ret_path,
                     size_t size);

/* Whether `database` is named NAME, and the name or inode is NAME-journal
 * beside it. */
bool inode_name_is_journal(struct inode_table *table,
                           uint64_t parent,
                           const char *name,
                           uint64_t database);
bool inode_name_is_journal_of(struct inode_table *table,
                              uint64_t journal,
                              uint64_t database);
