/* Translates Publish and Remove ops into the steps of a transaction.
 *
 * A shard that owns all the inodes of the steps executes them at once
 * (apply_whole.c). Otherwise the coordinator distributes them over the shards
 * (txn_plan.c). The ops therefore behave alike in both cases. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "proto/metadata.pb-c.h"

constexpr unsigned WHOLE_STEPS_MAX = 4;

/* The steps borrow from the op, and must be checked in this order. The first is
 * on the name that the op changes. */
struct whole_steps {
    Gabion__TxnStep steps[WHOLE_STEPS_MAX];
    size_t n;
};

/* `entry` is the inode that the op's name refers to, or 0, and `entry_type` is
 * its type. */
void whole_steps_of_publish(Gabion__Publish *op,
                            uint64_t entry,
                            uint32_t entry_type,
                            struct whole_steps *ret_steps);
void whole_steps_of_remove(const Gabion__Remove *op,
                           uint64_t entry,
                           uint32_t entry_type,
                           struct whole_steps *ret_steps);

/* Pass Op.manages_retention, ignores_flags and feed_flags on to the steps of
 * the op. */
void whole_steps_set_rights(struct whole_steps *steps, const Gabion__Op *op);
