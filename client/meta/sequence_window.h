/* The sequence numbers of one session's ops: which are in flight, and up to
 * which number all results have arrived.
 *
 * The shard keeps the result of every op above the `acked` mark, so that a
 * retried op is applied exactly once. The mark must therefore never pass an op
 * whose result is still awaited. Abandoned ops above the mark are
 * listed: they may still be in flight, and must not be applied after later ops.
 * Not thread-safe: the owner must lock it. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/validate/validate.h"

#include "client/ledger/handover_marks.h"

/* Maximum number of ops in flight. Exceeds the number of submitting threads
 * plus the deferred ops of one message. */
constexpr unsigned SEQUENCE_WINDOW_SIZE = 512;

static_assert(SEQUENCE_WINDOW_SIZE <= OP_ABANDONED_MAX,
              "an op can name all that were abandoned");

struct sequence_window {
    uint64_t next; /* next to assign, from 1 */
    uint64_t in_flight[SEQUENCE_WINDOW_SIZE] REBUILT; /* ascending */
    size_t n_in_flight REBUILT;
    uint64_t given_up[SEQUENCE_WINDOW_SIZE] TRANSIENT; /* not yet acked */
    uint64_t held REBUILT; /* see sequence_window_hold() */
    /* Together with n_in_flight, at most SEQUENCE_WINDOW_SIZE. */
    size_t n_given_up TRANSIENT;
};

void sequence_window_init(struct sequence_window *window);

bool sequence_window_is_full(const struct sequence_window *window);

/* Assign the next number. The window must not be full. */
uint64_t sequence_window_begin(struct sequence_window *window);

/* An earlier process has this op in flight. Call in ascending order, before a
 * number is assigned. */
void sequence_window_inherit(struct sequence_window *window, uint64_t sequence);

/* The result of the op has arrived. */
void sequence_window_end(struct sequence_window *window, uint64_t sequence);

/* Abandon the op: no thread waits for its result any more. It may have been
 * applied, or may still be applied until the shard is notified. */
void sequence_window_abandon(struct sequence_window *window, uint64_t sequence);

/* Keep the mark below `sequence`, so that the shard keeps the results from
 * there on even if their ops have ended. 0 releases the mark. */
void sequence_window_hold(struct sequence_window *window, uint64_t sequence);

/* Highest number up to which nothing is in flight or held; 0 at the start. */
uint64_t sequence_window_acked(const struct sequence_window *window);
