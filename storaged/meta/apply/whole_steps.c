#include "storaged/meta/apply/whole_steps.h"

#include <assert.h>
#include <errno.h>
#include <sys/stat.h>

#include "cluster/validate/validate.h"
#include "storaged/meta/apply/name_edit.h"

/* Positions of the attributes in the result. */
enum place {
    PLACE_INODE = 1,
    PLACE_PARENT,
    PLACE_REPLACED,
    PLACE_FROM_PARENT
};

static Gabion__TxnStep *add_step(struct whole_steps *steps,
                                 enum txn_step kind,
                                 uint64_t ino,
                                 enum place place)
{
    Gabion__TxnStep *step;

    assert(steps->n < WHOLE_STEPS_MAX);
    step = &steps->steps[steps->n++];
    gabion__txn_step__init(step);
    step->kind = kind;
    step->ino = ino;
    step->place = place;
    return step;
}

/* Check the part of the condition that concerns the name. The step that drops
 * the inode checks the rest, on the inode's shard. */
static bool is_expected(const Gabion__Condition *condition, uint64_t entry)
{
    return condition == nullptr ||
           condition->kind == GABION__CONDITION_KIND__CONDITION_ANY ||
           condition->ino == entry;
}

static uint32_t replace_error(const Gabion__Publish *op,
                              uint64_t entry,
                              uint32_t entry_type)
{
    if (!is_expected(op->condition, entry)) {
        return EUCLEAN;
    }
    return entry != 0 && S_ISDIR(entry_type) ? EISDIR : 0;
}

void whole_steps_of_publish(Gabion__Publish *op,
                            uint64_t entry,
                            uint32_t entry_type,
                            struct whole_steps *ret_steps)
{
    Gabion__TxnStep *step;

    ret_steps->n = 0;
    step = add_step(ret_steps, TXN_STEP_NAME, op->parent, PLACE_PARENT);
    step->name = op->name;
    step->old_ino = entry;
    step->new_ino = op->ino;
    step->new_type = S_IFREG;
    if (entry == op->ino) {
        step->refuse = EEXIST;
        return;
    }
    if (op->from_parent != 0) {
        step = add_step(ret_steps, TXN_STEP_NAME, op->from_parent,
                        PLACE_FROM_PARENT);
        step->name = op->from_name;
        step->old_ino = op->ino;
        step->mismatch = EIDRM;
        step->is_renamed = true;
        ret_steps->steps[0].is_renamed = true;
    }
    /* This step reports a failed condition only after its own checks, so that a
     * repeated op gets EEXIST even if the name has changed again. */
    step = add_step(ret_steps, TXN_STEP_PUBLISH, op->ino, PLACE_INODE);
    step->publish = op;
    step->refuse = replace_error(op, entry, entry_type);
    if (entry != 0 && step->refuse == 0) {
        step = add_step(ret_steps, TXN_STEP_DROP, entry, PLACE_REPLACED);
        step->condition = op->condition;
        step->lost_parent = op->parent;
        step->lost_name = op->name;
    }
}

static uint32_t remove_error(const Gabion__Remove *op,
                             uint64_t entry,
                             uint32_t entry_type)
{
    if (!is_expected(op->condition, entry)) {
        return EUCLEAN;
    }
    if (entry == 0) {
        return ENOENT;
    }
    return name_edit_type_error(op->directory, entry_type);
}

void whole_steps_of_remove(const Gabion__Remove *op,
                           uint64_t entry,
                           uint32_t entry_type,
                           struct whole_steps *ret_steps)
{
    Gabion__TxnStep *step;

    ret_steps->n = 0;
    step = add_step(ret_steps, TXN_STEP_NAME, op->parent, PLACE_PARENT);
    step->name = op->name;
    step->old_ino = entry;
    step->refuse = remove_error(op, entry, entry_type);
    if (step->refuse == 0) {
        step = add_step(ret_steps, TXN_STEP_DROP, entry, PLACE_INODE);
        step->series_ns = op->series_ns;
        step->condition = op->condition;
        step->lost_parent = op->parent;
        step->lost_name = op->name;
    }
}

void whole_steps_set_rights(struct whole_steps *steps, const Gabion__Op *op)
{
    Gabion__TxnStep *last = &steps->steps[steps->n - 1];

    assert(steps->steps[0].kind == TXN_STEP_NAME);
    for (size_t i = 0; i < steps->n; i++) {
        steps->steps[i].ignores_flags = op->ignores_flags;
        steps->steps[i].feed_flags = op->feed_flags;
        steps->steps[i].given_uid = op->given_uid;
        steps->steps[i].given_gid = op->given_gid;
    }
    if (op->manages_retention && last->kind == TXN_STEP_DROP) {
        last->parent = steps->steps[0].ino;
    }
}
