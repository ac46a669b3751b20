/* Two simulated mounts for tests of write-back: one that defers its changes and
 * suffers faults, and one without leases that shows what the shards have. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "tests/lib/file_nodes.h"
#include "tests/lib/mount_sim_request.h"

extern struct mount_sim *writer;
extern struct mount_sim *other;

/* Start the simulation. The writer has leased "/d", which is its working
 * directory, and "/d/far", which is in another shard if there are several.
 * Files of more than FILE_INLINE_MAX bytes need a single shard. */
void pair_begin(uint64_t seed, uint32_t n_shards);
void pair_end(void);

struct client *pair_client(struct mount_sim *mount);

/* Write and close a file whose bytes follow from `tag`: a new one; an existing
 * one, which is truncated first. */
int pair_put(struct mount_sim *mount, const char *path, char tag, size_t size);
int pair_overwrite(struct mount_sim *mount,
                   const char *path,
                   char tag,
                   size_t size);

/* Whether the other mount reads exactly such a file. `path` is relative to
 * "/d". */
bool pair_has(const char *path, char tag, size_t size);

/* As pair_has(), for a file PATH.conflict-NUMBER. */
bool pair_has_conflict(const char *path, char tag, size_t size);

/* Make all changes of the writer durable. Errors: those of fs_syncfs() */
int pair_sync(void);

/* Let the time pass, during which the shards do their background work. */
void pair_wait_s(unsigned seconds);

/* Cut the writer off from the shards, or end that. */
void pair_set_paused(bool is_paused);

/* Set the first `n` storage nodes to this mode. */
void pair_set_nodes(uint32_t n, enum file_fake_mode mode);

/* Refuse all objects that the writer has begun, as after orphan_after. */
void pair_refuse_objects(void);
