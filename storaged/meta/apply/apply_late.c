/* Conditions on *late* changes: those that a mount has made under a lease, and
 * sends after the lease has ended (invariant W3 of docs/design/write-back.md).
 *
 * A late change states the versions of the inode that the mount saw. It must
 * fail if another client has changed the inode since. It must not fail because
 * the shard has moved the data, or because of the mount's own changes, of which
 * the mount may not know how many were applied. So an inode has a *change mark*
 * for its data and one for its attributes. A mark gives, for any writer, the
 * version of the last change by a different writer.
 *
 * Another client may have opened a file after the call that removed it had
 * returned. The late removal must not silently take that client's writes. */
#include <assert.h>
#include <errno.h>
#include <sys/stat.h>

#include "common/late_write.h"
#include "storaged/convert/meta_migrate.h"
#include "storaged/meta/apply/apply_feed.h"
#include "storaged/meta/apply/apply_internal.h"

static bool has_marks(const struct apply *apply)
{
    return meta_db_feature_level(apply->db) >= FEATURE_LEVEL_GRANTS;
}

/* 0: the shard itself. */
static uint64_t writer_of(const Gabion__Op *op)
{
    return op->writer != 0 ? op->writer : op->session;
}

static void set_mark(const struct apply *apply,
                     struct meta_change_mark *mark,
                     uint64_t version)
{
    uint64_t writer = writer_of(apply->op);

    if (writer == 0 || !has_marks(apply)) {
        return;
    }
    if (mark->writer != writer) {
        mark->before = mark->version;
        mark->writer = writer;
    }
    mark->version = version;
}

void apply_mark_write(const struct apply *apply, struct meta_inode *inode)
{
    apply_feed_mark(apply, inode, RECORD_HAS_DATA);
    set_mark(apply, &inode->last_write, inode->data_version);
}

static bool is_removed_late(const struct meta_inode *inode)
{
    return inode->nlink == 0 && (inode->flags & META_INODE_REMOVED_LATE) != 0;
}

bool apply_is_removed_by_other(const struct apply *apply,
                               const struct meta_inode *inode)
{
    return is_removed_late(inode) && writer_of(apply->op) != 0 &&
           writer_of(apply->op) != inode->last_set.writer;
}

void apply_mark_set(const struct apply *apply, struct meta_inode *inode)
{
    apply_feed_mark(apply, inode, RECORD_HAS_ATTR);
    if (is_removed_late(inode)) {
        inode->last_set.version++;
    } else {
        set_mark(apply, &inode->last_set, inode->last_set.version + 1);
    }
}

static bool guards_writers(const struct apply *apply,
                           const struct meta_inode *inode)
{
    return meta_db_feature_level(apply->db) >= FEATURE_LEVEL_REVOCATION &&
           S_ISREG(inode->mode);
}

void apply_mark_removal(const struct apply *apply,
                        struct meta_inode *inode,
                        bool is_late)
{
    inode->flags &= ~META_INODE_REMOVED_LATE;
    if (is_late && inode->nlink == 0 && guards_writers(apply, inode)) {
        apply_mark_set(apply, inode);
        inode->flags |= META_INODE_REMOVED_LATE;
    }
}

/* Whether another writer than the op's has made a change after `seen`. */
static bool is_changed(const struct apply *apply,
                       const struct meta_change_mark *mark,
                       uint64_t seen)
{
    return seen < meta_inode_foreign_version(mark, writer_of(apply->op));
}

bool apply_is_late(const struct apply *apply)
{
    return apply->op->is_late && has_marks(apply);
}

int apply_check_late(const struct apply *apply, const struct meta_inode *inode)
{
    if (!apply_is_late(apply)) {
        return 0;
    }
    for (size_t i = 0; i < apply->op->n_seen; i++) {
        const Gabion__SeenVersions *seen = apply->op->seen[i];

        if (seen->ino == inode->ino &&
            !is_changed(apply, &inode->last_write, seen->data_version) &&
            !is_changed(apply, &inode->last_set, seen->attr_version)) {
            return 0;
        }
    }
    return -EUCLEAN;
}

int apply_check_late_removal(struct apply *apply,
                             const struct meta_inode *inode)
{
    int rc = apply_check_late(apply, inode);

    if (rc == 0 && apply_is_late(apply) && guards_writers(apply, inode)) {
        rc = apply_check_no_foreign_writer(apply, inode->ino);
    }
    return rc == -EBUSY ? -EUCLEAN : rc;
}

/* The rule for mounts of earlier releases, and for files without a mark. A new
 * version alone may be a move of the data, and a new mtime alone need not be a
 * write. If the mtime is this write's, it has already been applied. */
static bool has_other_mtime(const struct apply *apply,
                            const Gabion__FileWrite *file,
                            const struct meta_inode *inode)
{
    if (file->known_mtime_ns == LATE_MTIME_UNRELIABLE &&
        meta_db_feature_level(apply->db) >= FEATURE_LEVEL_WHOLE_FILES) {
        return true;
    }
    return inode->mtime_ns != file->known_mtime_ns &&
           inode->mtime_ns != file->mtime_ns;
}

static int check_write_version(const struct apply *apply,
                               const Gabion__FileWrite *file,
                               const struct meta_inode *inode)
{
    if (inode->data_version <= file->known_version) {
        return 0;
    }
    if (apply->op->writer == 0 || inode->last_write.writer == 0) {
        return has_other_mtime(apply, file, inode) ? -ESTALE : 0;
    }
    assert(has_marks(apply));
    return is_changed(apply, &inode->last_write, file->known_version) ? -EUCLEAN
                                                                      : 0;
}

/* The holder of an exclusive lock relies on the file as it has found it. An
 * append, for example, would overwrite late data at the end. */
int apply_check_late_write(struct apply *apply,
                           const Gabion__FileWrite *file,
                           const struct meta_inode *inode)
{
    int rc = file->is_late ? check_write_version(apply, file, inode) : 0;

    if (rc == 0 && file->is_late && has_marks(apply)) {
        rc = apply_check_no_foreign_writer(apply, inode->ino);
    }
    if (rc == 0 && apply_is_removed_by_other(apply, inode)) {
        rc = -EBUSY;
    }
    if (rc == -EBUSY) {
        return apply->op->writer != 0 ? -EUCLEAN : -ESTALE;
    }
    return rc;
}

bool apply_is_set_outdated(const struct apply *apply,
                           const Gabion__FileWrite *file,
                           const struct meta_inode *inode)
{
    return file->is_late && file->set != nullptr && apply->op->writer != 0 &&
           is_changed(apply, &inode->last_set, file->known_attr_version);
}

void apply_report_last_write(const struct apply *apply,
                             const struct meta_inode *inode)
{
    if (apply->op->writer != 0) {
        apply->result->written_version = inode->last_write.version;
        apply->result->is_own_write =
            inode->last_write.writer == apply->op->writer;
    }
}
