/* Chooses the reply to a lookup of an inode that another mount has renamed.
 *
 * The kernel has two problems with such an inode:
 *
 * - For rename(2) it looks up the old name and then the new one. If both lead
 *   to one inode, vfs_rename() takes them for hard links and returns 0 without
 *   a request. They also do if another mount moves the inode between the
 *   lookups.
 * - It has one entry for a directory, which a lookup in another parent moves.
 *   That fails with ESTALE during any rename between directories, and while the
 *   old parent is locked (__d_unalias()).
 *
 * An *alias*, which the kernel takes for a different inode, avoids both. It is
 * good for one call, but not as a working directory, a mount point or the
 * object of inotify, so it is given only where it is needed: see
 * docs/design/client.md. No lookup is refused, because mkdir(2) and its like do
 * not repeat theirs.
 *
 * Thread-safe. */
#pragma once

#include "client/api/system_call.h"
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
    bool is_in_alias; /* the kernel has the parent as an alias */
    const char *name;
    int64_t began_ms;         /* clock_mono_ms() */
    inode_stamp stamp;        /* taken before the name was resolved */
    struct inode *inode;      /* NULL: the lookup has failed */
    const Gabion__Attr *attr; /* of the inode */
    system_call_probe *probe; /* called only for a renamed inode */
    rename_guard_has_name *has_name;
    void *context; /* for has_name */
};

enum rename_guard_verdict {
    RENAME_GUARD_PASS,
    /* The kernel is to try to move its entry of the directory. It must cache
     * neither the reply nor the parent's attributes, so that the thread's next
     * request shows whether it goes on or repeats the call. */
    RENAME_GUARD_MOVE,
    RENAME_GUARD_ALIAS,
};

/* Record a lookup and decide on its reply. Unless that is an alias, the caller
 * then calls inode_name_set(). */
enum rename_guard_verdict rename_guard_check(
    struct rename_guard *guard,
    const struct rename_guard_lookup *lookup);

/* Record that the thread has requested the inode's attributes. */
void rename_guard_note_getattr(struct rename_guard *guard,
                               uint32_t thread,
                               uint64_t ino);

/* Whether the thread's latest lookup has found the inode, and may belong to its
 * present call. */
bool rename_guard_has_just_found(struct rename_guard *guard,
                                 uint32_t thread,
                                 uint64_t ino);

/* Record that this mount is removing or renaming the name. The kernel locks the
 * directory for that, so no earlier lookup of it belongs to a pending rename.
 */
void rename_guard_note_removal(struct rename_guard *guard,
                               uint64_t parent,
                               const char *name);

/* The inode whose entry the kernel moves when the thread renames the name,
 * which now refers to `ino`. That is another one if the name has been replaced
 * since its lookup, and 0 for the alias of a directory. If that is uncertain,
 * the next lookup of each candidate counts as a move. */
uint64_t rename_guard_find_moved(struct rename_guard *guard,
                                 uint32_t thread,
                                 uint64_t parent,
                                 const char *name,
                                 uint64_t ino);
