/* Declarations shared by txn_coordinator.c (the public interface), txn_op.c
 * (client ops), txn_run.c (transactions) and txn_batch.c (batches). */
#pragma once

#include "storaged/meta/txn/txn_coordinator.h"
#include "storaged/meta/txn/txn_mover.h"
#include "storaged/meta/txn/txn_plan.h"

/* A return value of txn_reply_error(). */
#define TXN_UNKNOWN (-1) /* no reply: resend the request */

/* The delay before a failed call is retried. */
#define TXN_FAIL_WAIT_MS 50

/* Maximum number of transactions that one log entry forgets. */
#define TXN_FORGETS_MAX 64u

enum txn_op_state {
    TXN_OP_TRY,   /* trying it as a single-shard op */
    TXN_OP_PEEK,  /* reading which inodes the names refer to */
    TXN_OP_BEGIN, /* beginning the planned transaction */
    TXN_OP_SPARE, /* making a spare transaction for its batch */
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
    bool is_careful; /* a shortcut has failed: no hints, and no planned batch */
    uint32_t feature_level;  /* of this shard, as last peeked */
    bool is_remote;          /* rejected with EREMOTE, or expected to be */
    bool was_planned_single; /* the map has placed it within this shard */
    bool is_leased;          /* last blocked by a lease of this shard */
    uint64_t tag;            /* of the call in flight; 0: none */
    int64_t due_ms;          /* time of the next attempt */
    int64_t deadline_ms;     /* deadline for completing the op */
    unsigned attempts;
    struct txn_peeks peeks;
    struct txn_plan plan;
};

enum txn_state {
    TXN_PREPARE, /* preparing part `next_part` */
    TXN_WALK,    /* cycle check `next_walk`, at `walk_ino` */
    TXN_COMMIT,
    TXN_LEARN, /* finding out whether it has committed */
    TXN_ABORT,
    TXN_FINISH,
    TXN_FORGET,     /* waiting for an entry that removes its record */
    TXN_FORGETTING, /* that entry is in flight */
    TXN_GONE,
    TXN_SPARE, /* waiting for a batch */
    TXN_BATCH_PREPARE,
    TXN_BATCH_COMMIT
};

/* A transaction that this shard coordinates. */
struct txn {
    struct txn *next;
    uint64_t number;
    enum txn_state state;
    struct txn_op *client_op; /* borrowed: the waiting op, or NULL */
    struct txn_batch *batch;  /* owned; NULL: not a batch, or resumed */
    uint32_t n_ops;           /* as in TxnFinish */
    uint32_t shards[TXN_PARTS_MAX];
    size_t n_parts;
    size_t last;
    size_t next_part;  /* next to prepare; earlier parts have been sent */
    size_t next_walk;  /* index into the plan's walks */
    uint64_t walk_ino; /* next directory of the walk */
    bool is_committed; /* false in TXN_FINISH: aborted */
    int error;         /* errno that fails the op; 0: the op continues */
    Gabion__TxnInode *insert; /* owned: computed by Begin; or NULL */
    Gabion__Attr *attrs[TXN_RESULTS_MAX + 1]; /* owned: by result position */
    uint64_t tag;                      /* of the call in flight; 0: none */
    uint64_t part_tags[TXN_PARTS_MAX]; /* of parallel calls; 0: none */
    uint64_t forget_tag;               /* of the call that forgets it */
    bool is_finished[TXN_PARTS_MAX];
    int64_t due_ms;   /* when to resend calls that have no reply */
    int64_t abort_ms; /* when to abort the transaction */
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

/* Storage for the ops of txn_take_forgets(). */
struct txn_forgets {
    Gabion__Op ops[TXN_FORGETS_MAX];
    Gabion__TxnForget bodies[TXN_FORGETS_MAX];
};

/* txn_run.c */

/* Send a request and store its tag in `*tag`. */
void txn_call(struct txn_coordinator *c,
              uint64_t *tag,
              uint32_t shard,
              Gabion__TxnRequest *request);
void txn_call_op(struct txn_coordinator *c,
                 uint64_t *tag,
                 uint32_t shard,
                 Gabion__Op *op);

/* Submit `n` ops to this shard, in one log entry. */
void txn_call_ops(struct txn_coordinator *c,
                  uint64_t *tag,
                  Gabion__Op **ops,
                  size_t n);
void txn_call_peek(struct txn_coordinator *c,
                   uint64_t *tag,
                   Gabion__TxnPeek *peek);

/* Send an op that originates from the shard, not from a client. */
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

/* All transactions below this number have ended. */
uint64_t txn_low_mark(const struct txn_coordinator *c);

/* Add a transaction to the coordinator. NULL when out of memory. */
struct txn *txn_add(struct txn_coordinator *c, uint64_t number, size_t n_parts);

/* Keep the attributes in the result of a Prepare; list those kept, borrowed,
 * and return their number. */
void txn_take_attrs(struct txn *txn, const Gabion__OpResult *result);
size_t txn_list_attrs(const struct txn *txn,
                      Gabion__Attr *ret_attrs[TXN_RESULTS_MAX],
                      uint32_t ret_places[TXN_RESULTS_MAX]);

/* Abort the transaction. Its op fails with `error`, or is retried if that is 0.
 */
void txn_abort(struct txn_coordinator *c,
               struct txn *txn,
               int error,
               int64_t now_ms);

/* Send the decision to all parts. The Commit or Abort itself has finished the
 * local ones. */
void txn_finish(struct txn_coordinator *c,
                struct txn *txn,
                bool is_committed,
                int64_t now_ms);

/* List ops that forget the finished transactions, and the spares whose time is
 * up. Returns their number. They must be sent in the coordinator's next call.
 */
size_t txn_take_forgets(struct txn_coordinator *c,
                        int64_t now_ms,
                        struct txn_forgets *space,
                        Gabion__Op *ret_ops[TXN_FORGETS_MAX]);

/* Detach the op from its transaction, so that it can complete without waiting
 * for it. A transaction that is still being prepared is aborted. */
void txn_detach_op(struct txn_coordinator *c,
                   struct txn_op *client_op,
                   int64_t now_ms);

/* Run the transaction planned in `client_op`, to which Begin has assigned a
 * number. */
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

/* txn_batch.c */

/* Run the stated ops, or else the planned op, as a batch. If there is no spare,
 * the op first requests one, in state TXN_OP_SPARE. */
void txn_batch_run(struct txn_coordinator *c,
                   struct txn_op *client_op,
                   int64_t now_ms);

/* Keep the spare in the result of a Begin. Returns false if there is none. */
bool txn_batch_add_spare(struct txn_coordinator *c,
                         const Gabion__OpResult *begun,
                         int64_t now_ms);

/* Send Prepare to the parts that have not replied yet. */
void txn_batch_prepare(struct txn_coordinator *c,
                       struct txn *txn,
                       int64_t now_ms);

/* Handle the result of a part's Prepare; the reply in TXN_BATCH_COMMIT. */
void txn_batch_voted(struct txn_coordinator *c,
                     struct txn *txn,
                     size_t part,
                     int64_t now_ms,
                     const Gabion__OpResult *result);
void txn_batch_committed(struct txn_coordinator *c,
                         struct txn *txn,
                         int64_t now_ms,
                         int rc,
                         const Gabion__TxnReply *reply);
void txn_batch_free(struct txn_batch *batch); /* NULL is allowed */

/* txn_op.c */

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
