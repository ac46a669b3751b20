/* Three shard databases under random changes by clients, whose transactions
 * finish late and in any order, and with moves of slots. The rules of usage are
 * checked after every entry of a shard that is not in a move. */
#pragma once

#include "cluster/validate/validate.h"
#include "tests/lib/meta_fixture.h"

constexpr unsigned WORLD_SHARDS = 3;
constexpr unsigned WORLD_INODES_MAX = 2048; /* above all sequence numbers */

extern struct meta_fixture world_shards[WORLD_SHARDS];
extern uint16_t world_slot_shard[METADATA_SLOTS];

/* The databases begin at feature level 2. */
void world_open(uint64_t seed);
void world_close(void);

uint64_t world_random(uint64_t limit);
struct meta_fixture *world_shard_of(uint64_t ino);

/* Apply an op of the shard itself, and return its negated error. */
int world_apply(uint32_t shard, Gabion__Op__BodyCase which, void *body);

/* A client changes something, or a transaction or a move advances. */
void world_step(void);

/* Finish all transactions and the move. */
void world_settle(void);
