/* The directories that this mount has leased.
 *
 * While the mount holds the lease, no other mount reads or changes a
 * directory's names. A namespace change is complete once it is cached
 * (name_cache_put()) and deferred (session_defer()). leased_dirs_lock() makes
 * these two steps atomic and excludes a concurrent release of the lease.
 *
 * In-memory only: no function waits for the network. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"

#include "client/name/name_cache.h"

/* Limit on leased_dirs_total(). */
#define LEASED_NAMES_MAX 262144u

struct leased_dirs;

/* Errors: -ENOMEM */
MUST_CHECK int leased_dirs_new(struct name_cache *names,
                               struct leased_dirs **ret_dirs);
void leased_dirs_free(struct leased_dirs *dirs); /* NULL is allowed */

/* All functions below require this lock, which must be held only briefly. */
void leased_dirs_lock(struct leased_dirs *dirs);
void leased_dirs_unlock(struct leased_dirs *dirs);

/* Add a newly leased directory, with name_cache_lease().
 * Errors: -EEXIST it is already in the table; -ENOMEM */
MUST_CHECK int leased_dirs_add(struct leased_dirs *dirs,
                               uint64_t ino,
                               uint64_t n_names,
                               inode_stamp granted);

/* Remove the directory. `gone`, unless NULL, is called for each inode that got
 * a name in it under the lease. Returns whether it was in the table. */
bool leased_dirs_remove(struct leased_dirs *dirs,
                        uint64_t ino,
                        void (*gone)(void *context, uint64_t ino),
                        void *context);

/* Remove all directories, whose deferred changes may be lost. */
void leased_dirs_clear(struct leased_dirs *dirs);

size_t leased_dirs_n_dirs(const struct leased_dirs *dirs);

bool leased_dirs_has(const struct leased_dirs *dirs, uint64_t ino);

/* The number of directories and of their pinned names. */
size_t leased_dirs_total(const struct leased_dirs *dirs);

/* Look up a name. Errors: -ENOENT no such name; -EREMOTE the directory is not
 * in the table, or the name is not cached */
MUST_CHECK int leased_dirs_find(const struct leased_dirs *dirs,
                                uint64_t parent,
                                const char *name,
                                struct name_target *ret_target);
