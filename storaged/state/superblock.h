/* Whose data directory this is: the file `superblock` says which node of which
 * cluster owns it, the lock on the file `lock` that no other process uses it.
 *
 * Each data directory has an *incarnation*, a random number of its own: it
 * tells a node that kept its data from one that was given an empty disk. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/feature.h"

/* The format of the data directory as a whole: the base plus the feature level
 * that a daemon must support to use it. A new directory has the base format. */
#define SUPERBLOCK_FORMAT_BASE 2u
#define SUPERBLOCK_FORMAT_MAX  (SUPERBLOCK_FORMAT_BASE + FEATURE_LEVEL_MAX)

struct superblock;

/* Take the data directory `dir` for this node. A directory that is empty (but
 * for lost+found) becomes the node's: the superblock is made durable before
 * this returns.
 *
 * Errors, told in `msg` in one line:
 *   -ENOENT, -ENOTDIR, -EACCES ...  the directory cannot be used
 *   -ENOTEMPTY  it has no superblock, but something else
 *   -EBUSY      another process uses it; its pid is in `msg`
 *   -ESTALE     it is of another cluster or another node
 *   -EINVAL     its format is above SUPERBLOCK_FORMAT_MAX or below
 *               SUPERBLOCK_FORMAT_BASE
 *   -EBADMSG    the superblock is damaged
 *   -EIO, -ENOSPC, -ENOMEM */
MUST_CHECK int superblock_open(const char *dir,
                               uint64_t cluster,
                               uint32_t node,
                               struct superblock **ret_superblock,
                               struct errmsg *msg);

/* What a rebuilt superblock shall say. */
struct superblock_identity {
    uint64_t cluster;
    uint32_t node;
    uint64_t incarnation; /* 0: a new one, which starts now */
    int64_t started_ns;
};

/* Take the data directory `dir`, whatever is in it, and replace its superblock.
 * Errors: those of superblock_open() that do not depend on the content */
MUST_CHECK int superblock_rebuild(const char *dir,
                                  const struct superblock_identity *identity,
                                  struct superblock **ret_superblock,
                                  struct errmsg *msg);

/* Whether the file is missing, unreadable, or not what this process has read or
 * written last. Any thread. */
bool superblock_has_changed(struct superblock *superblock);

/* For those who read the data directory `dir` and must not write there: keep
 * any daemon out of it while `*ret_lock` is open, which the caller closes; -1:
 * it has no lock, as a copy may not. Errors, told in `msg`: -EBUSY it is in use
 */
MUST_CHECK int superblock_keep_out(const char *dir,
                                   int *ret_lock,
                                   struct errmsg *msg);

/* The directory's incarnation, never 0. */
uint64_t superblock_incarnation(const struct superblock *superblock);

/* When the directory became the node's: clock_real_ns(). */
int64_t superblock_started_ns(const struct superblock *superblock);

/* The data directory, borrowed: a descriptor. */
int superblock_directory(const struct superblock *superblock);

/* Draw another incarnation, durably: what the others know of the old one does
 * not count for this directory any more. Errors: those of state_file_put() */
MUST_CHECK int superblock_renew(struct superblock *superblock);

/* Raise the format durably, so that a release that does not support
 * `feature_level` refuses the directory. Does nothing if the format is that
 * high already. Any thread. Errors: -EINVAL the level exceeds
 * FEATURE_LEVEL_MAX; those of state_file_put() */
MUST_CHECK int superblock_require_level(struct superblock *superblock,
                                        uint32_t feature_level);

/* The feature level that the directory requires. Any thread. */
uint32_t superblock_level(struct superblock *superblock);

/* Give up the lock. NULL is allowed. */
void superblock_close(struct superblock *superblock);
