/* Confirms linearizable reads in tests that drive a raft_group directly. The
 * programs use storaged/raft/rpc/read_check.h, which needs threads and RPCs. */
#pragma once

#include "storaged/raft/raft_group.h"

struct raft_answer {
    uint64_t replica;
    uint64_t term;
};

/* Check whether the replies so far, at most one per replica, confirm the read.
 * Errors: -EINPROGRESS not yet; -EAGAIN they never will, because this replica
 * is not the leader or has not been the leader throughout. */
MUST_CHECK int raft_read_quorum(const struct raft_group *group,
                                const struct raft_read *read,
                                const struct raft_answer answers[],
                                size_t n);
