/* Mounts of a metadata_world, and comparison of its replicas. What fails fails
 * the test. */
#pragma once

#include <stdint.h>

#include "tests/lib/meta_ops.h"
#include "tests/lib/metadata_world.h"

struct mount {
    struct metadata_world *world;
    uint64_t session;
    uint64_t sequence; /* last used */
    uint64_t next_ino;
};

/* Start all nodes of a new world. */
void start_world(struct metadata_world *world,
                 unsigned n_nodes,
                 unsigned n_shards);

/* A session at shard 0 with inodes of its own. */
struct mount mount_open(struct metadata_world *world);

/* In the root directory. The error of the op, negative. */
int mount_create(struct mount *mount, const char *name);
int mount_rename(struct mount *mount, const char *name, const char *new_name);

/* Index that a node has applied; 0 when it does not answer. */
uint64_t applied(struct metadata_world *world, uint32_t node, uint32_t shard);

/* Run SQL on a node's database; the first column of the first row, 0 when there
 * is none. */
int64_t query(struct metadata_world *world,
              uint32_t node,
              uint32_t shard,
              const char *sql);

/* Wait until the replicas stand at the same entry, stop all nodes, compare the
 * databases, check one for contradictions. */
void check_replicas_are_equal(struct metadata_world *world, uint32_t shard);

void pause_ms(long ms);
