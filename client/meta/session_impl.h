/* What the session*.c share; nobody else includes it. */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "client/meta/sequence_window.h"
#include "client/meta/session.h"

/* Sequences of inode numbers, any slot of the shard may go with them. */
struct ino_range {
    uint64_t next; /* to be given out */
    uint64_t end;  /* behind the last */
};

/* The session at one shard. */
struct session_shard {
    /* Guarded by the session's lock. */
    uint64_t number; /* attached under this number of the session; 0: never */
    struct sequence_window window;
    struct commit_ticket *tickets; /* borrowed: the unresolved ones */
    struct ino_range numbers;
    struct ino_range spare; /* the range after it */
    bool is_refilling;      /* somebody is fetching a range */
    bool wants_refill;      /* the keeper shall fetch one */
    int64_t expiry_ms;      /* silence after which the shard forgets us */
    int64_t alive_until_ms; /* it does not do so before */
    int64_t next_beat_ms;   /* when the keeper has something to do here */

    /* Ops that wait to be sent: see session_defer.c. */
    struct deferred *first_deferred; /* owned; only who sends takes any away */
    struct deferred *last_deferred;
    size_t n_deferred;
    bool is_sending; /* one thread does; ops submitted meanwhile wait */
    int64_t sending_since_ms; /* or since the last answer */
    bool is_stuck;            /* the last attempt has failed */

    /* Guarded by beat_lock. */
    uint64_t beat_number;  /* the number that these are of */
    uint64_t beat_before;  /* the lost session before it; 0: none */
    uint64_t orphans_seen; /* highest orphan number looked at */
    uint64_t *held;        /* owned: unlinked inodes open here, as told */
    size_t n_held;
    bool is_silent; /* the last heartbeat found nobody */
};

/* Ops that an op tells its shard that nobody waits for any more; on the stack
 * of who submits it. */
struct given_up {
    uint64_t sequences[SEQUENCE_WINDOW_SIZE];
};

/* Inodes are counted by hash. */
#define SESSION_CONCERNED 4096u

/* Ops in one message. */
#define SESSION_MESSAGE_OPS 256u

/* No answer for so long: the shard is in trouble, and no more is promised on
 * its behalf. */
#define SESSION_SLOW_MS 2000

/* Likewise: longer than its other replicas need to elect a leader. Nobody waits
 * for it any more who wants something of others. */
#define SESSION_AWAY_MS 6000

/* A deferred op in the queue of its shard, or one that somebody waits for and
 * that has its place there. */
struct deferred {
    struct deferred *next;               /* behind it */
    uint64_t order;                      /* see session_last_deferred() */
    Gabion__Op *op;                      /* owned, unless somebody waits */
    size_t size;                         /* of the packed op */
    uint64_t number;                     /* of the session */
    bool is_again;                       /* an earlier session had it, too */
    uint64_t inos[SESSION_CONCERNS_MAX]; /* that it concerns; 0: none */
    struct session_result *result;       /* borrowed from who waits, or NULL */
    int rc;                              /* for who waits */
    bool is_done;                        /* likewise */
};

struct session {
    struct meta_client *meta; /* borrowed */
    bool (*is_open)(void *context, uint64_t ino);
    bool (*is_referenced)(void *context, uint64_t ino);
    void (*refused)(void *context, const Gabion__Op *op, int rc);
    void (*arrived)(void *context, const uint64_t *inos, size_t n);
    int (*settle)(void *context, uint64_t ino);
    void (*alive)(void *context, int64_t until_ms);
    void (*lost)(void *context, uint64_t number);
    void (*attached)(void *context,
                     uint32_t shard,
                     uint64_t number,
                     int64_t since_ms);
    void (*unanswered)(void *context, uint32_t shard);
    bool (*is_fenced)(void *context, const Gabion__Op *op);
    void *context;           /* borrowed, for all */
    const uint32_t *ops_max; /* borrowed, see session_config */
    char *host;              /* owned */
    pthread_t keeper;
    struct session_shard *shards; /* owned, by shard */
    size_t n_shards;

    /* Locks in their order. beat_lock lets one round of heartbeats run at a
     * time. */
    pthread_mutex_t beat_lock;
    pthread_mutex_t lock;
    pthread_cond_t room;    /* a window has room again */
    pthread_cond_t changed; /* anything else that lock guards */

    /* Guarded by lock. */
    uint64_t number;     /* of the session */
    uint64_t serial;     /* of the last object id given out */
    bool is_renewing;    /* somebody is opening a new session */
    int renewal_rc;      /* what came of the last such attempt */
    bool is_closing;     /* the keeper shall end */
    uint64_t n_lost;     /* see session_n_lost() */
    uint64_t last_order; /* see session_last_deferred() */
    uint32_t concerned[SESSION_CONCERNED]; /* deferred ops by hash of the inodes
                                              that they concern */
};

/* session.c -----------------------------------------------------------------
 */

/* Be known at the shard. `deadline_ms`: as meta_client_submit(). Errors: those
 * of meta_client_submit() */
MUST_CHECK int session_attach(struct session *session,
                              uint32_t index,
                              int64_t deadline_ms);

/* A shard has forgotten the session `lost`: open a new one, unless somebody
 * else has. Errors: those of meta_client_submit() */
MUST_CHECK int session_renew(struct session *session, uint64_t lost);

/* Let the first op of a message tell which have been given up, until the
 * message has been answered. */
void session_tell_given_up_locked(const struct session_shard *shard,
                                  Gabion__Op *op,
                                  struct given_up *space);
void session_end_given_up(Gabion__Op *op);

/* When a shard surely still knows a session that it was told at `sent_ms` that
 * it lives. Some time is left for a leader that answers and does not know yet
 * that there is a new one, who has not heard it. */
int64_t session_heard_until(const struct session_shard *shard, int64_t sent_ms);

/* As session_submit(), to a shard, with a deadline as meta_client_submit(). */
MUST_CHECK int session_submit_to(struct session *session,
                                 uint32_t index,
                                 Gabion__Op *op,
                                 int64_t deadline_ms,
                                 struct session_result *ret_result);

/* Call session_config.unanswered, if that is what `rc` means, which is of
 * meta_client_submit(). */
void session_tell_unanswered(struct session *session, uint32_t index, int rc);

/* Tell until when all shards take the session for alive. */
void session_tell_alive(struct session *session);

/* A shard has answered -ESTALE to an op of the session `number`, in whose place
 * another thread may have opened a new one by now: make sure, then do so.
 * Errors: -EIO the session lives after all; those of the calls. */
MUST_CHECK int session_replace_if_lost(struct session *session,
                                       uint32_t index,
                                       uint64_t number);

/* session_numbers.c ---------------------------------------------------------
 */

/* Fetch a range of inode numbers from the shard, to be used now or next. Only
 * one thread does so at a time; called and returns with the lock held.
 * `deadline_ms`: as meta_client_submit(). Errors: those of session_submit() */
MUST_CHECK int session_refill_locked(struct session *session,
                                     uint32_t index,
                                     int64_t deadline_ms);

/* session_queue.c -----------------------------------------------------------
 */

void session_deferred_free(struct deferred *deferred);

/* Take the first op out of the queue. */
void session_queue_take_locked(struct session *session,
                               struct session_shard *shard);

/* How many ops of the queue have been deferred up to `last`. */
size_t session_queue_count_locked(const struct session_shard *shard,
                                  uint64_t last);

/* Put the op in the queue, behind those up to `last` and what has been sent
 * before. Returns its place, from 1. */
size_t session_queue_put_locked(struct session *session,
                                struct session_shard *shard,
                                uint64_t last,
                                struct deferred *op);

/* Whether the shard does not take what is sent, or is slow to answer. */
bool session_queue_is_stuck_locked(const struct session_shard *shard);

/* Nobody waits for the op any more: out of the queue with it. */
void session_queue_withdraw_locked(struct session_shard *shard,
                                   const struct deferred *op);

/* Free what was deferred and will never be sent. */
void session_drop_deferred(struct session *session);

/* session_defer.c -----------------------------------------------------------
 */

/* As session_flush(), up to the last op that concerns the inode, until
 * `deadline_ms`, as meta_client_submit(). `with_bytes`: after
 * session_config.settle, if there is such an op. */
MUST_CHECK int session_flush_inode(struct session *session,
                                   uint64_t ino,
                                   bool with_bytes,
                                   int64_t deadline_ms);

/* As session_submit_writes(), when ops are deferred. */
MUST_CHECK int session_submit_queued(struct session *session,
                                     uint32_t index,
                                     Gabion__Op *op,
                                     uint64_t last,
                                     struct session_result *ret_result);

/* session_keeper.c ----------------------------------------------------------
 */

/* One heartbeat to each of the shards, at the same time; `rcs[i]` is what came
 * of that to `shards[i]`, and `next_beat_ms` there is set.
 * -ESTALE: the session is lost. */
void session_beat(struct session *session,
                  uint64_t number,
                  const uint32_t *shards,
                  size_t n,
                  int *rcs);

/* For how long an answer to a heartbeat has been due; 0: none is. It takes
 * nobody who waits for the shard to find out. */
int64_t session_overdue_ms_locked(const struct session_shard *shard);

/* The keeper's thread. */
void *session_keep(void *context);
