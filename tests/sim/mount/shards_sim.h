/* The metadata service that the mounts of a simulation talk to, in place of
 * client/meta/meta_call.c: the state machine and the reads are the product's
 * own, on one database for all shards, so that what concerns several of them
 * needs no transactions. Sessions, repetitions, recalls and leaders that die
 * are played here, by the seed of thread_sim.h.
 *
 * There is one service; its functions are called by simulated threads. */
#pragma once

#include <stdint.h>

#include "common/object_id.h"
#include "storaged/meta/db/meta_db.h"

#include "client/meta/meta_call.h"

constexpr unsigned SHARDS_SIM_MAX = 4;

/* `folder`: where the database lies. */
void shards_sim_open(const char *folder, uint32_t n_shards);

/* Also looks for contradictions in the database, which fail the test. */
void shards_sim_close(void);

/* The shard has no leader for so long. */
void shards_sim_kill(uint32_t shard, int64_t ms);

/* What its keepers do now and then: sessions that have been silent for too long
 * end, inodes without names that nobody has open go, requests arrive that
 * nobody waits for any more. */
void shards_sim_keep(void);

/* Refuse the session's uncommitted objects up to this one, as after
 * orphan_after. */
void shards_sim_refuse_objects(const struct object_id *last);

/* Refuse the next commit as if its slot had moved. */
void shards_sim_move_next_commit(void);

/* From now on, the shards have no receipts of expired sessions. */
void shards_sim_forget_receipts(void);

/* Of 1024 answers so many get lost. */
void shards_sim_lose(unsigned of_1024);

/* For calls_sim.c: one attempt of a call; and whether its answer gets lost, in
 * which case it may arrive once more, later. Errors: -EREMCHG; the shard's */
int shards_sim_serve(const struct meta_call *call,
                     ProtobufCMessage **ret_reply);
bool shards_sim_loses(const struct meta_call *call);
uint32_t shards_sim_count(void);
bool shards_sim_serves(uint64_t ino); /* the inode's shard has a leader */
