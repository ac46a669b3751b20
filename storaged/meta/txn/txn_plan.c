#include "storaged/meta/txn/txn_plan.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/op_table.h"
#include "common/op_flags.h"
#include "storaged/meta/apply/name_edit.h"
#include "storaged/meta/apply/whole_steps.h"

/* Places in the results of apply_namespace.c. */
enum : unsigned {
    PLACE_INODE = 1,
    PLACE_PARENT = 2,
    PLACE_NEW_PARENT = 3,
    PLACE_VICTIM = 4,
};

static uint32_t shard_of(const struct txn_map *map, uint64_t ino)
{
    return map->shard_of(map->context, ino);
}

static bool is_in_other_shard(const struct txn_map *map, uint64_t ino)
{
    return shard_of(map, ino) != map->own;
}

static bool publishes_remotely(const struct txn_map *map,
                               const Gabion__Publish *op)
{
    return is_in_other_shard(map, op->ino) ||
           (op->from_parent != 0 && is_in_other_shard(map, op->from_parent));
}

bool txn_is_remote(const Gabion__Op *op, const struct txn_map *map)
{
    OP_RETURN_CELL(OP_NAME_ROWS, REMOTE, false);
}

struct txn_peek_result *txn_peeks_next(struct txn_peeks *peeks)
{
    if (!peeks->here.is_known) {
        return &peeks->here;
    }
    return !peeks->there.is_known ? &peeks->there : &peeks->moves;
}

/* ---------------------------------------------------------------- building */

/* Add a step to a part of the shard: to the last part, or to any from `first`
 * on if `is_anywhere`; else a new one. */
static Gabion__TxnStep *add_step(struct txn_plan *plan,
                                 uint32_t shard,
                                 enum txn_step kind,
                                 uint64_t ino,
                                 uint32_t place,
                                 bool is_anywhere)
{
    struct txn_part *part = nullptr;
    Gabion__TxnStep *step;

    for (size_t i = plan->walk_before; i < plan->n_parts; i++) {
        if (plan->parts[i].shard == shard &&
            (is_anywhere || i + 1 == plan->n_parts) &&
            (i == 0 || i != plan->last)) {
            part = &plan->parts[i];
        }
    }
    if (part == nullptr) {
        part = &plan->parts[plan->n_parts++];
        part->shard = shard;
        part->n = 0;
    }
    step = &part->steps[part->n];
    part->pointers[part->n++] = step;
    gabion__txn_step__init(step);
    step->kind = kind;
    step->ino = ino;
    step->place = place;
    return step;
}

/* A name that leads to `old_ino` will lead to `new_ino`; 0: to nothing. */
struct name_change {
    uint64_t parent;
    const ProtobufCBinaryData *name;
    uint64_t old_ino;
    uint64_t new_ino;
    uint32_t new_type;
};

static Gabion__TxnStep *add_name(struct txn_plan *plan,
                                 const struct txn_map *map,
                                 const struct name_change *change)
{
    Gabion__TxnStep *step =
        add_step(plan, shard_of(map, change->parent), TXN_STEP_NAME,
                 change->parent, PLACE_PARENT, false);

    step->name = *change->name;
    step->old_ino = change->old_ino;
    step->new_ino = change->new_ino;
    step->new_type = change->new_ino != 0 ? change->new_type : 0;
    return step;
}

static enum txn_need refuse(struct txn_plan *plan, int error)
{
    plan->error = (uint32_t)error;
    return TXN_IS_PLANNED;
}

static enum txn_need peek_at(Gabion__TxnPeek *peek,
                             uint64_t ino,
                             const ProtobufCBinaryData *name)
{
    gabion__txn_peek__init(peek);
    peek->ino = ino;
    if (name != nullptr) {
        peek->name = *name;
    }
    return TXN_NEEDS_PEEK;
}

/* The errno if the parent cannot be changed, else 0. These errors are
 * permanent, so reporting them needs no lock. */
static int parent_error(const struct txn_peek_result *parent)
{
    if (!parent->exists) {
        return ENOENT;
    }
    if (!S_ISDIR(parent->mode)) {
        return ENOTDIR;
    }
    return parent->nlink == 0 ? ENOENT : 0;
}

/* -------------------------------------------------------------- simple ops */

static enum txn_need plan_create(const Gabion__Create *op,
                                 const struct txn_map *map,
                                 const struct txn_peeks *peeks,
                                 struct txn_plan *plan)
{
    Gabion__TxnStep *step;

    if (!S_ISDIR(op->mode) || shard_of(map, op->ino) == map->own) {
        return TXN_IS_SINGLE;
    }
    step =
        add_name(plan, map,
                 &(struct name_change){ op->parent, &op->name,
                                        peeks->here.entry, op->ino, S_IFDIR });
    step->refuse = peeks->here.entry != 0 ? EEXIST : 0;
    (void)add_step(plan, shard_of(map, op->ino), TXN_STEP_INSERT, op->ino,
                   PLACE_INODE, false);
    plan->insert = op->ino;
    return TXN_IS_PLANNED;
}

static enum txn_need plan_link(const Gabion__Link *op,
                               const struct txn_map *map,
                               const struct txn_peeks *peeks,
                               Gabion__TxnPeek *peek,
                               struct txn_plan *plan)
{
    Gabion__TxnStep *step;

    if (shard_of(map, op->ino) == map->own) {
        return TXN_IS_SINGLE;
    }
    if (!peeks->there.is_known) {
        return peek_at(peek, op->ino, nullptr);
    }
    if (!peeks->there.exists ||
        (peeks->there.nlink == 0 && op->draft_version == 0)) {
        return refuse(plan, ENOENT);
    }
    step = add_name(plan, map,
                    &(struct name_change){ op->parent, &op->name,
                                           peeks->here.entry, op->ino,
                                           peeks->there.mode & S_IFMT });
    step->refuse = peeks->here.entry != 0       ? EEXIST
                   : S_ISDIR(peeks->there.mode) ? EPERM
                                                : 0;
    (void)add_step(plan, shard_of(map, op->ino), TXN_STEP_LINK, op->ino,
                   PLACE_INODE, false);
    return TXN_IS_PLANNED;
}

static enum txn_need plan_unlink(const Gabion__Unlink *op,
                                 const struct txn_map *map,
                                 const struct txn_peeks *peeks,
                                 struct txn_plan *plan)
{
    const struct txn_peek_result *here = &peeks->here;
    Gabion__TxnStep *step;

    if (here->entry != 0 && shard_of(map, here->entry) == map->own) {
        return TXN_IS_SINGLE;
    }
    step = add_name(
        plan, map,
        &(struct name_change){ op->parent, &op->name, here->entry, 0, 0 });
    if (here->entry == 0) {
        step->refuse = ENOENT;
        return TXN_IS_PLANNED;
    }
    step->refuse = name_edit_type_error(op->directory, here->entry_type);
    (void)add_step(plan, shard_of(map, here->entry), TXN_STEP_DROP, here->entry,
                   PLACE_INODE, false);
    return TXN_IS_PLANNED;
}

/* ---------------------------------------------------------- whole-file ops */

static enum txn_need plan_whole(const Gabion__Op *op,
                                const struct txn_map *map,
                                const struct txn_peek_result *here,
                                struct txn_plan *plan)
{
    struct whole_steps whole;

    if (op->body_case == GABION__OP__BODY_PUBLISH) {
        whole_steps_of_publish(op->publish, here->entry, here->entry_type,
                               &whole);
    } else {
        whole_steps_of_remove(op->remove, here->entry, here->entry_type,
                              &whole);
    }
    whole_steps_set_rights(&whole, op);
    for (size_t i = 0; i < whole.n; i++) {
        const Gabion__TxnStep *step = &whole.steps[i];

        *add_step(plan, shard_of(map, step->ino), step->kind, step->ino,
                  step->place, false) = *step;
    }
    return plan->n_parts > 1 ? TXN_IS_PLANNED : TXN_IS_SINGLE;
}

/* ------------------------------------------------------------------ rename */

/* A rename whose both ends are known. */
struct rename {
    const Gabion__Rename *op;
    const struct txn_map *map;
    const struct txn_peek_result *from;
    const struct txn_peek_result *to;
    bool is_exchange;
    bool moves_directories; /* to another parent: only one such at a time */
};

/* The errno that follows from the two entries, or 0. Cycles and non-empty
 * directories are detected later. */
static uint32_t rename_error(const struct rename *rename)
{
    uint64_t victim = rename->to->entry;

    if (rename->op->flags == RENAME_FLAG_NOREPLACE && victim != 0) {
        return EEXIST;
    }
    if (rename->is_exchange && victim == 0) {
        return ENOENT;
    }
    if (rename->is_exchange || victim == 0 || victim == rename->from->entry) {
        return 0;
    }
    return name_edit_type_error(S_ISDIR(rename->from->entry_type),
                                rename->to->entry_type);
}

/* The lock of directory moves has a part of its own, which must be the last to
 * be finished; part 0 is the coordinator's. */
static void add_moves_lock(struct txn_plan *plan)
{
    struct txn_part *part = &plan->parts[plan->n_parts];

    part->shard = 0;
    part->n = 1;
    part->pointers[0] = &part->steps[0];
    gabion__txn_step__init(part->pointers[0]);
    part->steps[0].kind = TXN_STEP_MOVES;
    plan->last = plan->n_parts++;
}

/* Both names. */
static void add_ends(const struct rename *rename, struct txn_plan *plan)
{
    const Gabion__Rename *op = rename->op;
    const struct txn_peek_result *from = rename->from;
    const struct txn_peek_result *to = rename->to;
    /* If both names refer to one inode, both stay. */
    bool stays = rename->is_exchange || from->entry == to->entry;
    Gabion__TxnStep *step;

    (void)add_name(plan, rename->map,
                   &(struct name_change){ op->parent, &op->name, from->entry,
                                          stays ? to->entry : 0,
                                          to->entry_type });
    if (rename->moves_directories) {
        add_moves_lock(plan);
    }
    step = add_name(plan, rename->map,
                    &(struct name_change){ op->new_parent, &op->new_name,
                                           to->entry, from->entry,
                                           from->entry_type });
    step->place = PLACE_NEW_PARENT;
    step->refuse = rename_error(rename);
}

/* The inode goes to another directory, or gets new times only. */
static void add_move(const struct rename *rename,
                     struct txn_plan *plan,
                     const struct txn_peek_result *peeked_inode,
                     uint32_t place,
                     uint64_t parent)
{
    Gabion__TxnStep *step =
        add_step(plan, shard_of(rename->map, peeked_inode->entry),
                 TXN_STEP_MOVE, peeked_inode->entry, place, true);

    step->parent = parent;
}

/* Add the steps for the inodes. Moves cannot fail, so any part may prepare
 * them. They are locked before the walks begin, and the walks detect a cycle
 * before a directory is found to be non-empty. */
static void add_inodes(const struct rename *rename, struct txn_plan *plan)
{
    const Gabion__Rename *op = rename->op;
    uint64_t victim = rename->to->entry;

    if (victim == rename->from->entry) {
        (void)add_step(plan, shard_of(rename->map, victim), TXN_STEP_READ,
                       victim, PLACE_INODE, true);
        return;
    }
    if (victim != 0 && !rename->is_exchange && !rename->moves_directories) {
        (void)add_step(plan, shard_of(rename->map, victim), TXN_STEP_DROP,
                       victim, PLACE_VICTIM, false);
    }
    add_move(rename, plan, rename->from, PLACE_INODE, op->new_parent);
    if (rename->is_exchange) {
        add_move(rename, plan, rename->to, PLACE_VICTIM, op->parent);
    }
    if (!rename->moves_directories) {
        return;
    }
    plan->walk_before = plan->n_parts;
    if (victim != 0 && !rename->is_exchange) {
        (void)add_step(plan, shard_of(rename->map, victim), TXN_STEP_DROP,
                       victim, PLACE_VICTIM, false);
    }
}

static void add_walks(const struct rename *rename, struct txn_plan *plan)
{
    const Gabion__Rename *op = rename->op;

    if (!rename->moves_directories) {
        return;
    }
    if (S_ISDIR(rename->from->entry_type)) {
        plan->walks[plan->n_walks++] =
            (struct txn_walk){ op->new_parent, rename->from->entry };
    }
    if (rename->is_exchange && S_ISDIR(rename->to->entry_type)) {
        plan->walks[plan->n_walks++] =
            (struct txn_walk){ op->parent, rename->to->entry };
    }
}

static enum txn_need plan_rename(const Gabion__Rename *op,
                                 const struct txn_map *map,
                                 const struct txn_peeks *peeks,
                                 Gabion__TxnPeek *peek,
                                 struct txn_plan *plan)
{
    struct rename rename = { .op = op,
                             .map = map,
                             .from = &peeks->here,
                             .to = &peeks->there,
                             .is_exchange = op->flags == RENAME_FLAG_EXCHANGE };
    Gabion__TxnStep *step;
    int error;

    if (op->flags > RENAME_FLAG_EXCHANGE) {
        return TXN_IS_SINGLE;
    }
    if (!peeks->there.is_known) {
        return peek_at(peek, op->new_parent, &op->new_name);
    }
    error = parent_error(&peeks->there);
    if (error != 0) {
        return refuse(plan, error);
    }
    if (peeks->here.entry == 0) {
        step = add_name(
            plan, map, &(struct name_change){ op->parent, &op->name, 0, 0, 0 });
        step->refuse = ENOENT;
        return TXN_IS_PLANNED;
    }
    if (rename_error(&rename) == 0 && op->parent != op->new_parent &&
        peeks->here.entry != peeks->there.entry) {
        rename.moves_directories =
            S_ISDIR(peeks->here.entry_type) ||
            (rename.is_exchange && S_ISDIR(peeks->there.entry_type));
    }
    if (rename.moves_directories && !peeks->moves.is_known) {
        return peek_at(peek, 0, nullptr);
    }
    add_ends(&rename, plan);
    if (rename_error(&rename) == 0) {
        add_inodes(&rename, plan);
        add_walks(&rename, plan);
    }
    return TXN_IS_PLANNED;
}

/* ------------------------------------------------------------------ all ops */

static enum txn_need plan_op(const Gabion__Op *op,
                             const struct txn_map *map,
                             const struct txn_peeks *peeks,
                             Gabion__TxnPeek *ret_peek,
                             struct txn_plan *ret_plan)
{
    uint64_t parent = op_home(op);
    const ProtobufCBinaryData *name = op_entry_name(op);
    int error;

    memset(ret_plan, 0, sizeof *ret_plan);
    /* Only the shard knows whether the parent's slot has moved to or from it.
     */
    if (name == nullptr || shard_of(map, parent) != map->own) {
        return TXN_IS_SINGLE;
    }
    if (!peeks->here.is_known) {
        return peek_at(ret_peek, parent, name);
    }
    error = parent_error(&peeks->here);
    if (error != 0) {
        return refuse(ret_plan, error);
    }
    OP_RETURN_CELL(OP_NAME_ROWS, PLAN, TXN_IS_SINGLE);
}

void txn_step_inherit(Gabion__TxnStep *step, const Gabion__Op *op)
{
    step->ignores_flags = op->ignores_flags;
    step->feed_flags = op->feed_flags;
    step->given_uid = op->given_uid;
    step->given_gid = op->given_gid;
    step->entered_policy = op->entered_policy;
    if (op->is_late) {
        step->writer = op->writer;
        step->seen = op->seen;
        step->n_seen = op->n_seen;
    }
    if (step->kind == TXN_STEP_NAME &&
        op->body_case == GABION__OP__BODY_RENAME) {
        step->is_renamed = true;
    }
    if (step->kind == TXN_STEP_DROP &&
        op->body_case == GABION__OP__BODY_UNLINK) {
        step->series_ns = op->unlink->series_ns;
    }
}

void txn_step_note_name(Gabion__TxnStep *step, const Gabion__TxnStep *other)
{
    if (other->kind != TXN_STEP_NAME ||
        (step->kind != TXN_STEP_LINK && step->kind != TXN_STEP_DROP &&
         step->kind != TXN_STEP_MOVE)) {
        return;
    }
    if (other->old_ino == step->ino) {
        step->lost_parent = other->ino;
        step->lost_name = other->name;
    }
    if (other->new_ino == step->ino) {
        step->gained_parent = other->ino;
        step->gained_name = other->name;
    }
}

static void note_names(const struct txn_plan *plan, Gabion__TxnStep *step)
{
    for (size_t i = 0; i < plan->n_parts; i++) {
        for (size_t j = 0; j < plan->parts[i].n; j++) {
            txn_step_note_name(step, &plan->parts[i].steps[j]);
        }
    }
}

enum txn_need txn_plan(const Gabion__Op *op,
                       const struct txn_map *map,
                       const struct txn_peeks *peeks,
                       Gabion__TxnPeek *ret_peek,
                       struct txn_plan *ret_plan)
{
    enum txn_need need = plan_op(op, map, peeks, ret_peek, ret_plan);

    for (size_t i = 0; i < ret_plan->n_parts; i++) {
        for (size_t j = 0; j < ret_plan->parts[i].n; j++) {
            txn_step_inherit(&ret_plan->parts[i].steps[j], op);
            note_names(ret_plan, &ret_plan->parts[i].steps[j]);
        }
    }
    return need;
}
