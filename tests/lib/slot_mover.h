/* The real mover of slots, run one call at a time between three databases. */
#pragma once

#include "storaged/meta/txn/txn_coordinator.h"
#include "tests/lib/meta_fixture.h"

constexpr unsigned SLOT = 5;
constexpr unsigned N_SHARDS = 3;
constexpr unsigned ROWS_MAX = 4;
constexpr unsigned CALLS_MAX = 2000;
#define PHASE(name) GABION__SLOT_PHASE__SLOTS_##name

struct slot_mover {
    struct txn_coordinator *coordinator; /* owned */
    struct txn_move move;
    uint32_t from;
    int64_t now_ms;
    uint64_t tag;
    Gabion__TxnRequest *request; /* owned: the call in flight, or NULL */
};

/* The test opens the shards, and zeroes the mover. */
extern struct meta_fixture shards[N_SHARDS];
extern struct slot_mover mover;

void stop_mover(void);

/* Replace the mover by a new one, as after an election. */
void start_mover(void);

/* Begin to move SLOT. */
void begin_move(uint32_t from, uint32_t to);

/* Serve the mover's next call. Without `replies`, its node then crashes. */
void serve_call(bool replies);

/* Whether the shard is in this phase of the current move. */
bool is_in(uint32_t shard, Gabion__SlotPhase phase);
void run_until(uint32_t shard, Gabion__SlotPhase phase);

/* Run a whole move. */
void move(uint32_t from, uint32_t to);
