/* Ownership of a data directory. The file `superblock` records which node of
 * which cluster owns it. A lock on the file `lock` keeps other processes out.
 *
 * Each data directory has an *incarnation*, a random number that distinguishes
 * a node that kept its data from one that was given an empty disk. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/feature.h"

/* The format of the data directory as a whole: the base plus the feature level
 * that a daemon must support to use it. A new directory has the base format. */
constexpr unsigned SUPERBLOCK_FORMAT_BASE = 2;
constexpr unsigned SUPERBLOCK_FORMAT_MAX =
    SUPERBLOCK_FORMAT_BASE + FEATURE_LEVEL_MAX;

struct superblock;

/* Lock the data directory `dir` for this node. An empty directory (ignoring
 * lost+found) is initialized for the node; its superblock is durable before the
 * function returns.
 *
 * Errors, described in one line in `msg`:
 *   -ENOENT, -ENOTDIR ...  the directory cannot be used
 *   -EACCES     this process lacks permission for it or for a file in it
 *   -ENOTEMPTY  it has no superblock but is not empty
 *   -EBUSY      another process uses it; its pid is in `msg`
 *   -ESTALE     it belongs to another cluster or another node
 *   -EINVAL     its format is above SUPERBLOCK_FORMAT_MAX or below
 *               SUPERBLOCK_FORMAT_BASE
 *   -EBADMSG    the superblock is damaged
 *   -EIO, -ENOSPC, -ENOMEM */
MUST_CHECK int superblock_open(const char *dir,
                               uint64_t cluster,
                               uint32_t node,
                               struct superblock **ret_superblock,
                               struct errmsg *msg);

/* The content of a rebuilt superblock. */
struct superblock_identity {
    uint64_t cluster;
    uint32_t node;
    uint64_t incarnation; /* 0: a new one, which starts now */
    int64_t started_ns;
};

/* Lock the data directory `dir`, regardless of its content, and replace its
 * superblock.
 * Errors: those of superblock_open() that do not depend on the content */
MUST_CHECK int superblock_rebuild(const char *dir,
                                  const struct superblock_identity *identity,
                                  struct superblock **ret_superblock,
                                  struct errmsg *msg);

/* Whether the file is missing, unreadable, or not what this process has read or
 * written last. Any thread. */
bool superblock_has_changed(struct superblock *superblock);

/* Lock the data directory `dir` without writing to it, for read-only tools. No
 * daemon can use the directory until the caller closes `*ret_lock`. `*ret_lock`
 * is -1 if there is no lock file, as may be the case in a copy.
 * Errors, described in `msg`: -EBUSY the directory is in use */
MUST_CHECK int superblock_lock_shared(const char *dir,
                                      int *ret_lock,
                                      struct errmsg *msg);

/* The directory's incarnation, never 0. */
uint64_t superblock_incarnation(const struct superblock *superblock);

/* When the directory was initialized for the node, by clock_real_ns(). */
int64_t superblock_started_ns(const struct superblock *superblock);

/* The data directory, borrowed: a descriptor. */
int superblock_directory(const struct superblock *superblock);

/* Durably assign a new random incarnation, so that what other nodes know about
 * the old one no longer applies to this directory.
 * Errors: those of fd_replace_file() */
MUST_CHECK int superblock_renew(struct superblock *superblock);

/* Raise the format durably, so that a release that does not support
 * `feature_level` refuses the directory. Does nothing if the format is that
 * high already. Any thread. Errors: -EINVAL the level exceeds
 * FEATURE_LEVEL_MAX; those of fd_replace_file() */
MUST_CHECK int superblock_require_level(struct superblock *superblock,
                                        uint32_t feature_level);

/* The feature level that the directory requires. Any thread. */
uint32_t superblock_level(struct superblock *superblock);

/* Release the lock. NULL is allowed. */
void superblock_close(struct superblock *superblock);
