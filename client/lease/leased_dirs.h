/* The directories that this mount has leased, with all their entries.
 *
 * While the mount holds the lease, no other mount reads or changes a
 * directory's names. A name that is not listed here does not exist. A namespace
 * change is complete once it is recorded here and deferred (session_defer()).
 * leased_dirs_lock() makes these two steps atomic and excludes a concurrent
 * release of the lease.
 *
 * In-memory only: no function waits for the network. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

/* Limit on the total number of names in all directories. */
#define LEASED_NAMES_MAX 262144u

struct leased_dirs;

/* The inode that a name refers to. */
struct leased_name {
    uint64_t ino;
    uint32_t type; /* S_IFMT bits */
};

/* Errors: -ENOMEM */
MUST_CHECK int leased_dirs_new(struct leased_dirs **ret_dirs);
void leased_dirs_free(struct leased_dirs *dirs); /* NULL is allowed */

/* All functions below require this lock, which must be held only briefly. */
void leased_dirs_lock(struct leased_dirs *dirs);
void leased_dirs_unlock(struct leased_dirs *dirs);

/* Add a newly leased directory, with no names. Errors: -EEXIST it is already in
 * the table; -ENOMEM */
MUST_CHECK int leased_dirs_add(struct leased_dirs *dirs, uint64_t ino);

/* Remove the directory and its names. `gone`, unless NULL, is called for each
 * inode that had a name in it. Returns whether the directory was in the
 * table. */
bool leased_dirs_remove(struct leased_dirs *dirs,
                        uint64_t ino,
                        void (*gone)(void *context, uint64_t ino),
                        void *context);

/* Remove all directories. */
void leased_dirs_clear(struct leased_dirs *dirs);

size_t leased_dirs_n_dirs(const struct leased_dirs *dirs);

/* The directory that was added first; 0 if the table is empty. */
uint64_t leased_dirs_oldest(const struct leased_dirs *dirs);

/* The next directory after `ino`, in order of addition, that leased_dirs_find()
 * has not searched since `before_ms` (clock_mono_ms()); 0 if there is none.
 * `ino` must be in the table, or 0 to start at the oldest. */
uint64_t leased_dirs_next_idle(const struct leased_dirs *dirs,
                               uint64_t ino,
                               int64_t before_ms);

bool leased_dirs_has(const struct leased_dirs *dirs, uint64_t ino);

/* The number of names in one directory, which must be in the table (count), and
 * in all directories (total). */
size_t leased_dirs_count(const struct leased_dirs *dirs, uint64_t ino);
size_t leased_dirs_total(const struct leased_dirs *dirs);

/* Look up a name. Errors: -ENOENT no such name; -EREMOTE the directory is not
 * in the table, so the caller must query its shard */
MUST_CHECK int leased_dirs_find(const struct leased_dirs *dirs,
                                uint64_t parent,
                                const char *name,
                                struct leased_name *ret_name);

/* Add or replace a name. The directory must be in the table. Errors: -ENOMEM */
MUST_CHECK int leased_dirs_put(struct leased_dirs *dirs,
                               uint64_t parent,
                               const char *name,
                               const struct leased_name *what);

/* Remove the name if it exists. */
void leased_dirs_unlink(struct leased_dirs *dirs,
                        uint64_t parent,
                        const char *name);
