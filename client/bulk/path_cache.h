/* A cache of the live tree by path, which follows no symbolic link. All
 * functions may fail with the errors of light_client.h. */
#pragma once

#include "common/hash_table.h"
#include "common/memory/arena.h"

#include "client/bulk/light_client.h"

struct path_node {
    struct hash_link link;
    const char *name CACHED;
    struct path_node *parent CACHED, *children CACHED, *sibling CACHED;
    /* `ino` 0: absent; `nlink` 0: only `ino` and type. */
    Gabion__Attr attr CACHED;
    bool is_listed CACHED;  /* `children` has all that exist */
    bool is_checked CACHED; /* for the cache's user */
};

/* Zero it, and set the first two members, which are borrowed. */
struct path_cache {
    struct light_client *client;
    struct arena *arena; /* has the nodes */
    struct path_node root;
    struct hash_table nodes; /* owned */
};

void path_cache_close(struct path_cache *cache);

/* For a confined client, before the first use: `path` leads to `ino`. The
 * directories above that, which it cannot read, seem to have nothing else. */
void path_cache_confine(struct path_cache *cache,
                        const char *path,
                        uint64_t ino);

/* Get the node of an absolute path, also if that does not exist. `lists` reads
 * its whole directory at once. */
MUST_CHECK int path_cache_find(struct path_cache *cache,
                               const char *path,
                               bool lists,
                               struct path_node **ret_node);

/* Complete the attributes of a node that exists. */
MUST_CHECK int path_cache_stat(const struct path_cache *cache,
                               struct path_node *node);
