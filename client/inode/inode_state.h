/* The states of a struct inode. Each enum is one machine, and inode_state.c has
 * the transitions. Private to the inode*.c modules. */
#pragma once

#include "common/state_machine.h"

struct inode;

enum inode_attr_state {
    ATTR_UNKNOWN,
    ATTR_CURRENT, /* includes all changes by this mount; fresh under a lease */
    ATTR_OUTDATED /* only the last known values */
};

/* Ownership also ends, without a transition, with the table's `own_epoch`. */
enum inode_own_state {
    OWN_NONE,
    OWN_BY_DIRECTORY, /* a leased directory, or created in one */
    OWN_BY_FILE_LEASE,
    OWN_DRAINING /* disowned while changes of its data are in progress */
};

/* See inode_orphan.c. */
enum inode_link_state {
    LINK_NAMED,         /* as far as this mount knows */
    LINK_UNLINKED_HERE, /* this mount has removed its last name */
    LINK_DISCARDABLE,   /* also, see inode_discard_on_forget() */
    LINK_DRAFT,         /* see inode_begin_draft() */
    LINK_RELEASED       /* see inode_orphaned() */
};

enum inode_file_state {
    INODE_FILE_NONE,
    INODE_FILE_USED,
    INODE_FILE_IDLE /* in the table's list `idle` */
};

/* See inode_lookups.c. */
enum inode_kernel_state {
    KERNEL_FORGOTTEN,
    KERNEL_RECENT, /* in the table's list `recent` */
    KERNEL_AGED    /* has left that list, but the kernel has kept it */
};

extern const struct state_machine inode_attr_machine;
extern const struct state_machine inode_own_machine;
extern const struct state_machine inode_link_machine;
extern const struct state_machine inode_file_machine;
extern const struct state_machine inode_kernel_machine;

/* Assert that the states agree with the inode's other members. */
void inode_check_locked(const struct inode *inode);
