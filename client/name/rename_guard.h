/* Keeps the kernel from completing a rename(2) that another mount has won.
 *
 * The kernel looks up the old name and then the new one. If both lead to one
 * inode, vfs_rename() takes them for hard links and returns 0 without a
 * request. They also do if another mount moves the inode between the lookups.
 * The second lookup must then fail with ESTALE, for which the kernel repeats
 * the whole call once, without its cache of names.
 *
 * A lookup does not show which call it is for. It is therefore *refused* if it
 * finds an inode that has lost another name, which
 *
 *   1. the same thread has looked up just before, or
 *   2. the kernel may just have taken from its cache.
 *
 * A refusal does not harm other calls, which are repeated too. Thread-safe. */
#pragma once

#include "client/inode/inode.h"

struct rename_guard;

/* Whether the name currently refers to the inode. May block. */
typedef bool rename_guard_has_name(void *context,
                                   uint64_t parent,
                                   const char *name,
                                   uint64_t ino);

/* `inodes` is borrowed. Errors: -ENOMEM */
MUST_CHECK int rename_guard_new(struct inode_table *inodes,
                                struct rename_guard **ret_guard);
void rename_guard_free(struct rename_guard *guard); /* NULL is allowed */

/* A lookup by the kernel, and its result. All pointers are borrowed. */
struct rename_guard_lookup {
    uint32_t thread; /* that makes the call; 0: unknown */
    uint64_t parent;
    const char *name;
    int64_t began_ms;         /* clock_mono_ms() */
    inode_stamp stamp;        /* taken before the name was resolved */
    struct inode *inode;      /* NULL: the lookup has failed */
    const Gabion__Attr *attr; /* of the inode */
    rename_guard_has_name *has_name;
    void *context; /* for has_name */
};

enum rename_guard_verdict {
    RENAME_GUARD_PASS,
    RENAME_GUARD_REFUSE,
    /* The inode has moved again during the repeated call, which the kernel will
     * not repeat again. The kernel must take it for a different inode. */
    RENAME_GUARD_ALIAS,
};

/* Record a lookup and decide on its reply. Call before inode_name_set(). */
enum rename_guard_verdict rename_guard_check(
    struct rename_guard *guard,
    const struct rename_guard_lookup *lookup);

/* Record that the thread has requested attributes. */
void rename_guard_note_getattr(struct rename_guard *guard, uint32_t thread);

/* Record that this mount is removing or renaming the name. The kernel locks the
 * directory for that, so no earlier lookup of it belongs to a pending rename.
 */
void rename_guard_note_removal(struct rename_guard *guard,
                               uint64_t parent,
                               const char *name);
