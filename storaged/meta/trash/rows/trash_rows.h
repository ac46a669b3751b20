/* The trash in a shard's database (docs/design/trash.md):
 *
 *   trash(ino, key)   a name that the inode has lost; see TrashEntry
 *   trash_rule(ino)   see TrashRule
 *   trash_move(ino, number)   see TrashMove
 *   trash_undo        see TrashUndo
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
 * been lowered already. `series_ns` is as in Unlink. */
MUST_CHECK int trash_record(struct meta_db *db,
                            const struct meta_inode *inode,
                            uint64_t parent,
                            const ProtobufCBinaryData *name,
                            int64_t now_ns,
                            int64_t series_ns);

/* Note that the inode is about to move to `new_parent`. */
MUST_CHECK int trash_note_move(struct meta_db *db,
                               const struct meta_inode *inode,
                               uint64_t new_parent,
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

/* Delete the rule and the moves of a directory that is freed. */
MUST_CHECK int trash_forget_directory(struct meta_db *db, uint64_t ino);

/* Apply the op. Errors, after which nothing has changed: see ChangeTrash */
MUST_CHECK int trash_change(struct meta_db *db, const Gabion__ChangeTrash *op);
