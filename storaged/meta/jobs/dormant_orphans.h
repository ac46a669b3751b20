/* Limits the space that dormant sessions take. Their orphans are kept only
 * while the nodes have room, and while shard 0 still has the session, because
 * its mount can wake it only at all shards together. Both are queried only for
 * orphans that nothing else keeps. For the reaper's thread; may block for
 * seconds. */
#pragma once

#include "storaged/meta/session/sessions.h"
#include "storaged/meta/shard/shard_job.h"

constexpr unsigned DORMANT_ORPHANS_MAX = 64;

/* Zero it. The members are private. */
struct dormant_orphans {
    size_t next_index; /* of the node that is queried next */
    int64_t sample_ms; /* no node is queried before */
    bool is_space_short;
    int64_t list_ms; /* shard 0 is not queried before */
};

/* As sessions_find_needed(), for up to DORMANT_ORPHANS_MAX orphans. */
void dormant_orphans_find_needed(struct dormant_orphans *state,
                                 const struct shard_job *job,
                                 struct sessions_orphan *orphans,
                                 size_t n);
