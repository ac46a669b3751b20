/* A *purge* takes all remains of dropped entries out of the files of a node's
 * Raft log, because one of them had a secret. Purges have rising numbers, and
 * the log records the last one that it has completed. */
#pragma once

#include <stdint.h>

/* A new log has completed this one. A log of release 0.6.0 has not. */
constexpr unsigned RAFT_PURGE_FIRST = 1;

struct raft_purge {
    uint32_t number;
    /* The entries up to `index` must have been dropped; 0: none need be. */
    uint32_t group;
    uint64_t index;
};
