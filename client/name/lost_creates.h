/* The calls of open(2) with O_CREAT that have lost a race with another mount.
 *
 * The kernel must check the permissions of the other mount's file, so it is
 * made to repeat the call. It does that only once, and the name may be gone
 * again by then. The repeated lookup therefore gets the inode that was in the
 * way, which had the name during the call. Thread-safe. */
#pragma once

#include "client/inode/inode.h"

struct lost_creates;

/* `inodes` is borrowed. Errors: -ENOMEM */
MUST_CHECK int lost_creates_new(struct inode_table *inodes,
                                struct lost_creates **ret_creates);
void lost_creates_free(struct lost_creates *creates); /* NULL is allowed */

/* Record the inode that the thread has found under the name, and keep it from
 * being freed. `thread` must not be 0. Errors: -ENOMEM */
MUST_CHECK int lost_creates_add(struct lost_creates *creates,
                                uint32_t thread,
                                uint64_t parent,
                                const char *name,
                                struct inode *inode);

/* The inode that the thread's lookup is to find, or 0. */
uint64_t lost_creates_find(struct lost_creates *creates,
                           uint32_t thread,
                           uint64_t parent,
                           const char *name);

/* The thread uses the inode, so its lookups are over. 0: its call has failed.
 */
void lost_creates_end(struct lost_creates *creates,
                      uint32_t thread,
                      uint64_t ino);

/* The repeated calls may be waiting, so the records must not expire yet. */
void lost_creates_extend(struct lost_creates *creates);

/* The records of the previous process are gone. Until they would have expired,
 * any call may be a repeated one. */
void lost_creates_note_gap(struct lost_creates *creates);
bool lost_creates_has_gap(struct lost_creates *creates);

/* Drop all records, and their references to the inodes. */
void lost_creates_end_all(struct lost_creates *creates);
