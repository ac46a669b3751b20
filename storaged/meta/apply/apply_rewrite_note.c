/* Queueing files for the rewriter when their data is committed. */
#include "common/feature.h"
#include "common/object/policy.h"
#include "storaged/meta/apply/apply_internal.h"
#include "storaged/meta/db/meta_rewrite.h"

/* Whether the write adds a short object extent to a file that also has other
 * data. */
static bool leaves_fragments(const Gabion__FileWrite *file,
                             const struct meta_inode *inode)
{
    uint64_t bytes = 0;
    bool any = false;

    for (size_t i = 0; i < file->n_extent; i++) {
        bytes += file->extent[i]->length;
        any = any || (file->extent[i]->object != 0 &&
                      file->extent[i]->length < META_FRAGMENT_MAX);
    }
    return any && inode->allocated > bytes;
}

static int note_fragments(struct meta_db *db,
                          const Gabion__FileWrite *file,
                          const struct meta_inode *inode)
{
    uint64_t noted_end = 0;
    int rc = 0;

    if (inode->size <= META_REGION_SIZE || !meta_db_has_side_tables(db)) {
        return meta_rewrite_enqueue(db, inode->ino, META_REWRITE_FRAGMENTS);
    }
    for (size_t i = 0; rc == 0 && i < file->n_extent; i++) {
        uint64_t offset = file->extent[i]->offset;

        if (offset >= noted_end) {
            rc = meta_rewrite_note_region(db, inode->ino, offset);
            noted_end = offset - offset % META_REGION_SIZE + META_REGION_SIZE;
        }
    }
    return rc != 0 ? rc
                   : meta_rewrite_enqueue(db, inode->ino, META_REWRITE_REGIONS);
}

static bool is_of_policy(const struct meta_db *db,
                         const Gabion__CommitWrites *op,
                         const Gabion__Extent *extent,
                         uint32_t policy)
{
    const Gabion__ObjectInfo *object;
    struct object_id id;
    uint32_t written;

    if (extent->object == 0) {
        return (extent->stream != 0) == policy_is_encrypted(policy);
    }
    object = op->object[extent->object - 1];
    object_id_decode(object->id.data, &id);
    written = policy_of_object(&id, object->k, object->m, object->unit);
    /* The scan of the tiers converts it once that is possible. */
    if (object->is_narrow &&
        meta_db_feature_level(db) >= FEATURE_LEVEL_NARROW) {
        return policy_is_encrypted(written) == policy_is_encrypted(policy);
    }
    return policy != 0
               ? written == policy_hot(policy) || written == policy_cold(policy)
               : written == policy_pack(object->k, object->m);
}

/* Whether the written data does not match the file's policy, because the mount
 * stored it before it learned of the policy. For the default policy, 0, the
 * shard knows only that it neither encrypts nor compresses. */
static bool has_other_code(const struct meta_db *db,
                           const Gabion__CommitWrites *op,
                           const Gabion__FileWrite *file,
                           const struct meta_inode *inode)
{
    bool has = false;

    for (size_t i = 0; i < file->n_extent && !has; i++) {
        has = !is_of_policy(db, op, file->extent[i], inode->policy);
    }
    return has;
}

int apply_note_rewrite(struct meta_db *db,
                       const Gabion__CommitWrites *op,
                       const Gabion__FileWrite *file,
                       const struct meta_inode *inode)
{
    int rc = 0;

    if (leaves_fragments(file, inode)) {
        rc = note_fragments(db, file, inode);
    }
    if (rc == 0 && has_other_code(db, op, file, inode)) {
        rc = meta_rewrite_enqueue(db, inode->ino, META_REWRITE_CODING);
    }
    return rc;
}
