/* Declarations shared by txn_coordinator.c (the public interface), txn_op.c
 * (client ops) and txn_run.c (transactions). */
#pragma once

#include "storaged/meta/txn/txn_coordinator.h"
#include "storaged/meta/txn/txn_plan.h"

/* A return value of txn_reply_error(). */
#define TXN_UNKNOWN (-1) /* no reply: resend the request */

enum txn_op_state {
    TXN_OP_TRY,   /* trying it as a single-shard op */
    TXN_OP_PEEK,  /* reading which inodes the names refer to */
    TXN_OP_BEGIN, /* beginning the planned transaction */
    TXN_OP_TXN,   /* waiting for the transaction's outcome */
    TXN_OP_WAIT   /* waiting until due_ms, then TRY or PEEK */
};

/* A client op in progress. */
struct txn_op {
    struct txn_op *next;
    Gabion__Op *op; /* owned */
    void *cookie;   /* the host's */
    enum txn_op_state state;
    bool is_remote;      /* rejected with EREMOTE, or expected to be */
    bool is_leased;      /* last blocked by a lease of this shard */
    uint64_t tag;        /* of the call in flight; 0: none */
    int64_t due_ms;      /* time of the next attempt */
    int64_t deadline_ms; /* deadline for completing the op */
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
    TXN_FORGET,
    TXN_GONE
};

/* A transaction that this shard coordinates. */
struct txn {
    struct txn *next;
    uint64_t number;
    enum txn_state state;
    struct txn_op *client_op; /* borrowed: the waiting op, or NULL */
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
    uint64_t part_tags[TXN_PARTS_MAX]; /* of the TXN_FINISH calls; 0: none */
    bool is_finished[TXN_PARTS_MAX];
    int64_t due_ms;   /* when to resend calls that have no reply */
    int64_t abort_ms; /* when to abort the transaction */
};

/* A part prepared on this shard that waits for another shard's coordinator. */
struct txn_orphan {
    struct txn_intent intent;
    int64_t due_ms; /* when to query the coordinator */
    uint64_t tag;   /* of the query in flight; 0: none */
    bool is_seen;   /* found by the last database scan */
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
};

/* txn_run.c */

void txn_call_op(struct txn_coordinator *c,
                 uint64_t *tag,
                 uint32_t shard,
                 Gabion__Op *op);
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

/* Detach the op from its transaction, so that it can complete without waiting
 * for it. A transaction that is still being prepared is aborted. */
void txn_detach_op(struct txn_coordinator *c,
                   struct txn_op *client_op,
                   int64_t now_ms);

/* Run the transaction planned in `carry`, to which Begin has assigned a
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
 * txn_part_reply() handles the reply to the Finish of part `i`. */
void txn_reply(struct txn_coordinator *c,
               struct txn *txn,
               int64_t now_ms,
               int rc,
               const Gabion__TxnReply *reply);
void txn_part_reply(struct txn_coordinator *c,
                    struct txn *txn,
                    size_t i,
                    int64_t now_ms,
                    int error);
void txn_tick(struct txn_coordinator *c, struct txn *txn, int64_t now_ms);

/* Free the transactions in state TXN_GONE. */
void txn_drop_gone(struct txn_coordinator *c);

/* txn_op.c */

/* Make the next attempt at the op. */
void txn_op_attempt(struct txn_coordinator *c,
                    struct txn_op *client_op,
                    int64_t now_ms);

/* Schedule the next attempt after a short delay. */
void txn_op_back_off(struct txn_coordinator *c,
                     struct txn_op *client_op,
                     int64_t now_ms);

/* Complete the op with this result, and free `carry`. */
void txn_op_complete(struct txn_coordinator *c,
                     struct txn_op *client_op,
                     int rc,
                     const Gabion__OpResult *result);
void txn_op_reply(struct txn_coordinator *c,
                  struct txn_op *client_op,
                  int64_t now_ms,
                  int rc,
                  const Gabion__TxnReply *reply);
void txn_op_tick(struct txn_coordinator *c,
                 struct txn_op *client_op,
                 int64_t now_ms);
