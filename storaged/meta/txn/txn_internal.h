/* Declarations shared by txn_coordinator.c (the public interface), txn_op.c
 * (client ops) and txn_run.c (transactions). */
#pragma once

#include "storaged/meta/txn/txn_coordinator.h"
#include "storaged/meta/txn/txn_mover.h"
#include "storaged/meta/txn/txn_plan.h"
#include "storaged/meta/txn/txn_steps.h"

/* A return value of txn_reply_error(). */
constexpr int TXN_UNKNOWN = -1; /* no reply: resend the request */

/* The delay before a failed call is retried. */
constexpr int TXN_FAIL_WAIT_MS = 50;

enum txn_op_state {
    TXN_OP_TRY,   /* trying it as a single-shard op */
    TXN_OP_PEEK,  /* reading which inodes the names refer to */
    TXN_OP_BEGIN, /* beginning an ordered transaction */
    TXN_OP_BLANK, /* making a blank transaction for its batch */
    TXN_OP_TXN,   /* waiting for the transaction's outcome */
    TXN_OP_WAIT   /* waiting until due_ms, then TRY or PEEK */
};

/* A client op in progress. */
struct txn_op {
    struct txn_op *next;
    Gabion__Batch
        *request;   /* owned: the op, and any that may share its batch */
    Gabion__Op *op; /* borrowed: the first of them */
    void *cookie;   /* the host's */
    enum txn_op_state state;
    bool is_stated;  /* `request` has ops with Op.cross_shard */
    bool is_careful; /* a shortcut has failed: no hints, and ordered */
    bool is_remote;  /* rejected with ERR_CROSS_SHARD, or expected to be */
    bool was_planned_single; /* the map has placed it within this shard */
    bool is_leased;          /* last blocked by a lease of this shard */
    uint64_t tag;            /* of the call in flight; 0: none */
    int64_t due_ms;          /* time of the next attempt */
    unsigned n_resends;      /* for txn_resend_ms() */
    int64_t deadline_ms;     /* deadline for completing the op */
    int64_t wait_ms;         /* before the latest attempt; 0: it is the first */
    struct txn_peeks peeks;
    struct txn_plan plan;
};

/* txn_run.c has the transitions. */
enum txn_state {
    TXN_BLANK,   /* a record without ops */
    TXN_PREPARE, /* preparing the parts in `awaited` */
    TXN_WALK,    /* cycle check `next_walk`, at `walk_ino` */
    TXN_COMMIT,
    TXN_LEARN, /* resumed after its commit: reading its status */
    TXN_ABORT,
    TXN_FINISH,     /* finishing the parts in `awaited` */
    TXN_FORGET,     /* waiting for an entry that removes its record */
    TXN_FORGETTING, /* that entry is in flight */
    TXN_GONE
};

/* A transaction that this shard coordinates. */
struct txn {
    struct txn *next;
    uint64_t number;
    enum txn_state state;
    struct txn_op *client_op; /* borrowed: the waiting op, or NULL */
    struct txn_steps steps;   /* if resumed, only the shards are set */
    size_t last;              /* as in struct txn_plan */
    size_t n_started;         /* number of parts that may be prepared */
    uint32_t awaited;         /* one bit for each part that has yet to reply */
    size_t next_walk;         /* index into the plan's walks */
    uint64_t walk_ino;        /* next directory of the walk; 0: its first */
    size_t commit_index;      /* of the Commit in its log entry */
    uint32_t n_ops;           /* as in TxnFinish */
    bool is_committed;        /* false in TXN_FINISH: aborted */
    int error;                /* errno that fails the op; 0: it is retried */

    Gabion__Attr *attrs[TXN_RESULTS_MAX]; /* owned: reported by the parts */
    uint32_t places[TXN_RESULTS_MAX];     /* of `attrs` in the result */
    size_t n_attrs;

    uint64_t tag;                      /* of the call in flight; 0: none */
    uint64_t part_tags[TXN_PARTS_MAX]; /* of the calls to parts; 0: none */
    uint64_t forget_tag;               /* of the call that forgets it */
    int64_t due_ms;     /* when to resend calls that have no reply */
    unsigned n_resends; /* in this state */
    int64_t abort_ms;   /* when to abort the transaction */
};

/* A part prepared on this shard that waits for another shard's coordinator. */
struct txn_orphan {
    struct txn_intent intent;
    int64_t since_ms; /* when a scan first found it */
    uint64_t tag;     /* of the query in flight; 0: none */
    bool is_seen;     /* found by the last database scan */
};

struct txn_coordinator {
    uint32_t shard;
    const struct txn_host *host; /* borrowed */
    void *context;               /* borrowed */
    struct txn_map map;
    bool is_leading;
    uint64_t last_tag;
    int64_t scan_ms;            /* time of the next database scan */
    struct txn_op *client_ops;  /* owned */
    struct txn *txns;           /* owned */
    struct txn_orphan *orphans; /* owned: n_orphans */
    size_t n_orphans;
    struct txn_mover mover;
};

/* txn_coordinator.c */

/* Send a request and store its tag in `*tag`. */
void txn_call(struct txn_coordinator *c,
              uint64_t *tag,
              uint32_t shard,
              Gabion__TxnRequest *request);

/* Submit `n` ops to a shard, in one log entry. */
void txn_call_ops(struct txn_coordinator *c,
                  uint64_t *tag,
                  uint32_t shard,
                  Gabion__Op **ops,
                  size_t n);
void txn_call_peek(struct txn_coordinator *c,
                   uint64_t *tag,
                   Gabion__TxnPeek *peek);

/* Build or send an op that originates from the shard, not from a client. */
Gabion__Op txn_own_op(Gabion__Op__BodyCase which, void *body);
void txn_call_own(struct txn_coordinator *c,
                  uint64_t *tag,
                  uint32_t shard,
                  Gabion__Op__BodyCase which,
                  void *body);
void txn_call_status(struct txn_coordinator *c,
                     uint64_t *tag,
                     uint32_t shard,
                     uint64_t number);

/* The errno of the op in a reply, 0 or positive; TXN_UNKNOWN if there is no
 * usable reply. */
int txn_reply_error(int rc, const Gabion__TxnReply *reply);

/* txn_run.c */

/* Add a transaction in state TXN_BLANK. Returns NULL if `number` is 0, or when
 * out of memory: the next scan then finds its record. */
struct txn *txn_add(struct txn_coordinator *c, uint64_t number, int64_t now_ms);

/* Detach the op from its transaction, so that it can complete without waiting
 * for it. A transaction that is still being prepared is aborted. */
void txn_detach_op(struct txn_coordinator *c,
                   struct txn_op *client_op,
                   int64_t now_ms);

/* Run the stated ops, or else the planned op. `begun` is the result of the
 * Begin of an ordered transaction. With NULL the op takes a blank, or requests
 * one in state TXN_OP_BLANK. */
void txn_run(struct txn_coordinator *c,
             struct txn_op *client_op,
             int64_t now_ms,
             const Gabion__OpResult *begun);

/* Resume a transaction of an earlier leader. */
void txn_resume(struct txn_coordinator *c,
                const struct txn_record *record,
                int64_t now_ms);

/* txn_reply() handles the reply to the call of the current state;
 * txn_part_reply() handles the reply to the call of part `i`. */
void txn_reply(struct txn_coordinator *c,
               struct txn *txn,
               int64_t now_ms,
               int rc,
               const Gabion__TxnReply *reply);
void txn_part_reply(struct txn_coordinator *c,
                    struct txn *txn,
                    size_t i,
                    int64_t now_ms,
                    int rc,
                    const Gabion__TxnReply *reply);
void txn_tick(struct txn_coordinator *c, struct txn *txn, int64_t now_ms);

/* Free the transactions in state TXN_GONE. */
void txn_drop_gone(struct txn_coordinator *c);

/* txn_op.c */

/* Whether an op with this errno is tried again. */
bool txn_is_transient(int error);

/* If a shard has asked for Op.entered_policy, add it for the next attempt. */
void txn_op_learn_policy(struct txn_op *client_op,
                         const Gabion__OpResult *result);

/* Complete the ops before the first with a transient error, or schedule the
 * next attempt if there are none. */
void txn_op_answer(struct txn_coordinator *c,
                   struct txn_op *client_op,
                   Gabion__OpResult *const *results,
                   size_t n_results,
                   int64_t now_ms);

/* Make the next attempt at the op. */
void txn_op_attempt(struct txn_coordinator *c,
                    struct txn_op *client_op,
                    int64_t now_ms);

/* Schedule the next attempt after a short delay. */
void txn_op_back_off(struct txn_coordinator *c,
                     struct txn_op *client_op,
                     int64_t now_ms);

/* Call the host's `answer`, and free `client_op`. */
void txn_op_complete(struct txn_coordinator *c,
                     struct txn_op *client_op,
                     int rc,
                     Gabion__OpResult *const *results,
                     size_t n);
void txn_op_reply(struct txn_coordinator *c,
                  struct txn_op *client_op,
                  int64_t now_ms,
                  int rc,
                  const Gabion__TxnReply *reply);
void txn_op_tick(struct txn_coordinator *c,
                 struct txn_op *client_op,
                 int64_t now_ms);

int64_t txn_round_trip_ms(const struct txn_coordinator *c);

/* How long to wait for a reply after `n_resends` such waits were in vain. A
 * resend voids the earlier call, so the time grows until replies are in time,
 * however slow the disks or the network are. */
int64_t txn_resend_ms(const struct txn_coordinator *c, unsigned n_resends);
