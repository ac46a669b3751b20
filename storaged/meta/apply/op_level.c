/* The feature level and the entry version that an op needs. */
#include <sys/param.h>

#include "cluster/meta/op.h"
#include "cluster/meta/session_number.h"
#include "cluster/validate/validate.h"
#include "common/crypto/inline_cipher.h"
#include "common/object/policy.h"
#include "common/op_flags.h"
#include "storaged/meta/apply/apply.h"
#include "storaged/meta/apply/apply_internal.h"
#include "storaged/meta/db/meta_purge.h"

static bool is_encrypted(const Gabion__ObjectInfo *object)
{
    struct object_id id;

    if (object->id.len != OBJECT_ID_SIZE) {
        return false;
    }
    object_id_decode(object->id.data, &id);
    return object_id_key(&id) != 0;
}

static bool has_encrypted(const Gabion__CommitWrites *op)
{
    bool has = false;

    for (size_t i = 0; i < op->n_object; i++) {
        has = has || is_encrypted(op->object[i]);
    }
    for (size_t i = 0; i < op->n_file; i++) {
        has = has || op->file[i]->is_copy;
        for (size_t j = 0; j < op->file[i]->n_extent && !has; j++) {
            has = op->file[i]->extent[j]->stream != 0;
        }
    }
    return has;
}

static bool has_whole_step(Gabion__TxnStep *const *steps, size_t n_steps)
{
    bool has = false;

    for (size_t i = 0; i < n_steps && !has; i++) {
        const Gabion__TxnStep *step = steps[i];

        has = step->kind == TXN_STEP_PUBLISH || step->mismatch != 0 ||
              step->condition != nullptr || step->op != 0 ||
              (step->inode != nullptr && step->inode->annotation.len > 0);
    }
    return has;
}

static bool has_cuts(const Gabion__CommitWrites *op)
{
    bool has = false;

    for (size_t i = 0; i < op->n_file && !has; i++) {
        has = op->file[i]->n_hole > 0 || op->file[i]->sets_size;
    }
    return has;
}

static bool has_compressed(const Gabion__CommitWrites *op)
{
    bool has = false;

    for (size_t i = 0; i < op->n_object && !has; i++) {
        has = (op->object[i]->unit & OBJECT_COMPRESSED) != 0;
    }
    return has;
}

static uint32_t whole_files_if(bool is_needed)
{
    return is_needed ? FEATURE_LEVEL_WHOLE_FILES : FEATURE_LEVEL_BASE;
}

static uint32_t level_of_link(const Gabion__Link *op)
{
    if (op->draft_version != 0) {
        return FEATURE_LEVEL_COHERENCE;
    }
    return op->restores.len > 0 ? FEATURE_LEVEL_TRASH : FEATURE_LEVEL_BASE;
}

/* `op` may be NULL. */
static bool has_extended_key(const Gabion__CommitWrites *op)
{
    bool has = false;

    for (size_t i = 0; op != nullptr && i < op->n_object && !has; i++) {
        has = is_encrypted(op->object[i]) &&
              (op->object[i]->unit & OBJECT_KEY_BITS) != 0;
    }
    for (size_t i = 0; op != nullptr && i < op->n_file; i++) {
        for (size_t j = 0; j < op->file[i]->n_extent && !has; j++) {
            has = key_version_is_extended(
                inline_key_version(op->file[i]->extent[j]->stream));
        }
    }
    return has;
}

/* What the objects and keys of any op need. `op` may be NULL. */
static uint32_t level_of_content(const Gabion__CommitWrites *op)
{
    for (size_t i = 0; op != nullptr && i < op->n_object; i++) {
        if (op->object[i]->is_narrow) {
            return FEATURE_LEVEL_NARROW;
        }
    }
    return has_extended_key(op) ? FEATURE_LEVEL_KEY_VERSIONS
                                : FEATURE_LEVEL_BASE;
}

static uint32_t level_of_commit(const Gabion__CommitWrites *op)
{
    uint32_t level = level_of_content(op);

    for (size_t i = 0; i < op->n_file; i++) {
        level = op->file[i]->n_preallocated > 0 ? FEATURE_LEVEL_NARROW : level;
    }
    return MAX(level, whole_files_if(has_cuts(op) || has_compressed(op)));
}

static uint32_t level_of_clone(const Gabion__Clone *op)
{
    uint32_t level = level_of_content(
        op->borrowed != nullptr ? op->borrowed->content : nullptr);

    return MAX(level, whole_files_if(op->source_version != 0 ||
                                     op->borrowed != nullptr));
}

static uint32_t level_of_move(const Gabion__MoveExtents *op)
{
    if (op->is_whole || op->is_known || op->n_borrower > 0) {
        return FEATURE_LEVEL_DORMANCY;
    }
    if (op->object != nullptr && op->object->is_narrow) {
        return FEATURE_LEVEL_NARROW;
    }
    return op->has_offsets ? FEATURE_LEVEL_CLASSES
                           : whole_files_if(op->n_packed > 0);
}

static uint32_t level_of_set_attr(const Gabion__SetAttr *op)
{
    if (op->flags_mask != 0) {
        return FEATURE_LEVEL_COHERENCE;
    }
    if ((op->valid & SET_ATTR_POLICY) != 0 &&
        policy_needs_classes(op->policy)) {
        return FEATURE_LEVEL_CLASSES;
    }
    return op->counts_in != 0
               ? FEATURE_LEVEL_FULL_USAGE
               : whole_files_if((op->valid & SET_ATTR_POLICY) != 0 &&
                                policy_is_compressed(op->policy));
}

static uint32_t level_of_annotate(const Gabion__Annotate *op)
{
    if (meta_purge_is_sealing(op)) {
        return FEATURE_LEVEL_DORMANCY;
    }
    return op->keeps_ctime ? FEATURE_LEVEL_CLASSES : FEATURE_LEVEL_WHOLE_FILES;
}

static uint32_t level_of_retention(const Gabion__SetRetention *op)
{
    if (op->pin >= GABION__PIN_CHANGE__PIN_REPLACE) {
        return FEATURE_LEVEL_COHERENCE;
    }
    if (op->pin != GABION__PIN_CHANGE__PIN_SET) {
        return FEATURE_LEVEL_UNPINNING;
    }
    return op->retention != nullptr && op->retention->is_copy
               ? FEATURE_LEVEL_CARRYING
               : FEATURE_LEVEL_RETENTION;
}

static bool publishes_retention(const Gabion__Publish *op)
{
    return op->properties != nullptr && op->properties->retention != nullptr;
}

static uint32_t level_of_publish(const Gabion__Publish *op)
{
    const Gabion__FileProperties *set = op->properties;
    uint32_t level = level_of_content(op->content);

    if (level != FEATURE_LEVEL_BASE) {
        return level;
    }
    if (publishes_retention(op)) {
        return FEATURE_LEVEL_RETENTION;
    }
    return set != nullptr && (set->access_acl.len > 0 || set->policy != 0)
               ? FEATURE_LEVEL_SHARED_OBJECTS
               : FEATURE_LEVEL_WHOLE_FILES;
}

/* The coordinator has checked its own level with the client's op. */
static uint32_t level_of_begin(const Gabion__TxnBegin *op)
{
    return whole_files_if(
        op->is_blank || has_whole_step(op->step, op->n_step) ||
        (op->create != nullptr && op->create->presets != nullptr));
}

static bool has_full_batch_step(Gabion__TxnStep *const *steps, size_t n_steps)
{
    bool has = false;

    for (size_t i = 0; i < n_steps && !has; i++) {
        has = steps[i]->kind == TXN_STEP_MKDIR ||
              steps[i]->kind == TXN_STEP_SET_ATTR ||
              steps[i]->data_version != 0 || steps[i]->takes_lease;
    }
    return has;
}

static uint32_t level_of_apply(const Gabion__TxnApply *op)
{
    return has_full_batch_step(op->step, op->n_step)
               ? FEATURE_LEVEL_FULL_BATCHES
               : FEATURE_LEVEL_WHOLE_FILES;
}

static uint32_t level_of_prepare(const Gabion__TxnPrepare *op)
{
    if (has_full_batch_step(op->step, op->n_step)) {
        return FEATURE_LEVEL_FULL_BATCHES;
    }
    for (size_t i = 0; i < op->n_step; i++) {
        const Gabion__Publish *publish = op->step[i]->publish;

        if (publish != nullptr && publishes_retention(publish)) {
            return FEATURE_LEVEL_RETENTION;
        }
    }
    return whole_files_if(has_whole_step(op->step, op->n_step));
}

static uint32_t level_of_catalog(const Gabion__ChangeCatalog *op)
{
    for (size_t i = 0; i < op->n_row; i++) {
        if (op->row[i]->is_backup) {
            return FEATURE_LEVEL_BACKUP_JOBS;
        }
    }
    return FEATURE_LEVEL_HISTORY;
}

/* The dispatcher refuses an unknown op, with the same error at every level. */
static uint32_t level_of_body(const Gabion__Op *op)
{
    OP_RETURN_CELL(OP_ROWS, LEVEL, FEATURE_LEVEL_BASE);
}

uint32_t apply_feature_level(const Gabion__Op *op)
{
    uint32_t level = level_of_body(op);

    if (op->cross_shard != nullptr) {
        level = MAX(level, FEATURE_LEVEL_WHOLE_FILES);
        level = MAX(level, op_cross_shard_level(op));
    }
    return level;
}

/* Level 0 is frozen, so this list is final. */
static bool needs_version_2(const Gabion__Op *op)
{
    return (op->body_case == GABION__OP__BODY_SET_ATTR &&
            policy_is_encrypted(op->set_attr->policy)) ||
           (op->body_case == GABION__OP__BODY_COMMIT_WRITES &&
            has_encrypted(op->commit_writes)) ||
           (op->body_case == GABION__OP__BODY_CLOSE_SESSION &&
            session_number_client(op->session) != 0) ||
           op->body_case == GABION__OP__BODY_LEAP;
}

uint32_t apply_version(const Gabion__Op *op)
{
    uint32_t level = apply_feature_level(op);

    if (level != FEATURE_LEVEL_BASE) {
        return 2 + level;
    }
    if (op->body_case == GABION__OP__BODY_MIGRATE && op->session == 0) {
        return 2 + op->migrate->feature_level;
    }
    return needs_version_2(op) ? 2 : 1;
}
