/* Declarations shared by the files of the state machine.
 *
 * A handler (apply_create(), ...) returns 0 or a negative errno. The errno
 * becomes the op's result, unless it indicates a database failure: see
 * apply_is_fatal(). A handler performs all checks before any change: if it
 * returns a logical failure, it must not have changed anything. The dispatcher
 * asserts this. */
#pragma once

#include <stdint.h>

#include "cluster/meta/op_table.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/apply/apply.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_dentry.h"
#include "storaged/meta/db/meta_extent.h"
#include "storaged/meta/db/meta_inode.h"

/* An op being applied. */
struct apply {
    struct meta_db *db;       /* borrowed */
    const Gabion__Op *op;     /* borrowed */
    uint32_t version;         /* of the batch */
    bool is_dependency_met;   /* Op.depends_on has just succeeded */
    Gabion__OpResult *result; /* borrowed: being filled */
    bool is_done;             /* its handler has run, and succeeded */
    bool is_trial;            /* steps are being checked: write no row */
    bool is_renaming;         /* for the feed: RECORD_IS_RENAMED */
    uint32_t feed_flags;      /* of the op, or of its current step */
    uint64_t tie;             /* FeedRecord.tie */

    Gabion__Op *const *rest; /* borrowed: the batch from `op` on */
    size_t n_rest;
    bool follows_success;         /* of an op of the same session and batch */
    struct meta_journal *journal; /* borrowed: see apply_journal.h */
};

/* The handlers that cluster/meta/op_table.h names. `op` is the body of
 * `apply->op`. */
#define APPLY_DECLARE(id, member, handler, ...) \
    MUST_CHECK int handler(struct apply *apply, \
                           const OP_BODY_TYPE(member) * op);
OP_ROWS(APPLY_DECLARE)

/* Whether an errno comes from SQLite or malloc and must stop the replica. */
bool apply_is_fatal(int rc);

/* Append the inode's attributes to the result. A message with ino 0 is appended
 * instead for a deleted inode (NULL), and for a directory with a name that a
 * transaction is about to change or may already have changed, since its row in
 * this database may be outdated. This also calls apply_feed_inode().
 * Errors: -ENOMEM; those of SQLite */
MUST_CHECK int apply_add_attr(struct apply *apply,
                              const struct meta_inode *inode);

/* Store the result of the op (session, sequence), if the session still exists.
 * The session has acknowledged the results up to `acked`. */
MUST_CHECK int apply_store_result(struct meta_db *db,
                                  uint64_t session,
                                  uint64_t sequence,
                                  uint64_t acked,
                                  const Gabion__OpResult *result);

/* Check whether another session's lease blocks the op. If so, the op's result
 * identifies the lease. Errors: -EINPROGRESS */
MUST_CHECK int apply_check_lease(struct apply *apply,
                                 const struct meta_inode *inode);

/* As apply_check_lease() for a commit, which range leases on other bytes do not
 * block. Its extents must be valid. */
MUST_CHECK int apply_check_write_leases(struct apply *apply,
                                        const Gabion__FileWrite *file,
                                        const struct meta_inode *inode);

/* Find a session other than the op's and `ignored` (0: none) that has leased
 * the inode or any of its bytes. `*ret_holder` is 0 if there is none. */
MUST_CHECK int apply_find_holder(struct apply *apply,
                                 const struct meta_inode *inode,
                                 uint64_t ignored,
                                 uint64_t *ret_holder);

/* Grant TakeLease.bytes. Errors: -EBUSY, -ENOLCK, -EISDIR, -EINVAL */
MUST_CHECK int apply_take_range(struct apply *apply,
                                const Gabion__TakeLease *op,
                                struct meta_inode *inode);

/* Delete the session's range leases on the file. The caller updates the inode's
 * `lease`. */
MUST_CHECK int apply_delete_ranges(struct apply *apply, uint64_t ino);

/* Read the inode `ino` unless it is locked. For a directory, leases and locks
 * on names in it are ignored. Errors: -ENOENT, -EINPROGRESS */
MUST_CHECK int apply_get_unlocked(struct apply *apply,
                                  uint64_t ino,
                                  struct meta_inode *ret_inode);

/* Read the inode `ino` in order to change it. Errors: -ENOENT; -EINPROGRESS the
 * inode or a name in it is locked, or another session has leased it */
MUST_CHECK int apply_get_inode(struct apply *apply,
                               uint64_t ino,
                               struct meta_inode *ret_inode);

/* Whether the inode of a step has a seal that forbids the step (PinChange). The
 * next two functions enforce seals for other ops, with -EROFS. */
bool apply_seal_bars_step(const struct meta_inode *inode,
                          const Gabion__TxnStep *step);

/* As apply_get_inode(), to change its bytes, attributes, xattrs or link count.
 * Errors: also -EPERM it is a retained file, or its flags forbid the op */
MUST_CHECK int apply_get_mutable(struct apply *apply,
                                 uint64_t ino,
                                 struct meta_inode *ret_inode);

/* Read the live directory `ino` in order to change it. Errors: -ENOENT,
 * -ENOTDIR, -EINPROGRESS */
MUST_CHECK int apply_get_directory(struct apply *apply,
                                   uint64_t ino,
                                   struct meta_inode *ret_inode);

/* Write an inode whose nlink has fallen to 0: free it, or make it an orphan
 * while some session may have it open. */
MUST_CHECK int apply_release(struct apply *apply, struct meta_inode *inode);

/* ACLs that a new inode inherits from its parent. apply_inherit_acl() computes
 * them and sets the permissions in `inode->mode` and `inode->n_xattrs`.
 * apply_write_acl() stores them once the inode exists. */
struct apply_acl {
    uint8_t *bytes;     /* owned: default ACL of the parent, or NULL */
    uint8_t *access;    /* owned: access ACL of the new inode, or NULL */
    size_t size;        /* of each ACL */
    bool store_default; /* the new inode is a directory */
};
MUST_CHECK int apply_inherit_acl(struct apply *apply,
                                 const struct meta_inode *parent,
                                 uint32_t umask,
                                 struct meta_inode *inode,
                                 struct apply_acl *ret_acl);
MUST_CHECK int apply_write_acl(struct apply *apply,
                               uint64_t ino,
                               const struct apply_acl *acl);
void apply_acl_close(struct apply_acl *acl);

/* Update the inode's access ACL, if any, to match its new mode. */
MUST_CHECK int apply_chmod_acl(struct apply *apply,
                               const struct meta_inode *inode);

/* Whether this shard has allocated the inode number. */
bool apply_is_reserved(const struct meta_db *db, uint64_t ino);

/* The inode that these attributes describe, as far as they do. */
struct meta_inode apply_inode_of_attr(const Gabion__Attr *attr);

/* The inode that a Create op creates, before it inherits ACLs. */
struct meta_inode apply_new_inode(const struct apply *apply,
                                  const Gabion__Create *op,
                                  const struct meta_inode *parent);

/* Give that inode its ACLs, and write it. Errors: -EEXIST, -EPERM */
MUST_CHECK int apply_insert_inode(struct apply *apply,
                                  const Gabion__Create *op,
                                  const struct meta_inode *parent,
                                  struct meta_inode *inode);

/* Set the mode, owner and times that `op` specifies. The caller writes the
 * inode. */
MUST_CHECK int apply_set_plain(struct apply *apply,
                               const Gabion__SetAttr *op,
                               struct meta_inode *inode);

/* Check the content of a new file (Publish.content). Errors: -EINVAL; -ESTALE
 * an object is garbage or has been refused */
MUST_CHECK int apply_check_content(struct apply *apply,
                                   const Gabion__CommitWrites *content);

/* Write the checked content of an empty file. The caller writes the inode.
 * Nothing refers to `content` afterwards. */
MUST_CHECK int apply_write_content(struct apply *apply,
                                   const Gabion__CommitWrites *content,
                                   struct meta_inode *inode);

/* Late changes (apply_late.c).
 *
 * Record that the op has written the inode's data, whose version it has raised,
 * or has set attributes or xattrs. The caller writes the inode. */
void apply_mark_write(const struct apply *apply, struct meta_inode *inode);
void apply_mark_set(const struct apply *apply, struct meta_inode *inode);

/* Likewise, after the inode has lost a name. */
void apply_mark_removal(const struct apply *apply,
                        struct meta_inode *inode,
                        bool is_late);

/* Whether another writer has removed the file late, so that it takes no data.
 */
bool apply_is_removed_by_other(const struct apply *apply,
                               const struct meta_inode *inode);

/* With such a commit a mount checks its session, or resolves a doubt. */
bool apply_write_changes_nothing(const Gabion__FileWrite *file);

/* Whether Op.is_late is set and in effect. */
bool apply_is_late(const struct apply *apply);

/* Check the condition of Op.is_late for an inode. Errors: -EUCLEAN */
MUST_CHECK int apply_check_late(const struct apply *apply,
                                const struct meta_inode *inode);

/* The same for an inode that loses a name. Errors: also those of
 * apply_check_no_foreign_writer(), with -EUCLEAN for -EBUSY */
MUST_CHECK int apply_check_late_removal(struct apply *apply,
                                        const struct meta_inode *inode);

/* Check the condition of FileWrite.is_late, and that no other client has
 * removed the file late. Errors: -EUCLEAN, -ESTALE */
MUST_CHECK int apply_check_late_write(struct apply *apply,
                                      const Gabion__FileWrite *file,
                                      const struct meta_inode *inode);

/* Whether the write must set no attributes: FileWrite.known_attr_version. */
bool apply_is_set_outdated(const struct apply *apply,
                           const Gabion__FileWrite *file,
                           const struct meta_inode *inode);

/* Set OpResult.written_version and is_own_write. */
void apply_report_last_write(const struct apply *apply,
                             const struct meta_inode *inode);

/* Whole-file helpers (apply_whole.c).
 *
 * An empty regular file without a name. */
struct meta_inode apply_new_file(const struct apply *apply,
                                 uint64_t ino,
                                 uint32_t policy);

/* Check that the inode has this content version; 0 is any. Errors: -EIDRM */
MUST_CHECK int apply_check_version(struct apply *apply,
                                   const struct meta_inode *inode,
                                   uint64_t content_version);

/* Check the inode's content version and annotation. Errors: -EUCLEAN */
MUST_CHECK int apply_check_condition(struct apply *apply,
                                     const struct meta_inode *inode,
                                     const Gabion__Condition *condition);

/* Check that the op's file, which is `inode`, can be published. Errors: those
 * of Publish that concern the file */
MUST_CHECK int apply_publish_check(struct apply *apply,
                                   const Gabion__Publish *op,
                                   const struct meta_inode *inode);

/* Give the checked file its name and properties. Except in a trial, also write
 * it with its content and annotation. */
MUST_CHECK int apply_publish_file(struct apply *apply,
                                  const Gabion__Publish *op,
                                  struct meta_inode *inode);

/* Apply a Clone whose source is in this shard. */
MUST_CHECK int apply_clone_local(struct apply *apply, const Gabion__Clone *op);

/* Make the extents of the one file of `content` the only ones from `offset` to
 * its `end`, write the inode and add it to the result. The objects must be in
 * the tally. Errors: -ERR_MUST_COPY the range has too many extents to delete */
MUST_CHECK int apply_replace_range(struct apply *apply,
                                   const Gabion__CommitWrites *content,
                                   uint64_t offset,
                                   struct meta_inode *inode);

/* Queue the file for the rewriter if the write has stored its data badly
 * (apply_rewrite_note.c). */
MUST_CHECK int apply_note_rewrite(struct meta_db *db,
                                  const Gabion__CommitWrites *op,
                                  const Gabion__FileWrite *file,
                                  const struct meta_inode *inode);

/* apply_loan.c */
MUST_CHECK int apply_refuse_loans(struct apply *apply,
                                  const Gabion__RefuseObjects *op);
/* An object that is live here needs no loan. Errors: -ERR_MUST_COPY its loan is
 * missing or refused, or it is this shard's and not live */
MUST_CHECK int apply_check_loan(struct meta_db *db,
                                const Gabion__ObjectInfo *info,
                                uint64_t loan);
/* Whether the op's group allows it: see Op.group_size. */
MUST_CHECK int apply_check_group(const struct apply *apply);

/* Give the op's session the file's lease, unless a TakeLease would be refused
 * even if no other session waited for it. */
MUST_CHECK int apply_add_file_lease(struct apply *apply,
                                    struct meta_inode *inode);

/* Release the leases of a session that ends. */
MUST_CHECK int apply_end_leases(struct apply *apply, uint64_t session);

/* Lease the locks of a regular file to the op's session, or release that lease.
 * Errors: -EBUSY as for TakeLease */
MUST_CHECK int apply_lease_file_locks(struct apply *apply,
                                      const Gabion__TakeLease *op);
MUST_CHECK int apply_release_file_locks(struct apply *apply, uint64_t ino);

/* Release the file locks of a session that ends. */
MUST_CHECK int apply_end_file_locks(struct apply *apply, uint64_t session);

/* Call when something that `session` holds blocks the op. If that session is
 * dormant, the leader ends it and submits the op again. `ino` is any inode of
 * the op. Errors: -EINPROGRESS it is dormant */
MUST_CHECK int apply_check_not_dormant(struct apply *apply,
                                       uint64_t ino,
                                       uint64_t session);

/* Errors: -EBUSY another session waits for a lock of the op's session */
MUST_CHECK int apply_check_no_lock_waiters(struct apply *apply);

/* Remove the session's requests from the queues of all files. */
MUST_CHECK int apply_end_lock_waits(struct apply *apply);

/* Errors: -EBUSY another session has locked the file or leased its locks */
MUST_CHECK int apply_check_no_foreign_locks(struct apply *apply, uint64_t ino);

/* Errors: -EBUSY another session has an exclusive lock on the file;
 * -EINPROGRESS one has leased its locks */
MUST_CHECK int apply_check_no_foreign_writer(struct apply *apply, uint64_t ino);

/* Check before a client's op changes the size of a regular file, or cuts its
 * data. Errors: -EINPROGRESS another session may have uncommitted appends;
 * -EBUSY the same, for a cut by a session with range leases on the file */
MUST_CHECK int apply_check_no_appends(struct apply *apply, uint64_t ino);

/* Open a session that another shard has reported, unless it is or was open in
 * this one. Its mount may still attach to this shard afterwards. */
MUST_CHECK int apply_adopt_session(struct apply *apply, uint64_t id);
