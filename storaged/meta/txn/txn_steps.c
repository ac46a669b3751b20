#include "storaged/meta/txn/txn_steps.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "cluster/meta/op.h"
#include "proto/wire.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/raft/log/raft_types.h"

/* Steps of one op with Op.cross_shard: two names and two inodes. */
constexpr unsigned OP_STEPS_MAX = TXN_BATCH_STEPS_MAX / TXN_BATCH_OPS_MAX;

/* Leaves room in the log entry for the steps and the coordinator's own ops. */
constexpr unsigned BATCH_BYTES_MAX = RAFT_DATA_MAX / 2;

static int init(struct txn_steps *steps,
                const struct txn_map *map,
                size_t n_ops,
                size_t max)
{
    *steps = (struct txn_steps){ .steps = calloc(max, sizeof *steps->steps),
                                 .parts = calloc(max, sizeof *steps->parts),
                                 .ops = calloc(n_ops, sizeof *steps->ops),
                                 .shards = { map->own },
                                 .n_parts = 1 };
    return steps->steps != nullptr && steps->parts != nullptr &&
                   steps->ops != nullptr
               ? 0
               : -ENOMEM;
}

void txn_steps_close(struct txn_steps *steps)
{
    free(steps->steps);
    free(steps->parts);
    free(steps->ops);
    gabion__txn_inode__free_unpacked(steps->insert, nullptr);
}

/* Add a step of the op that was numbered last. Returns false if it needs
 * another part and there is no room for one. */
static bool add(struct txn_steps *steps,
                const struct txn_map *map,
                const Gabion__Op *op,
                const Gabion__TxnStep *step)
{
    uint32_t shard = map->shard_of(map->context, step->ino);
    Gabion__TxnStep *added = &steps->steps[steps->n];
    size_t part = 0;

    while (part < steps->n_parts && steps->shards[part] != shard) {
        part++;
    }
    if (part == TXN_PARTS_MAX) {
        return false;
    }
    if (part == steps->n_parts) {
        steps->shards[steps->n_parts++] = shard;
    }
    *added = *step;
    added->op = steps->n_numbered;
    added->now_ns = op->now_ns;
    added->held_open = op->held_open;
    txn_step_inherit(added, op);
    if (op->cross_shard != nullptr &&
        (step->kind == TXN_STEP_LINK || step->kind == TXN_STEP_MOVE)) {
        added->data_version = op_required_version(op);
        added->takes_lease = op->cross_shard->takes_lease && !op->is_late;
    }
    steps->parts[steps->n++] = (uint8_t)part;
    return true;
}

/* ------------------------------------------------------------ a planned op */

bool txn_steps_can_follow(const struct txn_plan *plan)
{
    bool can = plan->error == 0 && plan->last == 0 && plan->n_walks == 0 &&
               plan->insert == 0;

    for (size_t i = 0; i < plan->n_parts; i++) {
        for (size_t j = 0; j < plan->parts[i].n; j++) {
            can = can && plan->parts[i].steps[j].refuse == 0;
        }
    }
    return can;
}

static int add_ordered(struct txn_steps *steps,
                       const struct txn_plan *plan,
                       const Gabion__TxnInode *insert)
{
    steps->insert = insert != nullptr ? wire_clone(&insert->base) : nullptr;
    if (plan->insert != 0 && steps->insert == nullptr) {
        return insert != nullptr ? -ENOMEM : -EPROTO;
    }
    steps->is_ordered = true;
    steps->n_parts = plan->n_parts;
    for (size_t i = 0; i < plan->n_parts; i++) {
        steps->shards[i] = plan->parts[i].shard;
        for (size_t j = 0; j < plan->parts[i].n; j++) {
            Gabion__TxnStep *step = &steps->steps[steps->n];

            *step = plan->parts[i].steps[j];
            step->inode =
                step->kind == TXN_STEP_INSERT ? steps->insert : nullptr;
            steps->parts[steps->n++] = (uint8_t)i;
        }
    }
    return 0;
}

int txn_steps_of_plan(const Gabion__Op *op,
                      const struct txn_plan *plan,
                      const Gabion__OpResult *begun,
                      const struct txn_map *map,
                      struct txn_steps *ret_steps)
{
    int rc = init(ret_steps, map, 1, plan->n_parts * TXN_STEPS_MAX);

    if (rc == 0 && begun != nullptr) {
        return add_ordered(ret_steps, plan, begun->inode);
    }
    ret_steps->n_covered = 1;
    ret_steps->n_numbered = 1;
    for (size_t i = 0; rc == 0 && i < plan->n_parts; i++) {
        for (size_t j = 0; j < plan->parts[i].n; j++) {
            /* A batch has no more parts than the plan. */
            (void)add(ret_steps, map, op, &plan->parts[i].steps[j]);
        }
    }
    return rc;
}

/* ------------------------------------------- ops that state all their inodes
 */

static Gabion__TxnStep inode_step(enum txn_step kind,
                                  uint64_t ino,
                                  uint32_t type)
{
    Gabion__TxnStep step = GABION__TXN_STEP__INIT;

    step.kind = kind;
    step.ino = ino;
    step.new_type = type;
    step.mismatch = ENOENT;
    return step;
}

static Gabion__TxnStep old_name_step(uint64_t parent,
                                     const ProtobufCBinaryData *name,
                                     uint64_t ino)
{
    Gabion__TxnStep step = inode_step(TXN_STEP_NAME, parent, 0);

    step.name = *name;
    step.old_ino = ino;
    return step;
}

static Gabion__TxnStep new_name_step(uint64_t parent,
                                     const ProtobufCBinaryData *name,
                                     uint64_t ino,
                                     uint32_t type)
{
    Gabion__TxnStep step = inode_step(TXN_STEP_NAME, parent, type);

    step.name = *name;
    step.new_ino = ino;
    step.mismatch = EEXIST;
    return step;
}

static size_t list_rename(const Gabion__Rename *op,
                          uint32_t type,
                          Gabion__TxnStep ret_steps[OP_STEPS_MAX])
{
    ret_steps[0] = old_name_step(op->parent, &op->name, op->ino);
    ret_steps[1] = inode_step(TXN_STEP_MOVE, op->ino, type);
    ret_steps[1].parent = op->new_parent;
    ret_steps[2] = new_name_step(op->new_parent, &op->new_name, op->ino, type);
    if (op->replaces == 0) {
        return 3;
    }
    ret_steps[2].old_ino = op->replaces;
    ret_steps[3] = inode_step(TXN_STEP_DROP, op->replaces, 0);
    ret_steps[3].mismatch = EEXIST;
    return 4;
}

static size_t list_mkdir(Gabion__Create *op,
                         Gabion__TxnStep ret_steps[OP_STEPS_MAX])
{
    ret_steps[0] = new_name_step(op->parent, &op->name, op->ino, S_IFDIR);
    ret_steps[1] = inode_step(TXN_STEP_MKDIR, op->ino, S_IFDIR);
    ret_steps[1].mismatch = 0; /* the inode does not exist yet */
    ret_steps[1].create = op;
    return 2;
}

static size_t list_steps(const Gabion__Op *op,
                         Gabion__TxnStep ret_steps[OP_STEPS_MAX])
{
    uint32_t type = op->cross_shard->type;

    if (op->body_case == GABION__OP__BODY_CREATE) {
        return list_mkdir(op->create, ret_steps);
    }
    if (op->body_case == GABION__OP__BODY_SET_ATTR) {
        ret_steps[0] =
            inode_step(TXN_STEP_SET_ATTR, op->set_attr->ino, S_IFDIR);
        ret_steps[0].set_attr = op->set_attr;
        ret_steps[0].writer = op->writer;
        return 1;
    }
    if (op->body_case == GABION__OP__BODY_RENAME) {
        return list_rename(op->rename, type, ret_steps);
    }
    if (op->body_case == GABION__OP__BODY_LINK) {
        const Gabion__Link *link = op->link;

        ret_steps[0] = inode_step(TXN_STEP_LINK, link->ino, type);
        ret_steps[0].restores = link->restores;
        ret_steps[1] =
            new_name_step(link->parent, &link->name, link->ino, type);
    } else {
        const Gabion__Unlink *unlink = op->unlink;

        ret_steps[0] =
            old_name_step(unlink->parent, &unlink->name, unlink->ino);
        ret_steps[1] = inode_step(TXN_STEP_DROP, unlink->ino,
                                  unlink->directory ? S_IFDIR : 0);
    }
    return 2;
}

/* Number the next op of the request and add its steps. Returns false, with
 * nothing added, if they need too many parts. */
static bool add_op(struct txn_steps *steps,
                   const struct txn_map *map,
                   const Gabion__Op *op)
{
    Gabion__TxnStep listed[OP_STEPS_MAX];
    size_t n = list_steps(op, listed);
    size_t n_before = steps->n;
    size_t n_parts_before = steps->n_parts;

    steps->ops[steps->n_numbered++].position = steps->n_covered;
    for (size_t i = 0; i < n; i++) {
        for (size_t j = 0; j < n; j++) {
            txn_step_note_name(&listed[i], &listed[j]);
        }
        if (!add(steps, map, op, &listed[i])) {
            steps->n = n_before;
            steps->n_parts = n_parts_before;
            steps->n_numbered--;
            return false;
        }
    }
    return true;
}

int txn_steps_of_ops(Gabion__Op *const *ops,
                     size_t n_ops,
                     const struct txn_map *map,
                     struct txn_steps *ret_steps)
{
    size_t n = n_ops < TXN_BATCH_OPS_MAX ? n_ops : TXN_BATCH_OPS_MAX;
    size_t size = 0;
    int rc = init(ret_steps, map, n, n * OP_STEPS_MAX);

    for (size_t i = 0; rc == 0 && i < n; i++) {
        size += gabion__op__get_packed_size(ops[i]);
        if ((i > 0 && size > BATCH_BYTES_MAX) ||
            (ops[i]->cross_shard != nullptr &&
             !add_op(ret_steps, map, ops[i]))) {
            break;
        }
        ret_steps->n_covered++;
    }
    return rc;
}

/* ------------------------------------------------ preparing and committing */

size_t txn_steps_list(const struct txn_steps *steps,
                      size_t part,
                      Gabion__TxnStep *ret_steps[TXN_BATCH_STEPS_MAX])
{
    size_t n = 0;

    for (size_t i = 0; i < steps->n; i++) {
        if (steps->parts[i] == part) {
            ret_steps[n++] = &steps->steps[i];
        }
    }
    return n;
}

static uint32_t first_op_of(const struct txn_steps *steps, size_t part)
{
    size_t i = 0;

    while (steps->parts[i] != part) {
        i++;
    }
    return steps->steps[i].op;
}

void txn_steps_vote(struct txn_steps *steps,
                    size_t part,
                    const Gabion__OpResult *result)
{
    uint32_t op = result->error != 0 ? first_op_of(steps, part)
                                     : (uint32_t)result->length;
    bool is_stronger = steps->failed_error != 0 &&
                       (result->error == 0 || result->error == ENOENT);

    if (op != 0 && op <= steps->n_numbered &&
        (steps->failed_op == 0 || op < steps->failed_op ||
         (op == steps->failed_op && is_stronger))) {
        steps->failed_op = op;
        steps->failed_error = result->error;
        steps->failed_ino = result->ino;
    }
}

size_t txn_steps_apply(struct txn_steps *steps,
                       uint64_t number,
                       Gabion__Op *const *request,
                       Gabion__TxnStep *own[TXN_BATCH_STEPS_MAX],
                       Gabion__Op *ret_ops[TXN_BATCH_OPS_MAX])
{
    uint32_t n_applied = steps->failed_op == 0
                             ? steps->n_numbered
                             : steps->failed_op - (steps->failed_error == 0);
    size_t n = n_applied < steps->n_numbered ? steps->ops[n_applied].position
                                             : steps->n_covered;
    size_t n_own = txn_steps_list(steps, 0, own);
    size_t next = 0;

    assert(!steps->is_ordered);
    for (size_t i = 0; i < n; i++) {
        ret_ops[i] = request[i];
    }
    for (uint32_t i = 1; i <= n_applied; i++) {
        struct txn_numbered_op *op = &steps->ops[i - 1];

        gabion__txn_apply__init(&op->apply);
        op->apply.number = number;
        op->apply.op = i;
        op->apply.step = &own[next];
        for (; next < n_own && own[next]->op == i; next++) {
            op->apply.n_step++;
        }
        if (i == steps->failed_op) {
            op->apply.error = (uint32_t)steps->failed_error;
            op->apply.ino = steps->failed_ino;
        }
        op->header = *request[op->position];
        op->header.cross_shard = nullptr;
        op->header.body_case = GABION__OP__BODY_TXN_APPLY;
        op->header.txn_apply = &op->apply;
        ret_ops[op->position] = &op->header;
    }
    return n;
}
