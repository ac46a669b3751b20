/* Private to this folder. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <string.h>
#include <sys/queue.h>

#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"

#include "client/ledger/ledger.h"
#include "client/meta/lost_reply.h"
#include "client/meta/sequence_window.h"
#include "client/meta/session.h"
#include "client/meta/session_promise.h"
#include "client/meta/session_replay.h"

/* A range of the sequence part of inode numbers, valid for any slot of the
 * shard. */
struct ino_range {
    uint64_t next CACHED; /* next to assign */
    uint64_t end CACHED;  /* exclusive */
    /* Under which it was reserved. A slot that arrives later may have inodes
     * with these numbers. */
    uint64_t slots_version CACHED;
};

TAILQ_HEAD(deferred_queue, deferred);

/* The latest diversion of a shard to another shard's queue: see
 * session_divert.c. */
struct session_diversion {
    uint32_t carrier REBUILT;
    /* In the carrier's queue, once per inode in this shard. */
    size_t n_ops REBUILT;
    uint64_t first REBUILT; /* order of the op that began the diversion */
    /* Order of its latest op; 0: the shard was never diverted. */
    uint64_t last REBUILT;
};

/* The latest run of heartbeats with the same outcome; clock_mono_ms(). */
struct session_beats {
    bool are_missed HINT;
    int64_t first_ms HINT;
    int64_t last_ms HINT;
};

/* The turn of the open shard: see session_order.h. Times: clock_mono_ms(). */
struct session_turn {
    uint32_t shard SAVED_AS(queue);
    size_t n_holds REBUILT; /* deferred ops, and files with promises */
    uint64_t first REBUILT; /* as in struct session_order */
    uint64_t last REBUILT;
    int64_t since_ms HINT;
    int64_t used_ms HINT;           /* time of the latest promise */
    int64_t reserved_until_ms HINT; /* until then, only `next` gets a promise */
    uint32_t next HINT;
    unsigned n_impatient TRANSIENT; /* calls that will not wait for a pause */
};

/* The replay of a journal: see session_journal.h. */
struct session_replaying {
    _Atomic uint64_t number TRANSIENT; /* Op.replays */
    uint64_t slots_version TRANSIENT;  /* under which the marks were fetched */
    _Atomic int error TRANSIENT;       /* that has stopped it, or 0 */
};

/* The session's state for one shard. */
struct session_shard {
    /* Guarded by the session's lock. Atomic ones may be read without it. */
    _Atomic uint64_t number; /* of the attached session; 0: never attached */
    struct sequence_window window;
    LIST_HEAD(, commit_ticket) tickets REBUILT; /* borrowed: unresolved */
    struct ino_range numbers CACHED;
    struct ino_range prefetched CACHED; /* used after `numbers` */
    bool is_refilling TRANSIENT;        /* a thread is fetching a range */
    bool wants_refill TRANSIENT;        /* the worker should fetch a range */
    bool has_feed CACHED;               /* as in SubmitReply */
    bool is_at_rest HINT;    /* as of the last heartbeat: see session_config */
    bool holds_orphans HINT; /* as of the last heartbeat */
    int64_t expiry_ms;       /* the shard's session timeout */
    int64_t alive_until_ms;  /* the session cannot expire earlier */
    _Atomic uint32_t feature_level;    /* see session_feature_level() */
    _Atomic uint32_t n_writers CACHED; /* see session_n_writers() */
    int64_t next_beat_ms HINT; /* when the worker next serves this shard */
    struct session_beats beats HINT;
    _Atomic bool is_down CACHED;           /* see session_is_down() */
    bool may_be_attached SAVED_AS(number); /* an attaching op has been sent */

    /* Ops that wait to be sent: see session_defer.c. */
    struct deferred_queue queue;   /* owned; only the sender removes any */
    uint64_t queue_number REBUILT; /* the session of all queued ops, or 0 */
    size_t n_deferred REBUILT;
    size_t n_awaiting REBUILT;       /* of those, with `may_await` */
    bool is_sending TRANSIENT;       /* ops that are submitted meanwhile wait */
    uint64_t sending_last TRANSIENT; /* the sender takes no later op */
    int64_t sending_since_ms TRANSIENT; /* its start, or its last reply */
    struct session_diversion diversion REBUILT;
    bool is_stuck HINT;                /* the last send failed */
    uint64_t grant CACHED;             /* SubmitReply.grant */
    _Atomic uint64_t promised REBUILT; /* bytes: see session_promise.h */

    /* Guarded by beat_lock. */
    uint64_t beat_number REBUILT; /* session that the members below refer to */
    uint64_t beat_before HINT;    /* the lost session before it; 0: none */
    uint64_t beat_serial REBUILT; /* HeartbeatRequest.serial of the last */
    uint64_t orphans_seen CACHED; /* highest orphan number processed */
    uint64_t *held CACHED;        /* owned: unlinked inodes reported as open */
    size_t n_held CACHED;
    bool is_unresponsive HINT; /* the last heartbeat got no reply */
    bool may_combine CACHED;   /* see struct meta_heartbeat */
    bool wants_known REBUILT;  /* the next heartbeat reports the inodes */
};

/* Storage for the list of abandoned ops that an op reports to its shard.
 * Allocated on the submitter's stack. */
struct given_up {
    uint64_t sequences[SEQUENCE_WINDOW_SIZE];
};

/* Number of counters in session.deferred_counts. */
constexpr unsigned SESSION_DEFERRED_SLOTS = 65536;

/* Maximum number of ops in one message. */
constexpr unsigned SESSION_MESSAGE_OPS = 256;

/* After this long without a reply, a shard counts as slow and no more ops are
 * deferred for it. */
constexpr int SESSION_SLOW_MS = 2000;

/* After this long without a reply, which is longer than a leader election
 * takes, a shard counts as unreachable. Requests for other shards then stop
 * waiting for it. */
constexpr int SESSION_UNREACHABLE_MS = 6000;

/* What is known about a deferred op that was sent in a lost session. The ledger
 * stores these numbers. */
enum deferred_past {
    PAST_NONE,      /* it was not sent, or not applied */
    PAST_APPLIED,   /* it is completed without being sent again */
    PAST_FORGOTTEN, /* its receipt is gone, so it counts as refused */
};

/* An entry in a shard's queue: a deferred op, or a synchronous op that must be
 * ordered among the deferred ones. */
struct deferred {
    TAILQ_ENTRY(deferred) link;
    uint64_t id;         /* in the ledger; 0: it is not there */
    uint64_t order;      /* see session_last_deferred() */
    Gabion__Op *op;      /* owned, unless synchronous */
    size_t size REBUILT; /* of the packed op */
    uint32_t shards[SESSION_OP_INODES_MAX]; /* of `inos`, with Op.cross_shard */
    size_t n_shards;                        /* 0 for any other op */
    uint64_t number;                        /* of the session */
    size_t n_seen REBUILT; /* of Op.seen, which only a late op sends */
    enum deferred_past past;
    bool has_conflict_name;  /* see session_rename_conflict() */
    bool may_await REBUILT;  /* a commit may have to be put before it */
    bool has_data TRANSIENT; /* after a refusal, its file's commit was found */
    bool is_cancelled;       /* it must not be sent (W2) */
    uint64_t promised;       /* the granted bytes that it uses */
    uint64_t losses_max TRANSIENT; /* for the waiter: see session_commit */
    uint64_t inos[SESSION_OP_INODES_MAX] SAVED_AS(ino); /* affected; 0: none */
    struct session_result *result TRANSIENT; /* the waiter's, or NULL */
    int rc TRANSIENT;                        /* for the waiter */
    bool is_done TRANSIENT;                  /* for the waiter */
};

struct session {
    struct session_config config REBUILT; /* its host is the copy below */
    char host[256] REBUILT;
    session_relocate_fn *relocate REBUILT; /* or NULL */
    struct worker heartbeat;
    struct session_shard shards[SHARDS_MAX];
    /* Includes every shard that was ever attached. Rises under `lock`. */
    _Atomic size_t n_shards REBUILT;
    atomic_bool has_quotas;   /* see session_has_quotas() */
    atomic_bool knows_quotas; /* shard 0 has replied to a heartbeat */
    /* The shard of each slot, as far as the worker has followed. It changes
     * them under `lock`. */
    uint16_t followed[METADATA_SLOTS];
    uint64_t followed_version; /* the slots_version of `followed` */

    /* Mutexes, in lock order. beat_lock serializes heartbeat rounds. */
    pthread_mutex_t beat_lock;
    pthread_mutex_t lock;
    pthread_cond_t room;    /* a window has room again */
    pthread_cond_t changed; /* a renewal or a refill has ended */

    /* Guarded by lock. The atomic ones may be read without it. */
    _Atomic uint64_t number;   /* of the session */
    _Atomic uint64_t previous; /* the session that was lost last; 0: none */
    _Atomic bool is_evicted CACHED;
    uint64_t serial;                 /* of the last object id allocated */
    _Atomic bool has_trash;          /* see session_has_trash() */
    _Atomic uint32_t n_feeds CACHED; /* shards with `has_feed` */
    bool is_frozen REBUILT;          /* see session_handover.h */
    bool is_renewing TRANSIENT;      /* a thread is opening a new session */
    int renewal_rc TRANSIENT;        /* result of the last renewal */
    _Atomic uint64_t n_lost;         /* see session_n_lost() */
    uint64_t last_order REBUILT;     /* see session_last_deferred() */
    uint64_t writer;                 /* Op.writer */
    uint64_t promised REBUILT;       /* the sum over the shards */
    _Atomic uint64_t n_data_losses;
    int protect_rc;           /* see session_check_destroy() */
    uint32_t protect_left_ms; /* as of `protect_counted_ms`; 0: it is over */
    int64_t protect_counted_ms REBUILT;
    struct session_turn turn REBUILT;
    struct ledger *ledger REBUILT; /* borrowed, or NULL: see session_record.c */
    unsigned n_reserved REBUILT;   /* numbers that its record still covers */
    uint64_t last_op_id REBUILT;
    uint64_t cancelled REBUILT; /* Op.cancelled */
    struct session_replaying replaying TRANSIENT;
    struct inherited_step *steps SAVED_AS(outcome); /* owned: see call_step.c */
    _Atomic size_t n_steps REBUILT;
    /* A counting Bloom filter of the inodes that deferred ops affect. */
    uint32_t deferred_counts[SESSION_DEFERRED_SLOTS] REBUILT;
};

/* session_attach.c --------------------------------------------------------- */

/* Open the first session, and start its heartbeats.
 * Errors: those of session_open(), described in `msg` */
MUST_CHECK int session_open_new(struct session *session, struct errmsg *msg);

/* Make the state of the first `n` shards ready for use. */
void session_add_shards(struct session *session, size_t n);

/* `*ret_number` is the session's current number in either case. */
bool session_is_attached(struct session *session,
                         uint32_t index,
                         uint64_t *ret_number);

/* Attach the session to the shard. `deadline_ms`: as in meta_client_submit().
 * Errors: those of meta_client_submit() */
MUST_CHECK int session_attach(struct session *session,
                              uint32_t index,
                              int64_t deadline_ms);

/* A shard has expired the session `lost`. Open a new one, unless another thread
 * already has. Errors: those of meta_client_submit() */
MUST_CHECK int session_renew(struct session *session, uint64_t lost);

/* The time until which the shard is certain to keep the session, given a
 * successful heartbeat sent at `sent_ms`. Includes a margin in case a deposed
 * leader replied and the new leader never received the heartbeat. */
int64_t session_valid_until(const struct session_shard *shard, int64_t sent_ms);

/* Call session_config.alive with the time before which no shard expires the
 * session. */
void session_notify_alive(struct session *session);

/* Send heartbeats of the session `number` to the shard until it replies.
 * `deadline_ms` is as in struct meta_submission.
 * Errors: -ESTALE the session is lost; those of the RPCs */
MUST_CHECK int session_confirm(struct session *session,
                               uint32_t index,
                               uint64_t number,
                               int64_t deadline_ms);

/* Handle -ESTALE from a shard for an op of the session `number`, which another
 * thread may have replaced already. Confirm that the session is lost, then
 * replace it. `deadline_ms` is as in struct meta_submission.
 * Errors: -EEXIST the session is still alive; those of the RPCs. */
MUST_CHECK int session_replace_if_lost(struct session *session,
                                       uint32_t index,
                                       uint64_t number,
                                       int64_t deadline_ms);

/* session_submit.c --------------------------------------------------------- */

/* Send an op outside the sequence window: the caller has numbered it. The
 * caller clears `ret_result`. Errors: those of meta_client_submit(), but not
 * the op's */
MUST_CHECK int session_send_numbered(struct meta_client *meta,
                                     uint32_t index,
                                     Gabion__Op *op,
                                     int64_t deadline_ms,
                                     struct session_result *ret_result);

/* The op has its result, or is abandoned. Does nothing unless it has a sequence
 * number of the attached session. */
void session_end_op_locked(struct session_shard *shard,
                           const Gabion__Op *op,
                           bool has_result);

/* Add the list of abandoned ops to the first op of a message.
 * session_clear_abandoned() removes it after the reply. */
void session_add_abandoned_locked(const struct session_shard *shard,
                                  Gabion__Op *op,
                                  struct given_up *space);
void session_clear_abandoned(Gabion__Op *op);

/* As session_submit(), to the shard `index`. `deadline_ms`: as in
 * meta_client_submit(). */
MUST_CHECK int session_submit_to(struct session *session,
                                 uint32_t index,
                                 Gabion__Op *op,
                                 int64_t deadline_ms,
                                 struct session_result *ret_result);

/* As session_submit_to(), for the first of several ops. */
MUST_CHECK int session_submit_ops(struct session *session,
                                  struct meta_submission *submission,
                                  struct session_result *ret_result);

/* Call session_config.abandoned if `rc`, a result of meta_client_submit(),
 * means that the shard did not reply. */
void session_notify_abandoned(struct session *session, uint32_t index, int rc);

/* Close the session at the shards that it is attached to, within a few seconds.
 * Returns the first error. */
MUST_CHECK int session_close_at_shards(struct session *session);

/* session_evict.c -----------------------------------------------------------
 */

/* End the session if an administrator has evicted it. Returns whether it has
 * been evicted, now or earlier. For the worker. */
bool session_end_if_evicted(struct session *session);

/* session_slots.c -----------------------------------------------------------
 */

/* As session_submit_ops(), to whichever shard serves `ino`. */
MUST_CHECK int session_submit_routed(struct session *session,
                                     uint64_t ino,
                                     struct meta_submission *submission,
                                     struct session_result *ret_result);

/* Submit a copy of a deferred op that has had no effect to the shard that now
 * serves its first inode. Sets `error` and `ino` of the result. */
void session_resubmit(struct session *session,
                      const struct deferred *deferred,
                      Gabion__OpResult *ret_result);

/* Attach to the shards that have taken over slots from attached ones. They have
 * the session's locks and orphans, and expire it without heartbeats. For the
 * worker. */
void session_follow_slots(struct session *session);

/* session_numbers.c ---------------------------------------------------------
 */

/* Fetch a range of inode numbers from the shard, into `prefetched`.
 * Only one thread does so at a time. The lock is held on entry and on
 * return. `deadline_ms`: as in meta_client_submit(). Errors: those of
 * session_submit() */
MUST_CHECK int session_refill_locked(struct session *session,
                                     uint32_t index,
                                     int64_t deadline_ms);

/* session_queue.c -----------------------------------------------------------
 */

/* The inode's shard, unless its slot has moved away from deferred ops that
 * affect it: then the shard whose queue has those. */
uint32_t session_queue_of(struct session *session, uint64_t ino);

/* An entry with a copy of the op. NULL when out of memory. */
struct deferred *session_deferred_new(const Gabion__Op *op,
                                      const uint64_t *inos,
                                      size_t n_inos);
void session_deferred_free(struct deferred *deferred);

/* Insert the op after `before`, or at the front if that is NULL. */
void session_queue_link_locked(struct session *session,
                               struct session_shard *shard,
                               struct deferred *before,
                               struct deferred *deferred);

/* Take the first op out of the queue. */
void session_queue_take_locked(struct session *session,
                               struct session_shard *shard);

/* The number of queued ops that were deferred up to `last`. */
size_t session_queue_count_locked(const struct session_shard *shard,
                                  uint64_t last);

/* Insert the op after the ops up to `last` and any that have already been sent.
 */
void session_queue_put_locked(struct session *session,
                              struct session_shard *shard,
                              uint64_t last,
                              struct deferred *op);

/* Whether the last send to the shard failed, or the shard is slow to reply. */
bool session_queue_is_stuck_locked(const struct session_shard *shard);

/* Remove a synchronous op from the queue when its submitter stops waiting. */
void session_queue_withdraw_locked(struct session_shard *shard,
                                   struct deferred *op);

/* session_order.c -----------------------------------------------------------
 */

/* The two halves of session_order_hold(), and session_order_release(). */
bool session_order_admits_locked(const struct session *session, uint32_t shard);
void session_order_hold_locked(struct session *session, uint32_t shard);
void session_order_release_locked(struct session *session);

/* Record the outcome of a heartbeat, or of an attempt to attach. */
void session_order_note_beat_locked(struct session_shard *shard,
                                    bool has_reply);

/* session_promise.c ---------------------------------------------------------
 */

/* meta_client_submit(), which also renews the shard's grant, and wakes a
 * dormant session. */
MUST_CHECK int session_call(struct session *session,
                            struct meta_submission *submission,
                            Gabion__SubmitReply **ret_reply);

/* session_promise() for an op that is about to join the shard's queue, and
 * session_promise_end(). */
MUST_CHECK bool session_promise_op_locked(struct session *session,
                                          struct session_shard *shard,
                                          struct deferred *deferred);
void session_promise_end_locked(struct session *session,
                                struct session_shard *shard,
                                uint64_t size);

/* Cancel the ops of all queues that have a victim and follow `position`. */
void session_cancel_removals_locked(struct session *session, uint64_t position);

/* Deduct the time since the last call from the protection of originals. Returns
 * the time until that can end, or INT64_MAX. */
int64_t session_count_protection_locked(struct session *session);

/* A deferred op has failed with `rc`. */
void session_op_refused_locked(struct session *session,
                               const struct deferred *deferred,
                               int rc);

/* lost_reply.c --------------------------------------------------------------
 */

/* Find out whether an op of session_submit() that is in doubt has been applied,
 * or apply it now. Errors: -EIO the outcome stays unknown; those of the op */
MUST_CHECK int lost_reply_resolve(struct session *session,
                                  uint64_t ino,
                                  Gabion__Op *op,
                                  struct session_result *ret_result);

/* The op has its sequence number, which its ticket may have to record. */
void commit_tickets_note_number_locked(const struct session_shard *shard,
                                       const Gabion__Op *op);

/* Ops that were sent to one shard under one session. */
struct probe {
    uint32_t shard;
    uint64_t number; /* of the session */
    size_t n;
    uint64_t sequences[SEQUENCE_WINDOW_SIZE];
    enum commit_outcome outcomes[SEQUENCE_WINDOW_SIZE];
    uint64_t length; /* in the result of the first op */
};

/* Set the outcomes. Afterwards, the shard applies none of the ops any more.
 * `deadline_ms` and errors: as in meta_client_submit() */
MUST_CHECK int lost_reply_probe(struct session *session,
                                struct probe *probe,
                                int64_t deadline_ms);

/* Continue a session_call() that has returned -ENOSPC, in case it has repeated
 * an op that was applied. Returns as that function does. */
MUST_CHECK int lost_reply_recheck_full(struct session *session,
                                       struct meta_submission *submission,
                                       Gabion__SubmitReply **ret_reply);

/* Whether the op's failure loses nothing: the op was applied before, or what
 * it changes is gone. */
bool lost_reply_is_no_loss(const Gabion__Op *op,
                           const Gabion__OpResult *result);

/* session_replay.c ----------------------------------------------------------
 */

/* Move the queued ops of a lost session to the new one. For the sending thread.
 * Errors: -EIO this thread's own op was of an earlier session: it may have been
 * applied or not; those of lost_reply_probe() */
MUST_CHECK int session_take_over_lost(struct session *session,
                                      struct session_shard *shard,
                                      int64_t deadline_ms);

/* Whether data is lost if the queued op is refused. That excludes pending data,
 * for which the file calls session_promise_broken(). */
bool session_conflict_loses_data_locked(const struct deferred *deferred);

/* If the op is a Create or Link that has failed because its name is taken or
 * its directory is immutable, and its inode is worth keeping, give it the name
 * NAME.conflict-INODE. Returns whether the op is to be sent again. For the
 * sending thread. */
bool session_rename_conflict(struct session *session,
                             struct deferred *deferred,
                             const Gabion__OpResult *result);

/* An immutable directory refuses even the conflict name of a squashed client.
 * Apply such an op further up. For the sending thread.
 * Errors: -EPERM the result stands; those of session_relocate_fn */
MUST_CHECK int session_relocate_conflict(struct session *session,
                                         const Gabion__Op *op,
                                         const Gabion__OpResult *result);

/* session_divert.c -----------------------------------------------------------
 */

/* Choose the queue of an op with Op.cross_shard. `dirty_since`: as in
 * session_defer(). Errors: -EAGAIN no queue may take the op */
MUST_CHECK int session_divert_choose_locked(const struct session *session,
                                            const struct deferred *deferred,
                                            const uint64_t *dirty_since,
                                            uint32_t *ret_index);

/* Record that the op has joined the queue `index`; that it has left it. */
void session_divert_begin_locked(struct session *session,
                                 uint32_t index,
                                 const struct deferred *deferred);
void session_divert_end_locked(struct session *session,
                               uint32_t index,
                               const struct deferred *deferred);

/* The queue that has the deferred ops of the shard: its carrier's or its own.
 */
uint32_t session_divert_queue_locked(const struct session *session,
                                     uint32_t index);

/* session_defer.c -----------------------------------------------------------
 */

/* As session_flush(), up to the last op that affects the inode. `deadline_ms`:
 * as in meta_client_submit(). With `with_data`, call
 * session_config.flush_deferred first if there is such an op. */
MUST_CHECK int session_flush_inode(struct session *session,
                                   uint64_t ino,
                                   bool with_data,
                                   int64_t deadline_ms);

/* session_heartbeat.c
 * ----------------------------------------------------------
 */

/* Send one heartbeat to each of the shards concurrently, and set their
 * `next_beat_ms`. `rcs[i]` receives the result for `shards[i]`; -ESTALE means
 * that the session is lost. If it is dormant, this wakes it at all shards. */
void session_send_heartbeats(struct session *session,
                             uint64_t number,
                             const uint32_t *shards,
                             size_t n,
                             int *rcs);

/* How long a heartbeat reply has been overdue; 0 if it is not. This detects an
 * unresponsive shard even when no thread is waiting for it. */
int64_t session_overdue_ms_locked(const struct session_shard *shard);

/* The worker_step of `heartbeat`; its context is the session. */
int64_t session_heartbeat_step(void *context);

/* session_handover.c ------------------------------------------------------- */

Gabion__SavedSession *session_describe_locked(const struct session *session,
                                              struct arena *arena);

/* session_journal.c -------------------------------------------------------- */

/* Set the op's fields that concern the journal, if there is one. */
void session_stamp_op_locked(const struct session *session, Gabion__Op *op);

/* The shard has refused the first queued op as a duplicate. Note which of the
 * later ones its marks cover too. `marks` may be NULL. */
void session_note_duplicates(struct session *session,
                             struct session_shard *shard,
                             const Gabion__JournalMarks *marks);

/* session_record.c --------------------------------------------------------- */

/* Update the session's record in the ledger, if there is one. */
void session_record_locked(struct session *session);

/* A sequence number or object id has been assigned, and not yet sent. */
void session_use_number_locked(struct session *session);

/* Give the op its session and the next sequence number. */
void session_number_op_locked(struct session *session,
                              struct session_shard *shard,
                              Gabion__Op *op);

/* Call before a synchronous op leaves the window, after which the shard may
 * drop its result. `reply` is used only if `rc` is 0. Of the other errors, only
 * -ENOSPC shows that the op was not applied. */
void session_record_result(struct session *session,
                           const Gabion__Op *op,
                           int rc,
                           const Gabion__SubmitReply *reply);

/* Call after each change of a queued op, and when it leaves the queue. */
void session_record_op_locked(struct session *session,
                              struct deferred *deferred);
void session_erase_op_locked(struct session *session,
                             const struct deferred *deferred);

void session_note_feed_locked(struct session *session,
                              struct session_shard *shard,
                              bool has_feed);
