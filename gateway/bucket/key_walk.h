/* A walk through a directory tree in the byte order of S3 keys.
 *
 * The key of an entry is its path below the root. The key of a directory ends
 * in a slash, so "a/" and its entries come after "a.txt". The walk reads
 * directories page by page and seeks without reading what it skips, so its cost
 * depends on the entries that it returns and not on the size of the tree.
 *
 * An entry that exists throughout the walk is returned exactly once. Entries of
 * all types and with any bytes in their names are returned, except those whose
 * keys exceed KEY_WALK_SIZE_MAX. A walk is used by one thread at a time. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

#include "client/api/fs_whole.h"

constexpr unsigned KEY_WALK_SIZE_MAX = 2048;

/* The cost of one RPC, where that of one entry read is 1. */
constexpr unsigned KEY_WALK_RPC_COST = 32;

struct key_walk;

/* The strings are borrowed until the walk is freed. */
struct key_walk_config {
    struct client *client;
    uint64_t root;
    const char *prefix; /* only keys that start with this */
    const char
        *hidden; /* the name of a directory in the root to omit, or NULL */
    uint32_t n_wanted; /* about how many entries the caller will take */
    /* The caller skips most subdirectories, but needs their `info`. */
    bool is_shallow;
    /* Subdirectories may be read concurrently, before the walk reaches them. */
    bool reads_ahead;
};

/* Valid until the next call of key_walk_next(). */
struct key_entry {
    const char *key; /* NULL at the end of the walk */
    /* A seek invalidates this, too. It may be incomplete for a directory: see
     * struct fs_list_entry. */
    const struct fs_info *info;
    /* `info` is from a listing, so a directory's size is never too high, and is
     * 0 only if it is empty. */
    bool is_listed;
};

/* Errors: -ENOMEM */
MUST_CHECK int key_walk_new(const struct key_walk_config *config,
                            struct key_walk **ret_walk);

/* NULL is allowed. */
void key_walk_free(struct key_walk *walk);

/* Skip all keys below `from`, which may be any string. The walk never moves
 * backwards. This needs no RPC. */
void key_walk_seek(struct key_walk *walk, const char *from);

/* Announce that a seek will probably follow the first entry of the directory
 * that was returned last, so that few entries are read. */
void key_walk_expect_seek(struct key_walk *walk);

/* Return the next entry. A directory that was removed counts as empty.
 * Errors: those of client/api/fs_whole.h, after which the walk can only be
 * freed */
MUST_CHECK int key_walk_next(struct key_walk *walk,
                             struct key_entry *ret_entry);

/* The work done so far: see KEY_WALK_RPC_COST. */
uint64_t key_walk_cost(const struct key_walk *walk);
