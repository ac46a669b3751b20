/* Ends the loans of objects that their borrowers no longer use
 * (storaged/meta/apply/apply_loan.c). The garbage collector runs this on the
 * owner's leader.
 *
 * A loan matters only if, without loans, its object would be garbage or sparse.
 * For those, a pass queries the borrower's leader, and has a majority of the
 * borrower's replicas confirm each refusal (verdict_quorum.h). Passes become
 * less frequent while they end nothing, and take a small share of the time
 * however many loans there are.
 *
 * The loan of a copy that this shard has made is left alone for one pass. The
 * borrower would otherwise refuse it before it could use it (shared_move.h). */
#pragma once

#include <stdint.h>

#include "storaged/meta/shard/shard.h"
#include "storaged/scrub/object_query.h"

/* When the next pass is due. A zeroed struct means at once. */
struct loans_schedule {
    int64_t due_ms; /* in clock_mono_ms() */
    int64_t pause_ms;
    bool is_wanted; /* a pass is needed at `due_ms` */
    uint64_t mark;  /* the shard's at the start of the last pass */
};

/* Report that files may have been deleted, and run a pass if one is due. Blocks
 * on RPCs and on the log. Errors are logged, and the pass is repeated. Returns
 * the milliseconds after which to call again, or -1 if that is needed only
 * after further changes. */
int64_t loans_collect(struct loans_schedule *schedule,
                      struct shard *shard,
                      const struct object_query *query);
