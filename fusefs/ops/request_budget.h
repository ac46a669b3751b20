/* Bounds the memory of the requests in progress.
 *
 * A worker reserves a whole buffer before it reads a request. While there is no
 * room, requests therefore stay in the kernel. But the kernel has one queue, so
 * if the requests in progress *stall*, one worker reads on beyond the limit. It
 * serves small requests, and sets the data of a WRITE aside. Such WRITEs get
 * their room in order, and before any new reader.
 *
 * Direct READs have a limit of their own, so that stalled WRITEs do not hold
 * them up. Thread-safe. */
#pragma once

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/err.h"

#include "client/ledger/handover_marks.h"

struct request_budget;

/* What one worker holds. It begins as zeros. */
struct request_share {
    TAILQ_ENTRY(request_share) link;
    size_t size TRANSIENT;
    size_t read_size TRANSIENT;
    bool is_reading
        TRANSIENT; /* it keeps other workers from exceeding the limit */
    bool is_over TRANSIENT; /* it has begun to read without room */
    bool is_write TRANSIENT;
    bool is_queued TRANSIENT;
    pthread_cond_t *turn TRANSIENT; /* borrowed, while it waits in the queue */
};

/* The requests stall if WRITEs of `limit` bytes take over `stall_ms`.
 * Errors: -ENOMEM */
MUST_CHECK int request_budget_new(uint64_t limit,
                                  int64_t stall_ms,
                                  struct request_budget **ret_budget);
void request_budget_free(struct request_budget *budget); /* NULL is allowed */

/* Return the share, and wait until the worker may read into a buffer of `size`
 * bytes. This is no cancellation point. */
void request_budget_await_reading(struct request_budget *budget,
                                  struct request_share *share,
                                  size_t size);

/* Let all workers read that are waiting for it now. */
void request_budget_release_readers(struct request_budget *budget);

/* The worker has read a request that needs little memory. */
void request_budget_take_small(struct request_budget *budget,
                               struct request_share *share);

/* The worker has read a WRITE into a buffer of `size` bytes. Returns false if
 * that has no room and `must_fit` is set. The share is then in the queue, and
 * no other worker reads until the next function is called. */
bool request_budget_take_write(struct request_budget *budget,
                               struct request_share *share,
                               size_t size,
                               bool must_fit);

/* The queued WRITE no longer has its buffer. */
void request_budget_set_aside(struct request_budget *budget,
                              struct request_share *share);

/* Wait for the room of a queued WRITE, or of a READ after
 * request_budget_take_small(). Returns false at `until_ms` of clock_mono_ms().
 */
bool request_budget_await_write(struct request_budget *budget,
                                struct request_share *share,
                                size_t size,
                                int64_t until_ms);
bool request_budget_await_read(struct request_budget *budget,
                               struct request_share *share,
                               size_t size,
                               int64_t until_ms);

/* Return the share, and leave the queue. */
void request_budget_return(struct request_budget *budget,
                           struct request_share *share);
