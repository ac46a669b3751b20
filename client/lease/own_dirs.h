/* The directories that this mount has leased, with all their names.
 *
 * While it has the lease nobody else reads or changes a directory's names: what
 * is not listed here does not exist, and a change of names is done when it is
 * noted here and deferred (session_defer()). Both must happen together, and not
 * while the lease is being given back: that is what own_dirs_lock() is for.
 *
 * Nothing but memory: no function waits for the network. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

/* Names of all directories together. */
#define OWN_NAMES_MAX 262144u

struct own_dirs;

/* What a name stands for. */
struct own_name {
    uint64_t ino;
    uint32_t type; /* S_IFMT bits */
};

/* Errors: -ENOMEM */
MUST_CHECK int own_dirs_new(struct own_dirs **ret_dirs);
void own_dirs_free(struct own_dirs *dirs); /* NULL is allowed */

/* All other functions are called between these two, which must be near to each
 * other. */
void own_dirs_lock(struct own_dirs *dirs);
void own_dirs_unlock(struct own_dirs *dirs);

/* A directory is leased now, and has no names yet. Errors: -EEXIST it was
 * already; -ENOMEM */
MUST_CHECK int own_dirs_add(struct own_dirs *dirs, uint64_t ino);

/* Forget the directory and its names. `gone`, unless NULL, is told of each
 * inode that had a name in it. Returns whether it was there. */
bool own_dirs_remove(struct own_dirs *dirs,
                     uint64_t ino,
                     void (*gone)(void *context, uint64_t ino),
                     void *context);

/* The directory that has been here for longer than the others; 0: none. */
uint64_t own_dirs_oldest(const struct own_dirs *dirs);

/* The directory that comes after `ino`, which is here, or the oldest for 0, and
 * that own_dirs_find() has not been asked about since `before_ms`
 * (clock_mono_ms()); 0: there is none. */
uint64_t own_dirs_next_idle(const struct own_dirs *dirs,
                            uint64_t ino,
                            int64_t before_ms);

bool own_dirs_has(const struct own_dirs *dirs, uint64_t ino);

/* Names in the directory, which is here; and in all of them. */
size_t own_dirs_count(const struct own_dirs *dirs, uint64_t ino);
size_t own_dirs_total(const struct own_dirs *dirs);

/* What the name stands for. Errors: -ENOENT there is no such name; -EREMOTE the
 * directory is not here: ask its shard */
MUST_CHECK int own_dirs_find(const struct own_dirs *dirs,
                             uint64_t parent,
                             const char *name,
                             struct own_name *ret_name);

/* Let the name stand for something, whatever it did before. The directory is
 * here. Errors: -ENOMEM */
MUST_CHECK int own_dirs_put(struct own_dirs *dirs,
                            uint64_t parent,
                            const char *name,
                            const struct own_name *what);

/* The name is gone, if it was there. */
void own_dirs_take(struct own_dirs *dirs, uint64_t parent, const char *name);
