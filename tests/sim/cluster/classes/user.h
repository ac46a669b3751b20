/* The user of the cluster with classes, who has a directory on the SSDs, one on
 * the hard disks, and one with both tiers. A call may fail only as room.h
 * predicts, and every synced file must stay whole. */
#pragma once

#include "tests/sim/cluster/classes/room.h"

/* Mount, and create the directories with the seed's policies. */
void user_start(void);

const struct tier *user_tier(enum sim_class class);

/* Write and sync a file in each directory for which enough nodes are up. */
void user_write(struct rng *rng);

/* Write a file in the directory with both tiers, and check which one has it. */
void user_check_tier(bool is_cold, struct rng *rng);

/* Write files that are small enough to be metadata, until they have `size`
 * bytes or one is refused. */
void user_write_small(uint64_t size, struct rng *rng);

/* A new mount removes a file, which must work however full the disks are. */
void user_remove(struct rng *rng);

/* A new mount reads all files. */
void user_verify(void);
