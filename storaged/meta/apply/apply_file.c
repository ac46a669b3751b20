/* File data and attributes: setattr, commits of written objects, fallocate(2)
 * and clones.
 *
 * Extents end at or before the file's size. Every op that shortens a file
 * deletes them or covers them with a cut (meta_cut.h), so that extending it
 * again shows zeros. */
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "common/crypto/inline_cipher.h"
#include "storaged/meta/apply/apply_internal.h"
#include "storaged/meta/db/meta_cut.h"
#include "storaged/meta/db/meta_extra.h"
#include "storaged/meta/db/meta_rewrite.h"
#include "storaged/meta/usage/rows/parents.h"

/* The attributes that a commit may set. */
#define VALID_WITH_BYTES (VALID_MODE | VALID_UID | VALID_GID | VALID_ATIME)

/* Allocate.how */
#define HOW_EXTEND      1u
#define HOW_PUNCH       2u
#define HOW_ZERO        3u
#define HOW_ZERO_EXTEND 4u

/* Largest file: offsets are signed 64-bit numbers. */
#define FILE_SIZE_MAX ((uint64_t)INT64_MAX)

/* The bytes of the file have changed. */
static void touch_data(const struct apply *apply, struct meta_inode *inode)
{
    inode->data_version++;
    apply_mark_write(apply, inode);
    inode->mtime_ns = apply->op->now_ns;
    inode->ctime_ns = apply->op->now_ns;
}

static int punch(struct apply *apply,
                 struct meta_inode *inode,
                 uint64_t from,
                 uint64_t to)
{
    uint64_t budget = META_CUT_ROWS_MAX;

    return meta_cut_punch(apply->db, inode, from, to, &budget);
}

static int insert(struct apply *apply,
                  struct meta_inode *inode,
                  const struct meta_extent *extent)
{
    inode->allocated += extent->length;
    return meta_extent_insert(apply->db, inode->ino, extent);
}

/* Write the inode and add it to the result. */
static int finish(struct apply *apply, const struct meta_inode *inode)
{
    int rc = meta_inode_put(apply->db, inode);

    return rc != 0 ? rc : apply_add_attr(apply, inode);
}

/* Errors: -EISDIR; `other` for any other non-regular file */
static int check_regular(const struct meta_inode *inode, int other)
{
    if (S_ISREG(inode->mode)) {
        return 0;
    }
    return meta_inode_is_directory(inode) ? -EISDIR : other;
}

/* ---------------------------------------------------------------- setattr */

static int check_set_attr(const Gabion__SetAttr *op,
                          const struct meta_inode *inode)
{
    if ((op->valid & ~VALID_ALL) != 0 ||
        ((op->valid & VALID_POLICY) != 0 && !S_ISREG(inode->mode) &&
         !meta_inode_is_directory(inode))) {
        return -EINVAL;
    }
    if ((op->valid & VALID_SIZE) == 0) {
        return 0;
    }
    if (op->size > FILE_SIZE_MAX) {
        return -EFBIG;
    }
    return check_regular(inode, -EINVAL);
}

/* Whether a truncation changes no byte, but counts as a write. Another mount
 * may have late data beyond the end, which must yield to it (W3). */
static bool is_void_truncation(const struct apply *apply,
                               const struct meta_inode *inode,
                               uint64_t size)
{
    return size == inode->size &&
           meta_db_feature_level(apply->db) >= FEATURE_LEVEL_GRANTS;
}

static int set_size(struct apply *apply,
                    struct meta_inode *inode,
                    uint64_t size)
{
    int rc = apply_check_no_appends(apply, inode->ino);

    if (rc != 0) {
        return rc;
    }
    if (size < inode->size) {
        rc = punch(apply, inode, size, inode->size);
    }
    if (is_void_truncation(apply, inode, size)) {
        rc = meta_extra_keep_version(apply->db, inode->ino, 1);
    }
    if (size != inode->size || is_void_truncation(apply, inode, size)) {
        inode->data_version++;
        apply_mark_write(apply, inode);
    }
    inode->size = size;
    inode->mtime_ns = apply->op->now_ns;
    return rc;
}

static int set_mode(struct apply *apply,
                    struct meta_inode *inode,
                    uint32_t mode)
{
    inode->mode = (inode->mode & S_IFMT) | (mode & 07777u);
    return apply_chmod_acl(apply, inode);
}

int apply_set_plain(struct apply *apply,
                    const Gabion__SetAttr *op,
                    struct meta_inode *inode)
{
    int rc = 0;

    if ((op->valid & VALID_MODE) != 0) {
        rc = set_mode(apply, inode, op->mode);
    }
    if ((op->valid & VALID_UID) != 0) {
        inode->uid = op->uid;
    }
    if ((op->valid & VALID_GID) != 0) {
        inode->gid = op->gid;
    }
    if ((op->valid & VALID_ATIME) != 0) {
        inode->atime_ns = op->atime_ns;
    }
    if ((op->valid & VALID_MTIME) != 0) {
        inode->mtime_ns = op->mtime_ns;
    }
    apply_mark_set(apply, inode);
    return rc;
}

/* Existing data is re-encoded in the background. */
static int set_policy(struct apply *apply,
                      struct meta_inode *inode,
                      uint32_t policy)
{
    bool is_other = inode->policy != policy && inode->allocated > 0;

    inode->policy = policy;
    return is_other ? meta_rewrite_enqueue(apply->db, inode->ino,
                                           META_REWRITE_CODING)
                    : 0;
}

/* No attribute changes, so a retained file allows it too. */
static int count_in(struct apply *apply, const Gabion__SetAttr *op)
{
    struct meta_inode inode;
    int rc = op->valid == 0 ? apply_get_inode(apply, op->ino, &inode) : -EINVAL;

    if (rc == 0) {
        rc = parents_count_in(apply->db, &inode, op->counts_in);
    }
    return rc != 0 ? rc : finish(apply, &inode);
}

int apply_set_attr(struct apply *apply, const Gabion__SetAttr *op)
{
    struct meta_inode inode;
    int rc;

    if (op->counts_in != 0) {
        return count_in(apply, op);
    }
    rc = apply_get_mutable(apply, op->ino, &inode);
    /* What a conversion has left in the trash can still be encrypted. */
    if (rc == -EROFS && inode.nlink == 0 && op->valid == VALID_POLICY) {
        rc = 0;
    }
    if (rc == 0) {
        rc = check_set_attr(op, &inode);
    }
    if (rc == 0) {
        rc = apply_check_late(apply, &inode);
    }
    if (rc == 0 && (op->valid & VALID_SIZE) != 0) {
        rc = set_size(apply, &inode, op->size);
    }
    if (rc == 0) {
        rc = apply_set_plain(apply, op, &inode);
    }
    if (rc == 0 && (op->valid & VALID_POLICY) != 0) {
        rc = set_policy(apply, &inode, op->policy);
    }
    if (rc != 0) {
        return rc;
    }
    if (op->valid != 0) {
        inode.ctime_ns = apply->op->now_ns;
    }
    return finish(apply, &inode);
}

int apply_note_reads(struct apply *apply, const Gabion__NoteReads *op)
{
    struct meta_inode inode;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < op->n_ino; i++) {
        rc = meta_inode_get(apply->db, op->ino[i], &inode);
        if (rc == 0 && inode.atime_ns < op->atime_ns[i] &&
            inode.ctime_ns < op->atime_ns[i]) {
            inode.atime_ns = op->atime_ns[i];
            rc = meta_inode_put_atime(apply->db, &inode);
        }
        rc = rc == -ENOENT ? 0 : rc;
    }
    return rc;
}

/* ---------------------------------------------------------------- commit */

/* Whether the op's session may commit the object: it was created for this
 * shard, by this session or by one that has ended. A mount that has reconnected
 * still has objects from its previous session. */
static bool is_id_allowed(const struct apply *apply, const struct object_id *id)
{
    struct meta_db *db = apply->db;
    uint64_t session = object_id_session(id);

    return object_id_shard(id) == db->id.shard &&
           (session == apply->op->session ||
            (session > 0 && session < db->counters.next_session &&
             meta_db_session(db, session) == NULL));
}

static int check_objects(struct apply *apply, const Gabion__CommitWrites *op)
{
    for (size_t i = 0; i < op->n_object; i++) {
        const Gabion__ObjectInfo *info = op->object[i];
        struct object_id id;
        int rc;

        if (info->id.len != OBJECT_ID_SIZE || info->size == 0 ||
            info->size > OBJECT_SIZE_MAX) {
            return -EINVAL;
        }
        object_id_decode(info->id.data, &id);
        if (!is_id_allowed(apply, &id)) {
            return -EINVAL;
        }
        rc = meta_object_create(apply->db, info);
        if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

static bool is_extent_valid(const Gabion__CommitWrites *op,
                            const Gabion__Extent *extent)
{
    if (extent->length == 0 || extent->offset > FILE_SIZE_MAX ||
        extent->length > FILE_SIZE_MAX - extent->offset) {
        return false;
    }
    if (extent->object == 0) {
        const struct inline_position place = { extent->stream,
                                               extent->object_offset };

        return extent->data.len == extent->length &&
               extent->length <= META_INLINE_MAX &&
               inline_position_is_valid(&place);
    }
    return extent->object <= op->n_object && extent->data.len == 0 &&
           extent->length <= op->object[extent->object - 1]->size &&
           extent->object_offset <=
               op->object[extent->object - 1]->size - extent->length;
}

static int check_file(struct apply *apply,
                      const Gabion__CommitWrites *op,
                      const Gabion__FileWrite *file)
{
    struct meta_inode inode;
    uint64_t end = 0;
    int rc;

    if (file->end > FILE_SIZE_MAX) {
        return -EFBIG;
    }
    if (file->set != NULL && (file->set->valid & ~VALID_WITH_BYTES) != 0) {
        return -EINVAL;
    }
    for (size_t i = 0; i < file->n_extent; i++) {
        const Gabion__Extent *extent = file->extent[i];

        if (!is_extent_valid(op, extent) || extent->offset < end) {
            return -EINVAL;
        }
        end = extent->offset + extent->length;
    }
    for (size_t i = 0; i < file->n_hole; i++) {
        if (file->hole[i]->offset > FILE_SIZE_MAX ||
            file->hole[i]->length > FILE_SIZE_MAX - file->hole[i]->offset) {
            return -EINVAL;
        }
    }
    rc = apply_get_inode(apply, file->ino, &inode);
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc; /* skip a deleted file */
    }
    /* Older mounts would retry for ever after any other error. */
    if ((meta_inode_is_retained(&inode) || meta_inode_is_sealed(&inode)) &&
        apply->op->session != 0) {
        return -ESTALE;
    }
    if (file->is_copy && inode.data_version != file->known_version) {
        return -ESTALE;
    }
    rc = apply_check_late_write(apply, file, &inode);
    if (rc == 0 && file->end > inode.size) {
        rc = apply_check_no_appends(apply, inode.ino);
    }
    return rc != 0 ? rc : check_regular(&inode, -EINVAL);
}

/* Whether the extent's object is already garbage. The data was then committed
 * earlier, the mount did not receive the reply, and later changes to it take
 * precedence. */
static bool is_past(const struct apply *apply,
                    const Gabion__CommitWrites *op,
                    const Gabion__Extent *extent)
{
    struct object_id id;

    if (extent->object == 0) {
        return false;
    }
    object_id_decode(op->object[extent->object - 1]->id.data, &id);
    return meta_object_is_garbage(apply->db, &id);
}

/* End of the run of extents that touch each other, starting with `first`.
 * `*ret_next` is the index of the first one that is not of it. */
static uint64_t run_end(const struct apply *apply,
                        const Gabion__CommitWrites *op,
                        const Gabion__FileWrite *file,
                        size_t first,
                        size_t *ret_next)
{
    uint64_t end = file->extent[first]->offset + file->extent[first]->length;
    size_t i = first + 1;

    while (i < file->n_extent && file->extent[i]->offset == end &&
           !is_past(apply, op, file->extent[i])) {
        end += file->extent[i]->length;
        i++;
    }
    *ret_next = i;
    return end;
}

static struct meta_extent to_meta_extent(const Gabion__CommitWrites *op,
                                         const Gabion__Extent *extent)
{
    struct meta_extent result = { .offset = extent->offset,
                                  .length = extent->length,
                                  .object_offset = extent->object_offset };

    if (extent->object == 0) {
        result.object.serial = extent->stream;
        result.data = extent->data.data;
    } else {
        object_id_decode(op->object[extent->object - 1]->id.data,
                         &result.object);
    }
    return result;
}

static int write_extents(struct apply *apply,
                         const Gabion__CommitWrites *op,
                         const Gabion__FileWrite *file,
                         struct meta_inode *inode)
{
    bool any_past = false;
    size_t next;
    uint64_t end = 0;

    for (size_t i = 0; i < file->n_extent; i = next) {
        uint64_t from = file->extent[i]->offset;
        int rc;

        if (is_past(apply, op, file->extent[i])) {
            any_past = true;
            next = i + 1;
            continue;
        }
        end = run_end(apply, op, file, i, &next);
        rc = meta_cut_clear(apply->db, inode, from, end);
        for (size_t j = i; rc == 0 && j < next; j++) {
            struct meta_extent extent = to_meta_extent(op, file->extent[j]);

            rc = insert(apply, inode, &extent);
        }
        if (rc != 0) {
            return rc;
        }
    }
    if (any_past) {
        inode->data_version++; /* the mount must reload the layout */
    } else if (file->end > end) {
        end = file->end;
    }
    inode->size = end > inode->size ? end : inode->size;
    return 0;
}

/* Punch the holes and set the size, unless that was done before: is_past(). */
static int cut(struct apply *apply,
               const Gabion__CommitWrites *op,
               const Gabion__FileWrite *file,
               struct meta_inode *inode)
{
    uint64_t budget = META_CUT_ROWS_MAX;
    int rc = 0;

    if (file->n_hole == 0 && !file->sets_size) {
        return 0;
    }
    for (size_t i = 0; i < file->n_extent; i++) {
        if (is_past(apply, op, file->extent[i])) {
            return 0;
        }
    }
    for (size_t i = 0; rc == 0 && i < file->n_hole; i++) {
        const Gabion__ByteRange *hole = file->hole[i];

        rc = meta_cut_punch(apply->db, inode, hole->offset,
                            hole->offset + hole->length, &budget);
    }
    if (rc == 0 && file->sets_size) {
        rc = meta_cut_punch(apply->db, inode, file->end, inode->size, &budget);
        inode->size = file->end;
    }
    return rc;
}

/* Whether the sender states that the commit only moves the file's bytes. */
static bool is_move(const Gabion__FileWrite *file)
{
    return file->is_copy && file->end == 0;
}

/* Whether the commit is known to leave the file's bytes as they are. The shard
 * cannot verify a client's copy. Older releases trust it, and their replicas
 * must reach the same state. */
static bool keeps_content(const struct apply *apply,
                          const Gabion__FileWrite *file)
{
    bool is_own = apply->op->session == 0 &&
                  apply->op->body_case == GABION__OP__BODY_COMMIT_WRITES;

    return is_move(file) &&
           (is_own || meta_db_feature_level(apply->db) < FEATURE_LEVEL_GRANTS);
}

/* Write the data and raise the versions. */
static int write_data(struct apply *apply,
                      const Gabion__CommitWrites *op,
                      const Gabion__FileWrite *file,
                      struct meta_inode *inode)
{
    uint64_t version = inode->data_version;
    bool is_void = file->n_extent == 0 && file->n_hole == 0 &&
                   is_void_truncation(apply, inode, file->end);
    int rc = cut(apply, op, file, inode);

    if (rc == 0) {
        rc = write_extents(apply, op, file, inode);
    }
    inode->data_version++;
    /* The mark protects only the sender's own bytes from late changes, so the
     * sender can be trusted here. */
    if (!is_move(file)) {
        apply_mark_write(apply, inode);
    }
    if (rc != 0 || !(is_void || keeps_content(apply, file))) {
        return rc;
    }
    return meta_extra_keep_version(apply->db, inode->ino,
                                   inode->data_version - version);
}

/* Set the attributes that travel with the data. `set` may stand for the mtime
 * alone. */
static int set_with_data(struct apply *apply,
                         const Gabion__FileWrite *file,
                         struct meta_inode *inode)
{
    if (file->mtime_ns != 0) {
        inode->mtime_ns = file->mtime_ns;
    }
    return file->set != NULL ? apply_set_plain(apply, file->set, inode) : 0;
}

/* Backup programs skip a file whose ctime and size are the same. So new bytes
 * raise the ctime even if the writer's clock is behind it, or another change
 * has overtaken them. The first bytes of a file change its size. They are often
 * overtaken by the writer's own rename, whose ctime programs have seen. */
static void raise_ctime(const struct apply *apply,
                        const Gabion__FileWrite *file,
                        bool is_rewritten,
                        struct meta_inode *inode)
{
    if (file->ctime_ns > inode->ctime_ns) {
        inode->ctime_ns = file->ctime_ns;
    } else if (is_rewritten && file->ctime_ns != 0 &&
               inode->ctime_ns < INT64_MAX &&
               meta_db_feature_level(apply->db) >= FEATURE_LEVEL_GRANTS) {
        inode->ctime_ns++;
    }
}

static int commit_file(struct apply *apply,
                       const Gabion__CommitWrites *op,
                       const Gabion__FileWrite *file)
{
    bool is_rewritten = false;
    struct meta_inode inode;
    int rc = apply_get_inode(apply, file->ino, &inode);

    if (rc == -ENOENT) {
        return apply_add_attr(apply, NULL);
    }
    if (rc == 0 && (file->n_extent > 0 || file->end > inode.size ||
                    file->n_hole > 0 || file->sets_size)) {
        is_rewritten = inode.size > 0 && !is_move(file);
        rc = write_data(apply, op, file, &inode);
    }
    if (rc == 0) {
        rc = apply_note_rewrite(apply->db, op, file, &inode);
    }
    if (rc == 0 && !apply_is_set_outdated(apply, file, &inode)) {
        rc = set_with_data(apply, file, &inode);
    }
    if (rc != 0) {
        return rc;
    }
    if (file == op->file[0]) {
        apply_report_last_write(apply, &inode);
    }
    raise_ctime(apply, file, is_rewritten, &inode);
    return finish(apply, &inode);
}

int apply_commit_writes(struct apply *apply, const Gabion__CommitWrites *op)
{
    int rc = check_objects(apply, op);

    for (size_t i = 0; rc == 0 && i < op->n_file; i++) {
        rc = check_file(apply, op, op->file[i]);
    }
    for (size_t i = 0; rc == 0 && i < op->n_file; i++) {
        rc = commit_file(apply, op, op->file[i]);
    }
    return rc;
}

int apply_check_content(struct apply *apply,
                        const Gabion__CommitWrites *content)
{
    const Gabion__FileWrite *file = content->file[0];
    int rc = check_objects(apply, content);

    for (size_t i = 0; rc == 0 && i < file->n_extent; i++) {
        rc = is_past(apply, content, file->extent[i]) ? -ESTALE : 0;
    }
    /* Otherwise a transaction's Begin would store the objects as garbage. */
    meta_object_tally_reset(&apply->db->tally);
    return rc;
}

int apply_write_content(struct apply *apply,
                        const Gabion__CommitWrites *content,
                        struct meta_inode *inode)
{
    int rc = check_objects(apply, content);

    if (rc == 0) {
        rc = write_extents(apply, content, content->file[0], inode);
    }
    if (rc == 0) {
        rc = apply_note_rewrite(apply->db, content, content->file[0], inode);
    }
    return rc != 0 ? rc : meta_object_flush(apply->db);
}

/* ---------------------------------------------------------------- allocate */

static int check_allocate(const Gabion__Allocate *op,
                          const struct meta_inode *inode)
{
    if (op->how < HOW_EXTEND || op->how > HOW_ZERO_EXTEND || op->length == 0) {
        return -EINVAL;
    }
    if (op->offset > FILE_SIZE_MAX || op->length > FILE_SIZE_MAX - op->offset) {
        return -EFBIG;
    }
    return check_regular(inode, -ENODEV);
}

int apply_allocate(struct apply *apply, const Gabion__Allocate *op)
{
    uint64_t end = op->offset + op->length;
    struct meta_inode inode;
    int rc = apply_get_mutable(apply, op->ino, &inode);

    if (rc == 0) {
        rc = check_allocate(op, &inode);
    }
    if (rc == 0) {
        rc = apply_check_no_appends(apply, inode.ino);
    }
    if (rc == 0 && op->how != HOW_EXTEND) {
        rc = punch(apply, &inode, op->offset, end);
    } else if (rc == 0 && end <= inode.size) {
        rc = meta_extra_keep_version(apply->db, inode.ino, 1);
    }
    if (rc != 0) {
        return rc;
    }
    if ((op->how == HOW_EXTEND || op->how == HOW_ZERO_EXTEND) &&
        end > inode.size) {
        inode.size = end;
    }
    touch_data(apply, &inode);
    return finish(apply, &inode);
}

/* ---------------------------------------------------------------- clone */

/* Put the collected extents of a range that began at `source_offset` into the
 * range of the same length at `offset`. */
static int put_clone(struct apply *apply,
                     const Gabion__Clone *op,
                     const struct meta_extent_list *list,
                     uint64_t length,
                     struct meta_inode *inode)
{
    uint64_t end = op->offset + length;
    int rc = meta_cut_clear(apply->db, inode, op->offset, end);

    for (size_t i = 0; rc == 0 && i < list->n; i++) {
        struct meta_extent extent = list->extents[i];

        extent.offset = extent.offset - op->source_offset + op->offset;
        rc = insert(apply, inode, &extent);
    }
    inode->size = end > inode->size ? end : inode->size;
    touch_data(apply, inode);
    return rc != 0 ? rc : meta_inode_put(apply->db, inode);
}

static int clone_range(struct apply *apply,
                       const Gabion__Clone *op,
                       uint64_t *length,
                       struct meta_inode *inode)
{
    struct meta_extent_list list = { 0 };
    uint64_t end = op->offset + *length;
    uint64_t to;
    int rc = meta_cut_limit(apply->db, op->ino, op->offset, &end);

    if (rc == 0) {
        rc = meta_cut_collect(apply->db, op->source, op->source_offset,
                              op->source_offset + (end - op->offset), &list,
                              &to);
    }
    if (rc == 0) {
        *length = to - op->source_offset;
        rc = put_clone(apply, op, &list, *length, inode);
    }
    if (rc == 0) {
        rc = meta_rewrite_enqueue_copy(apply->db, op->source, op->ino);
    }
    meta_extent_list_close(&list);
    return rc;
}

int apply_replace_range(struct apply *apply,
                        const Gabion__CommitWrites *content,
                        uint64_t offset,
                        struct meta_inode *inode)
{
    const Gabion__FileWrite *file = content->file[0];
    uint64_t end = file->end;
    int rc = meta_cut_limit(apply->db, inode->ino, offset, &end);

    if (rc == 0) {
        /* The client copies the bytes instead, a part at a time. */
        rc = end < file->end ? -ERR_MUST_COPY
                             : meta_cut_clear(apply->db, inode, offset, end);
    }
    if (rc == 0) {
        rc = write_extents(apply, content, file, inode);
    }
    if (rc == 0) {
        rc = apply_note_rewrite(apply->db, content, file, inode);
    }
    touch_data(apply, inode);
    return rc != 0 ? rc : finish(apply, inode);
}

/* Errors: -EISDIR, -EINVAL, -EFBIG; -EOPNOTSUPP the policies differ.
 * `*ret_length` is cut at the source's end. */
static int check_clone(const Gabion__Clone *op,
                       const struct meta_inode *source,
                       const struct meta_inode *inode,
                       uint64_t *ret_length)
{
    uint64_t length = op->length;
    int rc = check_regular(source, -EINVAL);

    if (rc == 0) {
        rc = check_regular(inode, -EINVAL);
    }
    if (rc != 0) {
        return rc;
    }
    if (source->policy != inode->policy) {
        return -EOPNOTSUPP;
    }
    if (op->source_offset >= source->size) {
        length = 0;
    } else if (length > source->size - op->source_offset) {
        length = source->size - op->source_offset;
    }
    if (op->offset > FILE_SIZE_MAX || length > FILE_SIZE_MAX - op->offset) {
        return -EFBIG;
    }
    if (op->source == op->ino && op->offset < op->source_offset + length &&
        op->source_offset < op->offset + length) {
        return -EINVAL;
    }
    *ret_length = length;
    return 0;
}

int apply_clone_local(struct apply *apply, const Gabion__Clone *op)
{
    struct meta_inode source;
    struct meta_inode inode;
    uint64_t length = 0;
    int rc = meta_db_owns(apply->db, op->source)
                 ? apply_get_inode(apply, op->source, &source)
                 : -EXDEV; /* that needs loans: apply_loan.c */

    if (rc == 0) {
        rc = apply_get_mutable(apply, op->ino, &inode);
    }
    if (rc == 0) {
        rc = apply_check_version(apply, &source, op->source_version);
    }
    if (rc == 0) {
        rc = check_clone(op, &source, &inode, &length);
    }
    if (rc == 0) {
        rc = apply_check_no_appends(apply, inode.ino);
    }
    if (rc == 0 && length > 0) {
        rc = clone_range(apply, op, &length, &inode);
    }
    if (rc != 0) {
        return rc;
    }
    apply->result->length = length;
    rc = apply_add_attr(apply, &inode);
    if (rc == 0) {
        rc = apply_add_attr(apply, op->source == op->ino ? &inode : &source);
    }
    return rc;
}
