/* Translates the ops of a transaction into the steps of each part. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/txn/txn_plan.h"

/* An op that has steps. */
struct txn_numbered_op {
    size_t position;        /* in the request */
    Gabion__Op header;      /* replaces it in the entry that commits */
    Gabion__TxnApply apply; /* the body of `header` */
};

/* The steps borrow from the ops, and are in the order of TxnStep.op. */
struct txn_steps {
    Gabion__TxnStep *steps; /* owned: n */
    uint8_t *parts;         /* owned: for each step, its index in `shards` */
    size_t n;
    uint32_t shards[TXN_PARTS_MAX]; /* the first is the coordinator */
    size_t n_parts;
    bool is_ordered;          /* the parts are the plan's; no op is numbered */
    Gabion__TxnInode *insert; /* owned: computed by Begin; or NULL */

    /* The batch covers the first `n_covered` ops of the request. Those that
     * have steps are numbered from 1 to `n_numbered`. */
    size_t n_covered;
    uint32_t n_numbered;
    struct txn_numbered_op *ops; /* owned: by number, less one */

    /* The first op that some part has not prepared. */
    uint32_t failed_op;  /* 0: none */
    int failed_error;    /* 0: one of those parts has reported none */
    uint64_t failed_ino; /* OpResult.ino, with the error */
};

/* Whether a planned op can run unordered: it is expected to succeed, and needs
 * neither a cycle check nor an inode that Begin computes. */
bool txn_steps_can_follow(const struct txn_plan *plan);

/* The steps of one planned op. `begun` is the result of its Begin if it is
 * ordered, else NULL. The caller closes `*ret_steps`, also after an error.
 * Errors: -ENOMEM; -EPROTO `begun` lacks the new inode */
MUST_CHECK int txn_steps_of_plan(const Gabion__Op *op,
                                 const struct txn_plan *plan,
                                 const Gabion__OpResult *begun,
                                 const struct txn_map *map,
                                 struct txn_steps *ret_steps);

/* The steps of as many of the ops as fit into one batch, which is at least one.
 * Only ops with Op.cross_shard have steps. The caller closes `*ret_steps`, also
 * after an error. Errors: -ENOMEM */
MUST_CHECK int txn_steps_of_ops(Gabion__Op *const *ops,
                                size_t n_ops,
                                const struct txn_map *map,
                                struct txn_steps *ret_steps);

void txn_steps_close(struct txn_steps *steps);

/* List the steps of a part. Returns their number. */
size_t txn_steps_list(const struct txn_steps *steps,
                      size_t part,
                      Gabion__TxnStep *ret_steps[TXN_BATCH_STEPS_MAX]);

/* Record which ops a part has prepared, from the result of its Prepare. */
void txn_steps_vote(struct txn_steps *steps,
                    size_t part,
                    const Gabion__OpResult *result);

/* List the request's ops for the entry that commits transaction `number`, up to
 * the first that is neither prepared nor refused, and return their number. The
 * numbered ones become a TxnApply, which refers to `steps` and `own`. */
size_t txn_steps_apply(struct txn_steps *steps,
                       uint64_t number,
                       Gabion__Op *const *request,
                       Gabion__TxnStep *own[TXN_BATCH_STEPS_MAX],
                       Gabion__Op *ret_ops[TXN_BATCH_OPS_MAX]);
