/* The keys with which a mount reads and writes encrypted files. The keys of
 * each realm are fetched from the nodes on first use
 * (cluster/calls/key_client.h). Thread-safe. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/crypto/key_ring.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

struct mount_keys;

struct mount_keys_config {
    struct rpc_client *rpc;  /* borrowed */
    struct cluster_map *map; /* a reference is taken */

    /* How long to wait for nodes that do not reply; 0: only briefly, because
     * the callers retry. */
    int64_t patience_ms;

    /* As in struct key_source; not NULL. */
    void (*find_newest)(void *context);
    void *context; /* borrowed, for find_newest */
};

/* Errors: -ENOMEM */
MUST_CHECK int mount_keys_new(const struct mount_keys_config *config,
                              struct mount_keys **ret_keys);
void mount_keys_free(struct mount_keys *keys); /* NULL is allowed */

/* Switch to a newer cluster map. */
void mount_keys_set_map(struct mount_keys *keys, struct cluster_map *map);

/* The mount's key ring. Borrowed. */
struct key_ring *mount_keys_ring(struct mount_keys *keys);
