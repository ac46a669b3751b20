/* What txn_coordinator.c (the outside), txn_carry.c (ops of clients) and
 * txn_run.c (transactions) share. */
#pragma once

#include "storaged/meta/txn/txn_coordinator.h"
#include "storaged/meta/txn/txn_plan.h"

/* How a reply to a shard's op stands. */
#define TXN_UNKNOWN (-1) /* no answer: ask again */

enum carry_state {
    CARRY_TRY,   /* as an op of this shard alone */
    CARRY_PEEK,  /* at what names lead to */
    CARRY_BEGIN, /* with a plan */
    CARRY_TXN,   /* the transaction answers */
    CARRY_WAIT   /* until due, then TRY or PEEK */
};

/* An op of a client on its way. */
struct txn_carry {
    struct txn_carry *next;
    Gabion__Op *op; /* owned */
    void *cookie;   /* the host's */
    enum carry_state state;
    bool is_remote;     /* has been refused with EREMOTE, or looks like it */
    bool is_leased;     /* has last met a lease of this shard */
    uint64_t tag;       /* of the call that is under way; 0 none */
    int64_t due_ms;     /* of the next attempt */
    int64_t give_up_ms; /* then it is answered in any case */
    unsigned attempts;
    struct txn_facts facts;
    struct txn_plan plan;
};

enum txn_state {
    TXN_PREPARE, /* part `next` */
    TXN_WALK,    /* walk `next_walk`, at `walk_ino` */
    TXN_COMMIT,
    TXN_LEARN, /* whether it has been committed */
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
    struct txn_carry *carry; /* borrowed: it waits for this; NULL none */
    uint32_t shards[TXN_PARTS_MAX];
    size_t n_parts;
    size_t last;
    size_t next_part;         /* to be prepared; those before have been sent */
    size_t next_walk;         /* of the plan */
    uint64_t walk_ino;        /* its next directory */
    bool is_committed;        /* else, in TXN_FINISH, aborted */
    int error;                /* that the op is refused with; 0 it goes on */
    Gabion__TxnInode *insert; /* owned: worked out by Begin; or NULL */
    Gabion__Attr *attrs[TXN_PLACES_MAX + 1]; /* owned: by place */
    uint64_t tag;                            /* of the call under way; 0 none */
    uint64_t part_tags[TXN_PARTS_MAX];       /* the same of TXN_FINISH */
    bool is_finished[TXN_PARTS_MAX];
    int64_t due_ms;  /* calls without an answer are made again */
    int64_t late_ms; /* then it is aborted */
};

/* A part that waits here for another coordinator. */
struct txn_orphan {
    struct txn_intent intent;
    int64_t due_ms; /* to ask */
    uint64_t tag;   /* of the question; 0 none */
    bool is_seen;   /* in the last look at the database */
};

struct txn_coordinator {
    uint32_t shard;
    const struct txn_host *host; /* borrowed */
    void *context;               /* borrowed */
    struct txn_map map;
    bool is_leading;
    unsigned bugs;
    uint64_t last_tag;
    int64_t look_ms;            /* of the next look at the database */
    struct txn_carry *carries;  /* owned */
    struct txn *txns;           /* owned */
    struct txn_orphan *orphans; /* owned: n_orphans */
    size_t n_orphans;
};

/* txn_run.c */

/* Make a call and remember its tag in `*tag`. */
void txn_call(struct txn_coordinator *c,
              uint64_t *tag,
              uint32_t shard,
              Gabion__TxnRequest *request);
void txn_call_op(struct txn_coordinator *c,
                 uint64_t *tag,
                 uint32_t shard,
                 Gabion__Op *op);
void txn_call_peek(struct txn_coordinator *c,
                   uint64_t *tag,
                   Gabion__TxnPeek *peek);

/* An op of the shard itself. */
void txn_call_own(struct txn_coordinator *c,
                  uint64_t *tag,
                  uint32_t shard,
                  Gabion__Op__BodyCase which,
                  void *body);
void txn_call_status(struct txn_coordinator *c,
                     uint64_t *tag,
                     uint32_t shard,
                     uint64_t number);

/* The errno of the op in a reply, 0 or positive; TXN_UNKNOWN when there is no
 * usable answer. */
int txn_reply_error(int rc, const Gabion__TxnReply *reply);

/* The op is answered without waiting for its transaction any longer. */
void txn_leave(struct txn_coordinator *c,
               struct txn_carry *carry,
               int64_t now_ms);

/* Begin has given the plan of `carry` a number. */
void txn_run(struct txn_coordinator *c,
             struct txn_carry *carry,
             int64_t now_ms,
             const Gabion__OpResult *begun);

/* Go on with a transaction of an earlier leader. */
void txn_resume(struct txn_coordinator *c,
                const struct txn_record *record,
                int64_t now_ms);

/* The answer to the call of the state, or to the finishing of a part. */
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

/* Free those that are TXN_GONE. */
void txn_drop_gone(struct txn_coordinator *c);

/* txn_carry.c */

/* Make the next attempt. */
void carry_go(struct txn_coordinator *c,
              struct txn_carry *carry,
              int64_t now_ms);

/* Make it a moment later. */
void carry_wait(struct txn_coordinator *c,
                struct txn_carry *carry,
                int64_t now_ms);

/* Give the op its answer; it is freed. */
void carry_answer(struct txn_coordinator *c,
                  struct txn_carry *carry,
                  int rc,
                  const Gabion__OpResult *result);
void carry_reply(struct txn_coordinator *c,
                 struct txn_carry *carry,
                 int64_t now_ms,
                 int rc,
                 const Gabion__TxnReply *reply);
void carry_tick(struct txn_coordinator *c,
                struct txn_carry *carry,
                int64_t now_ms);
