/* Applies CommitWrites, which makes written data part of files. The client has
 * stored the blocks of the objects already; small data is in the op itself.
 *
 * apply_commit_writes() first checks the whole op. check_objects() enters its
 * objects in the tally, which is in memory, and check_file() checks each file's
 * extents, leases and versions. From then on nothing can refuse the op, so it
 * changes all of its files or none. For each file, commit_file() calls
 * write_data(): cut() punches the holes and sets the size, and write_extents()
 * clears each range and inserts the new extents, and preallocate() adds the
 * ranges of fallocate(2). commit_file() then sets the attributes, writes the
 * inode and adds it to the result. At last the dispatcher writes the tally, and
 * objects that no extent refers to become garbage.
 *
 * What can go wrong:
 *
 * - A transaction has locked the file, or another session has leased it or
 *   these bytes. The op gets EINPROGRESS, and the leader submits it again
 *   later.
 * - The file has been freed. It is skipped, and has inode 0 in the result.
 * - The shard has refused an object, whose blocks may be deleted by now
 *   (apply_refuse.c), or the file is retained, sealed or protected. The op gets
 *   ESTALE.
 * - The leader has found that an object lacks the redundancy that the map
 *   requires (parity_guard.h). The op gets ERR_MUST_COPY.
 * - The commit is late, and another client has written the file since. The op
 *   gets EUCLEAN, or ESTALE if it is from an old mount (apply_late.c).
 * - An old mount repeats the commit in a new session, after its data was
 *   overwritten and became garbage. is_past() skips those extents, so the newer
 *   data stays. Other mounts get ESTALE for garbage.
 *
 * Publish and Clone write their extents with the last three functions. */
#include <assert.h>
#include <errno.h>

#include "common/bounds.h"
#include "common/crypto/inline_cipher.h"
#include "common/object/write_quorum.h"
#include "common/op_flags.h"
#include "storaged/meta/apply/apply_feed.h"
#include "storaged/meta/apply/apply_file.h"
#include "storaged/meta/apply/apply_flags.h"
#include "storaged/meta/apply/apply_privileges.h"
#include "storaged/meta/db/meta_cut.h"
#include "storaged/meta/db/meta_extra.h"
#include "storaged/meta/db/meta_prealloc.h"

/* The attributes that a commit may set. */
constexpr unsigned VALID_WITH_BYTES =
    SET_ATTR_MODE | SET_ATTR_UID | SET_ATTR_GID | SET_ATTR_ATIME;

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
             meta_db_session(db, session) == nullptr));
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
            rc = op->n_file > 0
                     ? apply_check_not_dormant(apply, op->file[0]->ino,
                                               object_id_session(&id))
                     : 0;
            return rc != 0 ? rc : -EINVAL;
        }
        rc = meta_object_create(apply->db, info);
        if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

static int check_redundancy(const struct apply *apply,
                            const Gabion__CommitWrites *op)
{
    for (size_t i = 0; i < op->n_object; i++) {
        if (op->object[i]->partial_layout == LAYOUT_REFUSED &&
            meta_db_feature_level(apply->db) >= FEATURE_LEVEL_DORMANCY) {
            return -ERR_MUST_COPY;
        }
    }
    return 0;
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

/* Several commits of a flush may refer to one pack. If that is garbage already,
 * the mount must store the bytes again, so is_past() must not skip them. Mounts
 * that state their Op.writer never repeat a commit that has been applied. */
static int check_not_garbage(const struct apply *apply,
                             const Gabion__CommitWrites *op,
                             const Gabion__Extent *extent)
{
    return apply->op->writer != 0 &&
                   meta_db_feature_level(apply->db) >= FEATURE_LEVEL_NARROW &&
                   is_past(apply, op, extent)
               ? -ESTALE
               : 0;
}

static bool is_extent_valid(const Gabion__CommitWrites *op,
                            const Gabion__Extent *extent)
{
    if (extent->length == 0 ||
        !bounds_contain(FILE_SIZE_MAX, extent->offset, extent->length)) {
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
           bounds_contain(op->object[extent->object - 1]->size,
                          extent->object_offset, extent->length);
}

bool apply_write_changes_nothing(const Gabion__FileWrite *file)
{
    return file->n_extent == 0 && file->n_hole == 0 && !file->sets_size &&
           file->n_preallocated == 0 && file->end == 0 &&
           file->set == nullptr && file->mtime_ns == 0 && file->ctime_ns == 0;
}

static bool is_exempt(const struct apply *apply, const Gabion__FileWrite *file)
{
    return apply->op->session == 0 ||
           (apply_write_changes_nothing(file) &&
            meta_db_feature_level(apply->db) >= FEATURE_LEVEL_COHERENCE);
}

static bool are_ranges_valid(Gabion__ByteRange *const *ranges, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (!bounds_contain(FILE_SIZE_MAX, ranges[i]->offset,
                            ranges[i]->length)) {
            return false;
        }
    }
    return true;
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
    if (file->set != nullptr && (file->set->valid & ~VALID_WITH_BYTES) != 0) {
        return -EINVAL;
    }
    for (size_t i = 0; i < file->n_extent; i++) {
        const Gabion__Extent *extent = file->extent[i];

        if (!is_extent_valid(op, extent) || extent->offset < end) {
            return -EINVAL;
        }
        end = extent->offset + extent->length;
    }
    if (!are_ranges_valid(file->hole, file->n_hole) ||
        !are_ranges_valid(file->preallocated, file->n_preallocated)) {
        return -EINVAL;
    }
    rc = apply_get_unlocked(apply, file->ino, &inode);
    if (rc == 0) {
        rc = apply_check_write_leases(apply, file, &inode);
    }
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc; /* skip a deleted file */
    }
    /* Older mounts would retry for ever after any other error. */
    if ((meta_inode_is_retained(&inode) || meta_inode_is_sealed(&inode)) &&
        !is_exempt(apply, file)) {
        return -ESTALE;
    }
    if (file->is_copy && inode.data_version != file->known_version) {
        return -ESTALE;
    }
    rc = apply_check_late_write(apply, file, &inode);
    for (size_t i = 0; rc == 0 && i < file->n_extent; i++) {
        rc = check_not_garbage(apply, op, file->extent[i]);
    }
    if (rc == 0 && !is_exempt(apply, file)) {
        rc = apply_flags_check_write(apply->op, file, &inode);
    }
    if (rc == 0 && file->end > inode.size) {
        rc = apply_check_no_appends(apply, inode.ino);
    }
    return rc != 0 ? rc : apply_file_check_regular(&inode, -EINVAL);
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

    assert(!apply->is_trial);
    for (size_t i = 0; i < file->n_extent; i = next) {
        const struct meta_extent first = to_meta_extent(op, file->extent[i]);
        int rc;

        if (is_past(apply, op, file->extent[i])) {
            any_past = true;
            next = i + 1;
            continue;
        }
        end = run_end(apply, op, file, i, &next);
        assert(next > i && next <= file->n_extent);
        rc = meta_cut_overwrite(apply->db, inode, &first, end);
        for (size_t j = i + 1; rc == 0 && j < next; j++) {
            struct meta_extent extent = to_meta_extent(op, file->extent[j]);

            rc = apply_file_insert(apply, inode, &extent);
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

    assert(file->end <= FILE_SIZE_MAX); /* check_file() */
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
        uint64_t end = hole->offset + hole->length;

        assert(hole->length <= FILE_SIZE_MAX - hole->offset);
        rc = meta_prealloc_remove(apply->db, inode, hole->offset, end);
        if (rc == 0) {
            rc = meta_cut_punch(apply->db, inode, hole->offset, end, &budget);
        }
    }
    if (rc == 0 && file->sets_size && file->end < inode->size) {
        rc = meta_prealloc_remove(apply->db, inode, file->end, FILE_SIZE_MAX);
    }
    if (rc == 0 && file->sets_size) {
        rc = meta_cut_punch(apply->db, inode, file->end, inode->size, &budget);
        inode->size = file->end;
    }
    return rc;
}

static int preallocate(struct apply *apply,
                       const Gabion__FileWrite *file,
                       struct meta_inode *inode)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < file->n_preallocated; i++) {
        const Gabion__ByteRange *range = file->preallocated[i];

        rc = meta_prealloc_add(apply->db, inode, range->offset,
                               range->offset + range->length, file->reserves);
    }
    return rc;
}

/* Whether the commit has no effect on the file's bytes or size. */
static bool is_void_write(const struct apply *apply,
                          const Gabion__FileWrite *file,
                          const struct meta_inode *inode)
{
    return file->n_extent == 0 && file->n_hole == 0 &&
           (apply_file_is_void_truncation(apply, inode, file->end) ||
            (!file->sets_size && file->end <= inode->size));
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
    bool is_void = is_void_write(apply, file, inode);
    int rc;

    assert(S_ISREG(inode->mode)); /* check_file() */
    rc = cut(apply, op, file, inode);
    if (rc == 0) {
        rc = write_extents(apply, op, file, inode);
    }
    if (rc == 0) {
        rc = preallocate(apply, file, inode);
    }
    if (rc == 0) {
        rc = apply_privileges_strip(apply, inode);
    }
    inode->data_version++;
    /* The mark protects only the sender's own bytes from late changes, so the
     * sender can be trusted here. */
    if (!is_move(file)) {
        apply_mark_write(apply, inode);
        rc = rc != 0 ? rc : apply_feed_commit(apply, file, inode);
    }
    if (rc != 0 || !(is_void || keeps_content(apply, file))) {
        return rc;
    }
    return meta_extra_keep_version(apply->db, inode->ino,
                                   inode->data_version - version);
}

/* Set the attributes that travel with the data. `set` may stand for the mtime
 * alone. An append-only file takes the data without it. */
static int set_with_data(struct apply *apply,
                         const Gabion__FileWrite *file,
                         struct meta_inode *inode)
{
    assert(file->set == nullptr || (file->set->valid & ~VALID_WITH_BYTES) == 0);
    if (file->mtime_ns != 0) {
        inode->mtime_ns = file->mtime_ns;
    }
    return file->set != nullptr && apply_flags_check_op(apply->op, inode) == 0
               ? apply_set_plain(apply, file->set, inode)
               : 0;
}

/* Whether the writer's own later change has given the file its ctime. Under the
 * writer's lease, no program has seen that ctime without the new bytes. */
static bool is_ctime_shown(const struct apply *apply,
                           const Gabion__FileWrite *file,
                           const struct meta_inode *inode)
{
    return file->shown_ctime_ns != 0 && !file->is_late &&
           inode->ctime_ns <= file->shown_ctime_ns &&
           meta_db_feature_level(apply->db) >= FEATURE_LEVEL_NARROW;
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
               !is_ctime_shown(apply, file, inode) &&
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
    int rc = apply_get_unlocked(apply, file->ino, &inode);

    assert(rc != -EINPROGRESS); /* check_file() has found no lock */
    if (rc == -ENOENT) {
        return apply_add_attr(apply, nullptr);
    }
    if (rc == 0 &&
        (file->n_extent > 0 || file->end > inode.size || file->n_hole > 0 ||
         file->sets_size || file->n_preallocated > 0)) {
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
    if (file->set != nullptr && file->set->valid == 0) {
        apply_feed_merge_mtime(apply);
    }
    if (file == op->file[0]) {
        apply_report_last_write(apply, &inode);
    }
    raise_ctime(apply, file, is_rewritten, &inode);
    return apply_file_finish(apply, &inode);
}

int apply_commit_writes(struct apply *apply, const Gabion__CommitWrites *op)
{
    int rc = check_objects(apply, op);

    for (size_t i = 0; rc == 0 && i < op->n_file; i++) {
        rc = check_file(apply, op, op->file[i]);
    }
    rc = rc != 0 ? rc : check_redundancy(apply, op);
    for (size_t i = 0; rc == 0 && i < op->n_file; i++) {
        assert(apply->result->n_attr == i); /* clients go by position */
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
    rc = rc != 0 ? rc : check_redundancy(apply, content);
    /* Otherwise a transaction's Begin would store the objects as garbage. */
    assert(apply->is_trial);
    meta_object_tally_reset(&apply->db->tally);
    return rc;
}

int apply_write_content(struct apply *apply,
                        const Gabion__CommitWrites *content,
                        struct meta_inode *inode)
{
    int rc = check_objects(apply, content);

    assert(inode->size == 0 && inode->allocated == 0);
    if (rc == 0) {
        rc = write_extents(apply, content, content->file[0], inode);
    }
    if (rc == 0) {
        rc = apply_note_rewrite(apply->db, content, content->file[0], inode);
    }
    return rc != 0 ? rc : meta_object_flush(apply->db);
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
    rc = rc != 0 ? rc : apply_file_touch(apply, inode);
    return rc != 0 ? rc : apply_file_finish(apply, inode);
}
