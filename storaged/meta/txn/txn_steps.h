/* Translates the ops of a batch (txn_batch.c) into the steps of each shard. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/txn/txn_plan.h"

/* The steps borrow from the ops, and are in the order of TxnStep.op. */
struct txn_steps {
    Gabion__TxnStep *steps; /* owned: n */
    uint8_t *parts;         /* owned: for each step, its index in `shards` */
    size_t n;
    uint32_t shards[TXN_PARTS_MAX]; /* the first is the coordinator */
    size_t n_parts;

    /* The batch covers the first `n_covered` ops of the request. Those that
     * have steps are numbered from 1 to `n_numbered`. */
    size_t n_covered;
    uint32_t n_numbered;
    size_t positions[TXN_BATCH_OPS_MAX + 1]; /* in the request, by number */
};

/* Whether a planned op can run as a batch: it is expected to succeed, and needs
 * neither a cycle check nor an inode that Begin computes. */
bool txn_steps_can_follow(const struct txn_plan *plan);

/* The steps of one planned op. The caller closes `*ret_steps`, also after an
 * error. Errors: -ENOMEM */
MUST_CHECK int txn_steps_of_plan(const Gabion__Op *op,
                                 const struct txn_plan *plan,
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
