/* The one implementation of link, unlink and rename.
 *
 * A name has two halves, which may be in different shards: the entry in its
 * directory, and the link of its inode. An *edit* changes one half, together
 * with all that depends on it: times, link counts, usage, the trash and pins.
 * Ops within a shard (apply_namespace.c) and the steps of transactions, Publish
 * and Remove (apply_part.c) all consist of these edits.
 *
 * An edit changes its inode in memory, and the caller writes it. It writes all
 * other rows itself, except in a trial (apply.is_trial). It cannot refuse, and
 * fails only as in apply_is_fatal(). A transaction that a release before 0.3
 * has planned passes entries with parent 0 and an empty name. */
#pragma once

#include "storaged/meta/apply/apply_internal.h"
#include "storaged/meta/usage/rows/parents.h"

/* Read an entry regardless of locks. If the name is unused, its `ino` is 0. */
MUST_CHECK int name_edit_get_entry(const struct apply *apply,
                                   uint64_t parent,
                                   const ProtobufCBinaryData *name,
                                   struct meta_dentry *ret_dentry);

/* Make the entry `old` refer to `ino`, or remove it if `ino` is 0. */
MUST_CHECK int name_edit_set_entry(const struct apply *apply,
                                   struct meta_inode *directory,
                                   const struct meta_dentry *old,
                                   uint64_t ino,
                                   uint32_t mode);

/* Make a new file, which has been inserted without a name, a draft. This writes
 * the inode. */
MUST_CHECK int name_edit_begin_draft(const struct apply *apply,
                                     struct meta_inode *inode);

/* Call after name_edit_link(). If the file was a draft, it stops being an
 * orphan. With `resets_version`, its content version becomes 1. */
MUST_CHECK int name_edit_end_draft(const struct apply *apply,
                                   struct meta_inode *inode,
                                   bool resets_version);

/* Errors: -ENOENT the inode is not a draft that Link may name */
MUST_CHECK int name_edit_check_draft(const struct apply *apply,
                                     const struct meta_inode *inode);

/* Check that the inode may get another name. `restores` is as in Link, and may
 * be NULL. Errors: -EPERM, -ENOENT, -EMLINK */
MUST_CHECK int name_edit_check_link(const struct apply *apply,
                                    const struct meta_inode *inode,
                                    const ProtobufCBinaryData *restores);

/* Give the inode another name. `arrives`: set Attr.arrived_ns. */
MUST_CHECK int name_edit_link(const struct apply *apply,
                              struct meta_inode *inode,
                              struct entry_name gained,
                              const ProtobufCBinaryData *restores,
                              bool arrives);

/* Check that the inode may lose a name. `managed_parent` is its directory if
 * the op may remove retained files, or else 0. Errors: -ENOTEMPTY, -EPERM */
MUST_CHECK int name_edit_check_unlink(const struct apply *apply,
                                      const struct meta_inode *inode,
                                      uint64_t managed_parent);

/* Take from the inode a name that is removed or replaced. `series_ns` is as in
 * Unlink, and `is_late` as in Op. */
MUST_CHECK int name_edit_unlink(const struct apply *apply,
                                struct meta_inode *inode,
                                struct entry_name lost,
                                int64_t series_ns,
                                bool is_late);

/* Write an inode after name_edit_unlink(), or free it if nothing keeps it. */
MUST_CHECK int name_edit_put_unlinked(struct apply *apply,
                                      struct meta_inode *inode);

/* Check that the inode may be renamed. Errors: -EPERM */
MUST_CHECK int name_edit_check_move(const struct meta_inode *inode);

/* Replace one name of the inode by another in `new_parent`. */
MUST_CHECK int name_edit_move(const struct apply *apply,
                              struct meta_inode *inode,
                              uint64_t new_parent,
                              struct entry_name lost,
                              struct entry_name gained);

/* The positive errno, or 0, for removing or replacing an inode of this mode. */
uint32_t name_edit_type_error(bool expects_directory, uint32_t mode);
