/* The balance of the metadata shards: choosing the slots that have to move. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "cluster/validate/validate.h"
#include "ctl/status/status.h"

/* Change `shards`, the shard of each slot, so that `n_shards` shards have about
 * equal numbers of inodes, each in one range of at least one slot, as release
 * 0.1 needs them. `inodes` are those of each slot. Empty slots count a
 * little, so that they are spread too. Each range goes to a shard that has much
 * of it already, and slot 0 stays. Existing ranges are kept unless the largest
 * exceeds the largest new one by a tenth. */
void slot_balance_plan(const uint64_t inodes[METADATA_SLOTS],
                       size_t n_shards,
                       uint8_t shards[METADATA_SLOTS]);

/* Print a line on the slots that are yet to move, if there are any. */
void slot_balance_print_moves(const struct cluster_map *map, FILE *file);
