/* What a mount's recent attempts to store stripes show about the nodes.
 * Thread-safe. Times are those of clock_mono_ms(). */
#pragma once

#include <stdint.h>

#include "common/object/objio.h"

#include "client/ledger/handover_marks.h"

/* The members may describe different attempts; they only decide whether to
 * try and how long to wait. Zero-initialise. */
struct log_outage {
    _Atomic int64_t stored_ms
        HINT; /* of the last success; 0: a failure has followed */
    _Atomic int64_t
        /* Of the last lack of nodes; 0: a success has followed. */
        failed_ms HINT;
    _Atomic int64_t lasted_ms HINT; /* how long that attempt took */
    _Atomic int rc HINT;            /* its error */
};

/* Record the result of an attempt that began at `start_ms`. */
void log_outage_note(struct log_outage *outage, int64_t start_ms, int rc);

/* The error with which to fail a stripe without an attempt, or 0. That
 * applies if another stripe has waited for the nodes in vain during most of
 * this one's time in the queue. Otherwise the stripes of a flush would each
 * wait for the full timeout in turn. */
int log_outage_shared_error(const struct log_outage *outage, int64_t queued_ms);

/* Whether the nodes have just shown that enough of them are up and have space.
 */
bool log_outage_is_excluded(const struct log_outage *outage,
                            struct objio *objio);

/* Whether no stripe has been stored since the last failure or stall. */
bool log_outage_is_likely(const struct log_outage *outage);

/* Whether a wait for the nodes that began at `since_ms` has *stalled*: too few
 * of them are up, or they have stored nothing for seconds. That counts as a
 * failure. */
bool log_outage_check_stall(struct log_outage *outage,
                            struct objio *objio,
                            int64_t since_ms);
