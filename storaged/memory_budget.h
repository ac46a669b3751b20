/* How a node stays within its `memory` setting, a limit on its resident size.
 *
 *   database pages  At most a quarter: one cache for the shards, the Raft log
 *                   and the block index (sql/page_cache.h).
 *   Raft entries    A sixteenth for the entries of all groups that are kept
 *                   for followers, and as much for those that wait to be
 *                   applied (raft/raft_memory.c).
 *   shared leases   A twelfth (meta/session/lease_quota.h).
 *   direct I/O      At most a sixth, until 20 s after a stream
 *                   (block/direct_buf.h).
 *   the rest        Code, the state of each replica, connections and the
 *                   messages in flight.
 *
 * The rest varies with the load, and the heap keeps freed memory. So a
 * background job watches the resident size. Near the limit it returns free heap
 * pages to the system, and if that is not enough, it shrinks the page cache
 * until the load has passed. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/log.h"
#include "common/thread/worker.h"

constexpr uint64_t MEMORY_BUDGET_MIN = UINT64_C(128) << 20;
constexpr uint64_t MEMORY_BUDGET_MAX = UINT64_C(1) << 40;

/* All fields are private. */
struct memory_budget {
    uint64_t total;
    struct log_limit warning_limit;
    struct worker worker;
};

/* Keep this process within `total` bytes. Call it once, before any database is
 * opened.
 *
 * Errors: -EBUSY   A database has already been opened.
 *         -EAGAIN  A thread cannot be created. */
MUST_CHECK int memory_budget_start(struct memory_budget *budget,
                                   uint64_t total);

/* A budget that has failed to start is allowed. */
void memory_budget_stop(struct memory_budget *budget);

/* The share of `total` for raft_node_config.memory. */
uint64_t memory_budget_for_raft(uint64_t total);

/* The limit of the page cache, if the process occupies `resident` bytes of
 * which `cached` are in that cache. */
uint64_t memory_budget_for_pages(uint64_t total,
                                 uint64_t resident,
                                 uint64_t cached);
