/* Confirms verdicts on objects with a majority of a shard's replicas.
 *
 * Every deletion of blocks follows from a verdict that the leader has read from
 * its own database: garbage, refused (orphans) or healthy (surplus copies).
 * That database may be damaged. So the blocks are deleted only when a majority
 * of the replicas in the cluster map return the same verdict from their own
 * databases (Meta.ReadVerdicts).
 *
 * A replica that is
 * unreachable stays in the count, except that of a pair's detached node, which
 * never serves again. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/validate/validate.h"
#include "common/err.h"
#include "common/object_id.h"
#include "storaged/membership/replica_poll.h"

/* A verdict of the leader. */
struct verdict_claim {
    struct object_id id;
    uint64_t loan; /* as in HeldObject of metadata.proto */
    enum object_state verdict;
    uint64_t layout;   /* compared for OBJECT_HEALTHY only */
    bool is_confirmed; /* the result */
};

/* Set `is_confirmed` of `n` claims, at most CLASSIFY_OBJECTS_MAX, on objects of
 * the shard. Followers apply entries later than the leader, so the function
 * retries for about a second while a claim is unconfirmed.
 *
 * Errors: those of replica_poll_run(); the results are then not valid. */
MUST_CHECK int verdict_quorum_confirm(const struct replica_set *set,
                                      struct verdict_claim *claims,
                                      size_t n);
