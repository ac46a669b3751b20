/* The promises that a node makes, and the moments at which it gives up an old
 * copy. image_promises.c reports them on the node's own thread. Each function
 * fails the run unless the disks keep (disk/kept.h) what is needed. None waits
 * or changes a run, and none depends on how or when the node syncs. */
#pragma once

#include <stdint.h>

/* ------------------------------------------------------------------- blocks */

struct block_name {
    uint64_t session;
    uint64_t serial;
    uint32_t stripe;
    uint32_t index;
};

/* The segments of one directory. It lasts until the run ends. */
struct store;

/* The current process has opened and recovered the block store in `dir`. */
struct store *promise_open_store(const char *dir, const char *index_path);

/* A number that is greater than all earlier ones. */
uint64_t promise_mark(void);

/* The node has acknowledged a put, which promises nothing yet. */
void promise_note_put(struct store *store, struct block_name name);

/* All blocks that it had acknowledged or recovered at `mark` are durable. */
void promise_synced(struct store *store, uint64_t mark);

/* The block is durable in this store. `check` is as for sim_fail(). */
void promise_held(struct store *store,
                  struct block_name name,
                  const char *check);

/* The deletions that the current thread has logged are durable. */
void promise_deleted(struct store *store);

/* The store has deleted its copy, because another store has one. */
void promise_surplus(const struct store *store, struct block_name name);

/* The index no longer refers to these bytes of a segment. */
void promise_superseded(const struct store *store,
                        uint64_t segment,
                        uint32_t from,
                        uint32_t end);

/* The index records that they have been erased. */
void promise_erased(const struct store *store,
                    uint64_t segment,
                    uint32_t from,
                    uint32_t end);

/* A shard refers to the object. Its blocks are durable, except for the indexes
 * in the set `missing`. Only the first call for an object counts. */
void promise_committed(struct block_name object,
                       uint32_t n_stripes,
                       uint32_t k,
                       uint32_t m,
                       uint32_t missing);

/* A shard records that the object needs no more repair. */
void promise_repaired(struct block_name object);

/* --------------------------------------------------------------------- Raft */

/* What a replica has stored, or what one of its messages claims. */
struct replica_state {
    uint64_t id;
    uint64_t term;
    uint64_t vote; /* in that term, or 0 */
    uint64_t last_index;
};

/* One opening of a Raft log. It lasts until the run ends. */
struct voter;

struct voter *promise_open_log(const char *path);

void promise_state(struct voter *voter,
                   uint32_t shard,
                   struct replica_state claim);

/* The log drops entries, because the shard's database has applied `index`. */
void promise_applied(const struct voter *voter, uint32_t shard, uint64_t index);
