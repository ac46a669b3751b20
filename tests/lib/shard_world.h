/* One shard at work in a temporary directory: a lone voter with all that it
 * needs. What fails fails the test. */
#pragma once

#include <semaphore.h>
#include <stdint.h>

#include "storaged/meta/shard/shard.h"
#include "tests/lib/meta_ops.h"

constexpr unsigned SHARD_WORLD_CLUSTER = 77;
constexpr int SHARD_WORLD_RESTART_MS = 50;

struct shard_world {
    char dir[64];
    char path[96];     /* of the database */
    char log_path[96]; /* of the Raft log */

    /* For the next shard_world_start(); 0: the defaults of these. */
    uint64_t wal_pages_max;
    uint64_t snapshot_entries;
    uint64_t trailing;
    uint64_t (*log_room)(void *context);
    uint64_t reserve;
    bool has_others; /* two more voters, which are never heard of: it cannot be
                        elected */

    struct raft_node *raft; /* owned, as all that follows */
    struct read_check *reads;
    struct thread_pool *appliers, *checkpointers, *installers;
    struct shard_host host;
    struct shard *shard; /* NULL: not started */

    bool holds;    /* atomic: each transaction waits for `go` before its
                      requests are done */
    sem_t entered; /* posted by each that waits */
    sem_t go;
    uint64_t term; /* atomic: it leads in; 0: it does not */
};

/* Make the directory. */
void shard_world_init(struct shard_world *world);

/* Stop, if it runs, and remove everything. */
void shard_world_close(struct shard_world *world);

/* Start the node and the shard, and wait until it leads, if it can. */
void shard_world_start(struct shard_world *world);

/* Stop both and free them. */
void shard_world_stop(struct shard_world *world);

/* Wait, within bounds, until it leads, again or still. */
void shard_world_wait_leads(struct shard_world *world);

/* The last index and the first one that the Raft log has in memory. */
void shard_world_log(struct shard_world *world,
                     uint64_t *ret_first,
                     uint64_t *ret_last);

/* A request with one op, and what became of it. */
struct sent {
    struct op_box box;
    struct shard_request request;
    sem_t done;
    unsigned n_done; /* atomic: how often it was done */
    int rc;
    int error;
    uint64_t ino;
};

/* Set up sent->request, for a caller that submits it. */
void sent_prepare(struct sent *sent);

/* Submit sent->box. */
void sent_start(struct sent *sent, struct shard *shard);

/* Wait for the end. The request's or the op's error, negative. */
int sent_finish(struct sent *sent);
int sent_run(struct sent *sent, struct shard *shard);

/* Short ways, which must work. */
uint64_t shard_world_session(struct shard_world *world);
uint64_t shard_world_reserve(struct shard_world *world,
                             uint64_t session,
                             uint64_t sequence,
                             uint32_t count);

/* What a read says: 0 or -errno. */
int shard_world_read(struct shard_world *world);

/* Inode of a name in the root directory, 0 when there is none: after a read
 * that has been found ready. */
uint64_t shard_world_lookup(struct shard_world *world, const char *name);

/* Wait for the semaphore for at most so long; whether it was posted. */
bool sem_wait_ms(sem_t *sem, int64_t ms);

/* Pause between looks at what another thread changes; fails the test when the
 * deadline (clock_mono_ms()) has passed. */
void look_again(int64_t deadline_ms);
