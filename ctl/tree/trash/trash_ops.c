#include "ctl/tree/trash/trash_ops.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "cluster/meta/trash_key.h"
#include "common/memory/arena.h"
#include "common/op_flags.h"
#include "ctl/util/shard_session.h"
#include "proto/wire.h"

struct message {
    Gabion__Op op;
    Gabion__Link link;
    Gabion__CrossShard crossing;
    Gabion__SetAttr set;
};

static uint32_t shard_of(const struct trash_view *view, uint64_t ino)
{
    return view->call->map->slot_shard[ino_slot(ino)];
}

static Gabion__Op *encode(const struct trash_view *view,
                          const struct trash_op *op,
                          struct message *message)
{
    *message =
        (struct message){ GABION__OP__INIT, GABION__LINK__INIT,
                          GABION__CROSS_SHARD__INIT, GABION__SET_ATTR__INIT };
    if (op->kind != TRASH_OP_LINK) {
        bool is_mode = op->kind == TRASH_OP_MODE;

        message->set.ino = op->ino;
        message->set.valid = is_mode ? SET_ATTR_MODE : SET_ATTR_POLICY;
        *(is_mode ? &message->set.mode : &message->set.policy) = op->value;
        message->op.body_case = GABION__OP__BODY_SET_ATTR;
        message->op.set_attr = &message->set;
        return &message->op;
    }
    message->link.ino = op->entry->ino;
    message->link.parent = op->ino;
    message->link.name = wire_text(strrchr(op->path, '/') + 1);
    message->link.restores = op->entry->key;
    message->op.body_case = GABION__OP__BODY_LINK;
    message->op.link = &message->link;
    if (shard_of(view, op->entry->ino) != shard_of(view, op->ino)) {
        message->crossing.type = op->entry->attr->mode & S_IFMT;
        message->op.cross_shard = &message->crossing;
    }
    return &message->op;
}

/* Sessions without heartbeats expire soon, so each batch has its own. */
static int submit(struct trash_view *view, struct trash_op *ops, size_t n)
{
    const struct shard_session session = { .rpc = view->call->rpc,
                                           .map = view->call->map,
                                           .shard = shard_of(view, ops[0].ino),
                                           .purpose = "change the trash",
                                           .is_undo = true };
    Gabion__Op *batch[TXN_BATCH_OPS_MAX];
    Gabion__SubmitReply *reply = NULL;
    struct arena arena = { 0 };
    int rc;

    assert(n <= TXN_BATCH_OPS_MAX);
    for (size_t i = 0; i < n; i++) {
        batch[i] = encode(view, &ops[i], ARENA_NEW(&arena, struct message, 1));
    }
    rc = shard_session_run(&session, batch, n, &reply, view->msg);
    if (rc == 0) {
        for (size_t i = 0; i < n; i++) {
            ops[i].error = reply->result[i]->error;
        }
        gabion__submit_reply__free_unpacked(reply, NULL);
    }
    arena_close(&arena);
    return rc;
}

static int compare_batches(const struct trash_view *view,
                           const struct trash_op *a,
                           const struct trash_op *b)
{
    if (a->stage != b->stage) {
        return a->stage > b->stage ? 1 : -1;
    }
    return (int)shard_of(view, a->ino) - (int)shard_of(view, b->ino);
}

/* A mode that is narrowed twice ends with the lower value. */
static int compare_ops(const void *a_ptr, const void *b_ptr, void *view)
{
    const struct trash_op *a = a_ptr;
    const struct trash_op *b = b_ptr;
    int order = compare_batches(view, a, b);

    order = order != 0 ? order : strcmp(a->path, b->path);
    return order != 0 ? order : (a->value < b->value) - (a->value > b->value);
}

int trash_ops_run(struct trash_view *view, struct trash_op *ops, size_t n)
{
    size_t last_stage = SIZE_MAX;
    int rc = 0;

    qsort_r(ops, n, sizeof *ops, compare_ops, view);
    for (size_t i = 0; i < n; i++) {
        ops[i].error = ECANCELED;
    }
    for (size_t i = 0; rc == 0 && i < n && ops[i].stage <= last_stage;) {
        size_t end = i + 1;

        while (end < n && end - i < TXN_BATCH_OPS_MAX &&
               compare_batches(view, &ops[i], &ops[end]) == 0) {
            end++;
        }
        progress_show(&view->progress, i, n, "changing the trash");
        rc = submit(view, ops + i, end - i);
        for (; i < end; i++) {
            if (ops[i].error != 0 && ops[i].error != EEXIST) {
                last_stage = ops[i].stage;
            }
        }
    }
    progress_clear(&view->progress);
    return rc;
}
