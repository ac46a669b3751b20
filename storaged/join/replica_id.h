/* The ids of replicas. */
#pragma once

#include <stdint.h>

/* The id of the replica of `group` in the data directory with this incarnation
 * (not 0). Never 0; replicas of a group in different directories have different
 * ids, those of different groups almost surely. */
uint64_t replica_id(uint64_t incarnation, uint32_t group);
