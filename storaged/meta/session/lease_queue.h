/* The sessions that wait for exclusive leases, and the recalls that they cause
 * (docs/design/leases.md). An inode passes from session to session in turns:
 *
 *     holder's turn ──GiveLeases──► shared turn ──TakeLease──► next holder
 *
 * A *taker* waits for the lease itself, first come, first served. A *visitor*
 * only has a read or op that the lease blocks. Visitors get the shared turn, in
 * which the inode is leased to no session.
 *
 * The queue only decides the order; the database enforces the leases. It is in
 * the leader's memory, and the retries of the waiting requests rebuild it on
 * the next leader. Thread-safe; nothing blocks. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/query/meta_read.h"

/* Maximum number of inodes in one reply; the next reply has the rest. */
constexpr unsigned LEASE_RECALLS_MAX = 512;

struct lease_queue;

/* `mono_ms` is the clock, normally clock_mono_ms(). Errors: -ENOMEM */
MUST_CHECK int lease_queue_new(int64_t (*mono_ms)(void),
                               struct lease_queue **ret_queue);
void lease_queue_free(struct lease_queue *queue); /* NULL is allowed */

/* The replica has gained or lost the leadership. Discards all state. */
void lease_queue_lead(struct lease_queue *queue, bool leads);

/* Report each attempt of a request that a lease blocks. */
void lease_queue_block(struct lease_queue *queue,
                       const struct meta_lease_conflict *conflict);

/* Join the queue for the inode's lease, or stay in it. `holder` is the other
 * session that has the lease, or 0. Returns 0 if it is the session's turn.
 * Errors: -EINPROGRESS call again after a GiveLeases or TakeLease, and at the
 * latest in `*pause_ms`, which this may lower; -EBUSY work without the lease */
MUST_CHECK int lease_queue_await_turn(struct lease_queue *queue,
                                      uint64_t ino,
                                      uint64_t session,
                                      uint64_t holder,
                                      int64_t *pause_ms);

/* Set the fields of one request's ops that the leader decides:
 * TakeLease.is_wanted, and Op.overrides (lease_waits.h). */
void lease_queue_decide(struct lease_queue *queue,
                        Gabion__Op *const *ops,
                        size_t n_ops);

/* Report each applied op. Returns whether a turn has begun. */
bool lease_queue_applied(struct lease_queue *queue, const Gabion__Op *op);

/* Check on a lease that lease_queue_block() has recalled, and keep recalling
 * it. Returns 0 once it is released. Errors: -EINPROGRESS; -EREMCHG the state
 * has been discarded */
MUST_CHECK int lease_queue_check_released(struct lease_queue *queue,
                                          uint64_t ino);

struct lease_recalls {
    uint32_t turn_ms; /* see RenewSharesReply */
    size_t n_inos;
    uint64_t inos[LEASE_RECALLS_MAX];
};

/* Whether recalls are waiting to be sent to the session; remove and return
 * them. They come back while requests are blocked, so a lost one is harmless.
 */
bool lease_queue_has_recalls(struct lease_queue *queue, uint64_t session);
void lease_queue_take_recalls(struct lease_queue *queue,
                              uint64_t session,
                              struct lease_recalls *ret_recalls);
