/* The kernel's requests that have no reply yet, and a watchdog thread that
 * releases callers which have been killed.
 *
 * Once a request has been read, its caller sleeps uninterruptibly until the
 * reply. The kernel reports only the first signal (INTERRUPT), does not
 * indicate whether it is fatal, and reports none for a process that is already
 * exiting. So the watchdog polls the callers of slow requests
 * (fusefs/ops/caller.h). It *abandons* the request of a killed caller: it
 * replies with an error in place of the worker, whatever that worker is waiting
 * for. The kernel rejects the worker's own reply later, with ENOENT. It does
 * the same to a slow lookup of a caller that must not wait.
 *
 * After the early reply the kernel no longer orders other requests behind the
 * abandoned one, so inflight_enter() does:
 *   I1 A file handle is not released while an abandoned request may use it.
 *   I2 No request on an inode overtakes an abandoned change of that inode.
 *      A change of its locks holds up only the requests that concern locks.
 *
 * Thread-safe. A NULL table is allowed everywhere and tracks nothing. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "fusefs/ops/caller.h"

#include "client/ledger/handover_marks.h"

struct inflight;

struct inflight_config {
    /* A killed caller waits this long, so that a healthy cluster completes its
     * request; not while other requests are abandoned. */
    int64_t killed_ms;
    /* A CALLER_UNKNOWN that got a signal, which may be fatal, waits this long.
     */
    int64_t unknown_ms;
    /* A CALLER_EXITING, which signals no longer reach, waits this long. */
    int64_t exiting_ms;
    enum caller_state (*caller_state)(uint32_t tid);
    /* Whether an error is better for this caller than a further wait. May be
     * NULL. */
    bool (*must_not_wait)(void *context, uint32_t tid);
    /* Send the reply to a request: 0 or a negative errno. */
    void (*reply)(void *context, uint64_t unique, int rc);
    /* Called at each tick while a request, other than a wait for a lock, has
     * taken over a second. May be NULL. */
    void (*note_stall)(void *context);
    void *context; /* borrowed, for the last three */
};

constexpr unsigned INFLIGHT_LOCK_WAIT_SIZE = 88;

/* What the table needs of a request's header and arguments. */
struct inflight_request {
    uint64_t unique TRANSIENT;
    uint32_t opcode TRANSIENT;
    /* Of the caller; 0: unknown, or the kernel itself. */
    uint32_t tid TRANSIENT;
    uint64_t nodes[2] TRANSIENT; /* node ids that it concerns; 0: none */
    /* The whole of a SETLKW. */
    uint8_t lock_wait[INFLIGHT_LOCK_WAIT_SIZE] TRANSIENT;
    bool is_change TRANSIENT;
    bool is_writeback TRANSIENT; /* of mapped pages */
    bool is_recalled TRANSIENT;  /* see inflight_recall_waits() */
};

/* Start the watchdog. Errors: -ENOMEM; -EAGAIN no thread */
MUST_CHECK int inflight_new(const struct inflight_config *config,
                            struct inflight **ret_table);
void inflight_free(struct inflight *table);

/* The calling thread has read a request that needs a reply. Errors: -ENOMEM */
MUST_CHECK int inflight_add(struct inflight *table,
                            const struct inflight_request *request);

/* The calling thread begins to serve the request that it added last, which is
 * known as `handle` from now on. Blocks as long as I1 and I2 require. Does
 * nothing if the thread has no such request, or has entered it already. */
void inflight_enter(struct inflight *table, const void *handle);

/* The worker is about to reply to the request. Returns it, or zeros. */
struct inflight_request inflight_remove(struct inflight *table,
                                        uint64_t unique);

/* End the waits for locks as a signal does. They are *recalled* unless a real
 * one comes too. Returns the number of all requests. */
size_t inflight_recall_waits(struct inflight *table);

/* Whether there is a request of this thread; one of this kind for the node. */
bool inflight_has_caller(struct inflight *table, uint32_t tid);
bool inflight_has(struct inflight *table, uint32_t opcode, uint64_t node);

/* For how long the oldest request has been in the table; -1: it is empty. */
int64_t inflight_oldest_ms(struct inflight *table);

/* Write the uint32_t id of each visible caller to the non-blocking pipe `fd`:
 * now for the present requests, and later for each new one. -1 ends that. */
void inflight_report_callers(struct inflight *table, int fd);

/* The kernel has sent INTERRUPT. Returns whether the request is known. */
bool inflight_interrupt(struct inflight *table, uint64_t unique);

/* Whether the request's caller has received a signal of any kind. */
bool inflight_is_signaled(struct inflight *table, const void *handle);

/* Whether the watchdog has replied to the request. */
bool inflight_is_abandoned(struct inflight *table, uint64_t unique);

/* Whether the worker should stop retrying, because the request is abandoned.
 * Never true of a FLUSH, which must commit data before it releases locks. */
bool inflight_is_cancelled(struct inflight *table, const void *handle);
