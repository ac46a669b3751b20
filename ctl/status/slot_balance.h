/* The balance of the metadata shards: detecting an imbalance, and choosing the
 * slots that have to move to remove it. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "cluster/validate/validate.h"
#include "ctl/status/status.h"

/* A shard is reported if it has this many inodes more than twice the mean. That
 * is well above the size at which mounts place new directories elsewhere. */
#define SLOT_BALANCE_EXCESS 131072u

/* Change `shards`, the shard of each slot, so that `n_shards` shards have about
 * equal numbers of inodes, each in one range of at least one slot, as release
 * 0.1 needs them. `inodes` are those of each slot. Empty slots count a
 * little, so that they are spread too. Each range goes to a shard that has much
 * of it already, and slot 0 stays. Existing ranges are kept unless the largest
 * exceeds the largest new one by a tenth. */
void slot_balance_plan(const uint64_t inodes[METADATA_SLOTS],
                       size_t n_shards,
                       uint8_t shards[METADATA_SLOTS]);

/* Report a shard that has far more inodes than the others. */
void slot_balance_warn(const struct cluster_status *status,
                       status_warning_cb *report,
                       void *context);

/* Print a line on the slots that are yet to move, if there are any. */
void slot_balance_print_moves(const struct cluster_map *map, FILE *file);
