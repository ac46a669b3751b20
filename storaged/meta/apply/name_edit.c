#include "storaged/meta/apply/name_edit.h"

#include <assert.h>
#include <errno.h>
#include <sys/stat.h>

#include "cluster/meta/property_table.h"
#include "cluster/validate/validate.h"
#include "storaged/meta/apply/apply_feed.h"
#include "storaged/meta/apply/apply_privileges.h"
#include "storaged/meta/apply/feed_debts.h"
#include "storaged/meta/db/meta_extra.h"
#include "storaged/meta/db/meta_retention.h"
#include "storaged/meta/trash/rows/trash_rows.h"

PROPERTY_ASSERT(RETENTION, RENAME, REFUSE);
PROPERTY_ASSERT(RETENTION, LINK, REFUSE);
PROPERTY_ASSERT(LEGAL_HOLD, RENAME, REFUSE);
PROPERTY_ASSERT(LEGAL_HOLD, LINK, REFUSE);

int name_edit_get_entry(const struct apply *apply,
                        uint64_t parent,
                        const ProtobufCBinaryData *name,
                        struct meta_dentry *ret_dentry)
{
    int rc;

    *ret_dentry = (struct meta_dentry){ .parent = parent, .name = *name };
    rc = meta_dentry_get(apply->db, parent, name, ret_dentry);
    return rc == -ENOENT ? 0 : rc;
}

int name_edit_set_entry(const struct apply *apply,
                        struct meta_inode *directory,
                        const struct meta_dentry *old,
                        uint64_t ino,
                        uint32_t mode)
{
    struct meta_dentry entry = *old;
    int rc;

    assert(meta_inode_is_directory(directory) && old->ino != ino);
    if (old->ino != 0) {
        directory->size--;
        directory->nlink -= S_ISDIR(old->type) ? 1 : 0;
    }
    if (ino != 0) {
        directory->size++;
        directory->nlink += S_ISDIR(mode) ? 1 : 0;
    }
    directory->mtime_ns = apply->op->now_ns;
    directory->ctime_ns = apply->op->now_ns;
    rc = apply_feed_entry(apply, directory, old, ino, mode);
    if (rc != 0 || apply->is_trial) {
        return rc;
    }
    if (ino == 0) {
        return meta_dentry_delete(apply->db, old);
    }
    entry.ino = ino;
    entry.type = mode & S_IFMT;
    if (old->ino != 0) { /* it keeps its position for readdir */
        return meta_dentry_put(apply->db, &entry);
    }
    entry.cookie = directory->next_cookie++;
    return meta_dentry_insert(apply->db, &entry);
}

int name_edit_begin_draft(const struct apply *apply, struct meta_inode *inode)
{
    const struct meta_extra extra = { inode->data_version, META_DRAFT_OPEN };
    int rc = meta_inode_make_orphan(apply->db, inode);

    assert(inode->nlink == 0 && !apply->is_trial);
    return rc != 0 ? rc : meta_extra_put(apply->db, inode, &extra);
}

int name_edit_end_draft(const struct apply *apply,
                        struct meta_inode *inode,
                        bool resets_version)
{
    struct meta_extra extra = { .content_version = 1 };
    uint64_t orphan = inode->orphan;
    int rc;

    inode->orphan = 0;
    if (orphan == 0 || apply->is_trial) {
        return 0;
    }
    rc = meta_db_run(apply->db, META_ORPHAN_DELETE, SQL_VALUES(orphan));
    if (rc == 0 && !resets_version) {
        rc = meta_extra_get(apply->db, inode, &extra);
    }
    extra.draft = META_DRAFT_NO;
    return rc != 0 ? rc : meta_extra_put(apply->db, inode, &extra);
}

/* In a trial, only `orphan` shows that an earlier op has ended the draft. */
int name_edit_check_draft(const struct apply *apply,
                          const struct meta_inode *inode)
{
    struct meta_extra extra;
    int rc;

    if (inode->orphan == 0 ||
        meta_db_feature_level(apply->db) < FEATURE_LEVEL_COHERENCE) {
        return -ENOENT;
    }
    rc = meta_extra_get(apply->db, inode, &extra);
    return rc == 0 && extra.draft != META_DRAFT_OPEN ? -ENOENT : rc;
}

int name_edit_check_link(const struct apply *apply,
                         const struct meta_inode *inode,
                         const ProtobufCBinaryData *restores)
{
    if (restores != nullptr && restores->len > 0) {
        return trash_check_restore(apply->db, inode, restores);
    }
    if (meta_inode_is_directory(inode)) {
        return -EPERM;
    }
    if (inode->nlink == 0) {
        return name_edit_check_draft(apply, inode);
    }
    return inode->nlink < LINKS_MAX ? 0 : -EMLINK;
}

int name_edit_link(const struct apply *apply,
                   struct meta_inode *inode,
                   struct entry_name gained,
                   const ProtobufCBinaryData *restores,
                   bool arrives)
{
    int rc;

    inode->ctime_ns = apply->op->now_ns;
    if (arrives) {
        meta_inode_note_arrival(apply->db, inode, apply->op->now_ns);
    }
    if (inode->nlink == 0) {
        inode->flags &= ~META_INODE_SEALS;
    }
    if (!meta_inode_is_directory(inode)) {
        inode->nlink++;
    } else if (inode->nlink == 0 && inode->size == 0) { /* from the trash */
        meta_retention_unpin(apply->db, inode);
        inode->nlink = 2;
        inode->parent = gained.parent;
    } else {
        return -EBADMSG;
    }
    rc = apply_privileges_strip(apply, inode);
    if (rc != 0 || apply->is_trial) {
        return rc;
    }
    if (restores != nullptr && restores->len > 0) {
        rc = trash_take(apply->db, inode->ino, restores);
    }
    return rc != 0 ? rc
                   : parents_add(apply->db, inode, gained.parent, gained.name);
}

int name_edit_check_unlink(const struct apply *apply,
                           const struct meta_inode *inode,
                           uint64_t managed_parent)
{
    if (meta_inode_is_directory(inode)) {
        return inode->size > 0 ? -ENOTEMPTY : 0;
    }
    return meta_retention_check_drop(apply->db, inode, managed_parent);
}

int name_edit_unlink(const struct apply *apply,
                     struct meta_inode *inode,
                     struct entry_name lost,
                     int64_t series_ns,
                     bool is_late)
{
    int rc;

    inode->ctime_ns = apply->op->now_ns;
    if (meta_inode_is_directory(inode)) {
        inode->nlink = 0;
        inode->parent = 0;
    } else {
        inode->nlink--;
    }
    if (inode->nlink == 0) { /* or it could not return from the trash */
        inode->file_flags &= ~FILE_FLAGS_PROTECTING;
    }
    apply_mark_removal(apply, inode, is_late);
    if (apply->is_trial) {
        return 0;
    }
    rc = parents_drop(apply->db, inode, lost.parent, lost.name);
    if (rc == 0 && inode->nlink == 0 && feed_debts_are_kept(apply)) {
        rc = feed_debts_forget(apply, inode->ino);
    }
    if (rc == 0) {
        rc = trash_record(apply->db, inode, lost.parent, lost.name,
                          apply->op->now_ns, series_ns);
    }
    return rc;
}

int name_edit_put_unlinked(struct apply *apply, struct meta_inode *inode)
{
    int rc = 0;

    assert(!apply->is_trial);
    if (inode->nlink > 0) {
        return meta_inode_put(apply->db, inode);
    }
    if (inode->lease != 0 && meta_inode_is_directory(inode)) {
        rc = meta_inode_lease(apply->db, inode, 0);
    }
    if (rc == 0) {
        rc = trash_check_kept(apply->db, inode->ino);
    }
    if (rc == -ENOENT) { /* an orphan cannot have had a name */
        return inode->orphan == 0 ? apply_release(apply, inode) : -EBADMSG;
    }
    return rc != 0 ? rc : meta_inode_put(apply->db, inode);
}

int name_edit_check_move(const struct meta_inode *inode)
{
    return meta_inode_is_retained(inode) ? -EPERM : 0;
}

int name_edit_move(const struct apply *apply,
                   struct meta_inode *inode,
                   uint64_t new_parent,
                   struct entry_name lost,
                   struct entry_name gained)
{
    const struct meta_inode before = *inode;
    int rc;

    meta_inode_note_arrival(apply->db, inode, apply->op->now_ns);
    if (meta_inode_is_directory(inode)) {
        inode->parent = new_parent;
    }
    rc = apply_privileges_strip(apply, inode);
    if (rc != 0 || apply->is_trial) {
        return rc;
    }
    rc = trash_note_move(apply->db, &before, new_parent, apply->op->now_ns);
    return rc != 0 ? rc : parents_move(apply->db, inode, lost, gained);
}

uint32_t name_edit_type_error(bool expects_directory, uint32_t mode)
{
    if (expects_directory) {
        return S_ISDIR(mode) ? 0 : ENOTDIR;
    }
    return S_ISDIR(mode) ? EISDIR : 0;
}
