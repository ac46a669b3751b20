/* The balance of the metadata shards: choosing the slots that have to move. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "cluster/validate/validate.h"
#include "ctl/status/status.h"

/* Change `shards`, the shard of each slot, so that `n_shards` shards have about
 * equal numbers of inodes, and at least one slot each. `inodes` are those of
 * each slot. Empty slots count a little, so that they are spread too. Slots
 * leave only shards that have more than their share, and slot 0 stays. Unless a
 * shard is empty, nothing moves if the largest is within a tenth of the plan's.
 */
void slot_balance_plan(const uint64_t inodes[METADATA_SLOTS],
                       size_t n_shards,
                       uint8_t shards[METADATA_SLOTS]);

/* Print a line on the slots that are yet to move, if there are any. */
void slot_balance_print_moves(const struct cluster_map *map, FILE *file);
