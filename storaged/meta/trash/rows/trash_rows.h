/* The trash in a shard's database (docs/design/trash.md):
 *
 *   trash(ino, key)   a name that the inode has lost; see TrashEntry
 *   trash_rule(ino)   see TrashRule
 *   trash_total       one row: the number of entries and the sum of their sizes
 *
 * An inode with an entry exists and is no orphan. An inode with neither a name
 * nor an entry is an orphan.
 *
 * Writer's thread only. All functions may fail with the errors of SQLite. */
#pragma once

#include "storaged/meta/db/meta_inode.h"

/* Whether the shard records removed names. Any thread. */
bool trash_is_on(const struct meta_db *db);
MUST_CHECK int trash_turn(struct meta_db *db, bool is_on);

/* Record that the inode has lost a name, if the trash is on. Its link count has
 * been lowered already. */
MUST_CHECK int trash_record(struct meta_db *db,
                            const struct meta_inode *inode,
                            uint64_t parent,
                            const ProtobufCBinaryData *name,
                            int64_t now_ns);

/* Check that the inode has an entry. Errors: -ENOENT */
MUST_CHECK int trash_check_kept(struct meta_db *db, uint64_t ino);

/* Check that the inode has this entry, and can get a name for it.
 * Errors: -ENOENT, -EMLINK */
MUST_CHECK int trash_check_restore(struct meta_db *db,
                                   const struct meta_inode *inode,
                                   const ProtobufCBinaryData *key);

/* Delete an entry, if it exists, of an inode that gets a name. */
MUST_CHECK int trash_take(struct meta_db *db,
                          uint64_t ino,
                          const ProtobufCBinaryData *key);

/* Delete the rule of a directory, if it has one. */
MUST_CHECK int trash_delete_rule(struct meta_db *db, uint64_t ino);

/* Apply the op. Errors, after which nothing has changed: see ChangeTrash */
MUST_CHECK int trash_change(struct meta_db *db, const Gabion__ChangeTrash *op);
