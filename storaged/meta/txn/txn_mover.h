/* Drives a move of slots, on the leader of its source shard. It is part of the
 * coordinator and uses its host, with one call in flight at a time.
 * storaged/meta/apply/apply_slots.c describes the steps and their proof.
 *
 *     ┌─► READ the shard's state and the next chunk ─► BEGIN, PURGE, or:
 *     │    └─► LEND, per owner of objects ─► IMPORT ─┬─► DRAIN, FREEZE
 *     └──────────────────────────────────────────────┴─► ACTIVATE ─► RELEASE
 *
 * All state here is volatile. After any failure the mover starts again with
 * READ, and a new leader continues from the target's cursor. */
#pragma once

#include <stdint.h>

#include "proto/metadata.pb-c.h"

struct txn_coordinator;

enum txn_mover_call {
    TXN_MOVER_READ,
    TXN_MOVER_LEND,
    TXN_MOVER_STEP /* a MoveSlots op */
};

/* A zeroed one is idle. */
struct txn_mover {
    bool is_active;
    int64_t due_ms; /* of the next READ */
    uint64_t tag;   /* of the call in flight; 0: none */
    enum txn_mover_call call;
    Gabion__SlotAction action;  /* of TXN_MOVER_STEP */
    uint32_t lender;            /* of TXN_MOVER_LEND: a shard */
    Gabion__TxnReply *read;     /* owned: the reply to the last READ, or NULL */
    uint64_t number;            /* of the move that the rest is about */
    Gabion__SlotCursor *cursor; /* owned: the target's; NULL: not known */
    bool is_recalled;           /* a FREEZE has succeeded in this term */
    bool is_taken;              /* the target serves the slots */
    uint64_t backlog_min;       /* the smallest so far in this phase */
    unsigned n_stalls;          /* chunks since the backlog was that small */
    unsigned n_freezes;         /* attempts */
};

/* Start an idle mover if the shard is busy with a move (`is_moving`), or if the
 * map has a move for it. */
void txn_mover_poll(struct txn_coordinator *c, bool is_moving, int64_t now_ms);

/* Deliver the outcome of the call with the mover's tag. */
void txn_mover_reply(struct txn_coordinator *c,
                     int64_t now_ms,
                     int rc,
                     const Gabion__TxnReply *reply);

/* Continue if the mover is active and due. */
void txn_mover_tick(struct txn_coordinator *c, int64_t now_ms);

/* Make the mover idle. */
void txn_mover_reset(struct txn_mover *mover);
