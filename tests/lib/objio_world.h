/* What the tests of objio share: nodes in memory, and an object whose bytes are
 * known. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/object/objio.h"
#include "tests/lib/block_fake.h"

constexpr unsigned LAYOUT = 4711;
constexpr unsigned UNIT = 256u << 10;
constexpr uint64_t STRIPE = (uint64_t)4 * UNIT;

/* Of objects that are to run into it, and of all others. What must not take the
 * long one has to end well before it, on a busy machine too. */
constexpr int SHORT_MS = 400;
constexpr int LONG_MS = 60000;
constexpr int SOON_MS = LONG_MS / 2;

extern const struct objio_policy ec42;
extern const struct objio_policy small42; /* with units of 4 KiB */

/* Nodes, what talks to them, and one object with the bytes it should have. */
struct cluster {
    struct block_fake *fake;
    struct key_ring *keys; /* there is one key, whose number is 1 */
    struct placement *placement;
    struct objio *objio;
    struct objio_policy policy;
    const uint32_t *nodes; /* of the object, in placement order */
    struct object_writer *writer;
    struct object_info info;
    uint8_t *bytes;           /* owned: info.size */
    struct placement *newest; /* borrowed: that find_newest() sets; or NULL */
};

/* Same state, same numbers. */
extern uint64_t random_state;
uint64_t next_random(void);

/* Nodes 1 to n_nodes; they never fail to come into being. */
struct cluster *new_cluster_with(uint32_t n_nodes,
                                 const struct objio_policy *policy,
                                 int64_t timeout_ms,
                                 int64_t hedge_ms);
struct cluster *new_cluster(uint32_t n_nodes,
                            const struct objio_policy *policy);

/* Set the timeout of the calls that follow. One that has to succeed needs
 * LONG_MS: a timeout also expires while the thread is not running. */
void set_timeout(struct cluster *c, int64_t timeout_ms);

void free_cluster(struct cluster *c);

/* Begin another object of random bytes. */
void begin_object(struct cluster *c, uint64_t size);
int put_stripe(struct cluster *c, uint32_t stripe);
void put_all(struct cluster *c);
/* All of it: begun, put, synced. */
void write_object(struct cluster *c, uint64_t size);

/* Read a range; on success it must be right, and nothing beyond be touched. */
int read_range(struct cluster *c, uint64_t offset, size_t length);
void expect_readable(struct cluster *c);
/* Reads that had to rebuild something. */
uint64_t n_degraded(struct cluster *c);
