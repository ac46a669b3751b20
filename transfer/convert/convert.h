/* The parts of `gabion volume convert` (docs/design/taking-snapshots.md). They
 * describe some of their errors in `msg`. */
#pragma once

#include "cli/admin/tree_path.h"
#include "cli/admin/volume.h"
#include "cli/tree_command.h"

#include "transfer/convert/sealed_tree.h"

/* A name beside the directory. */
struct convert_entry {
    char name[48];
    Gabion__Attr attr; /* `ino` 0: it does not exist */
};

struct conversion {
    struct tree_call call;
    struct client *client; /* without leases */
    struct errmsg *msg;    /* borrowed */
    const char *operand;   /* borrowed */
    bool is_implied;       /* by another command, for an empty directory */
    bool aborts;
    struct tree_path directory;
    const char *name; /* borrowed: the last one of its path */
    Gabion__Attr attr;
    struct convert_entry draft; /* the incomplete copy */
    struct convert_entry twin;  /* the complete copy, and then the original */
    struct fs_mutex **mutexes;  /* owned, as each mutex */
    size_t n_mutexes;
};

/* convert_lock.c: wait for the conversions that may conflict with that of
 * `directory`, and exclude them. The caller unlocks also after an error.
 * Errors: -EBUSY; those of fs_whole_lock() */
MUST_CHECK int convert_lock(struct conversion *work);
void convert_unlock(struct conversion *work);

/* convert_check.c: check that no mirror, confined client or other conversion
 * depends on the inodes of the tree. Errors: -EBUSY; those of tree_path_of() */
MUST_CHECK int convert_check_users(const struct conversion *work);

/* convert_check.c: check that the entry is absent, or a volume that was created
 * for a directory of this name. Users can create other entries there.
 * Errors: -EEXIST */
MUST_CHECK int convert_check_entry(const struct conversion *work,
                                   const struct convert_entry *entry);

/* convert_check.c: check that a copy with this much data and so many inodes
 * fits. Errors: -ENOSPC; those of fs_statfs() */
MUST_CHECK int convert_check_space(const struct conversion *work,
                                   uint64_t size,
                                   uint64_t n_inodes);

/* convert_check.c: convert_check_space() before anything is sealed, by the
 * totals of `gabion du`, which may lag. Errors: also those of usage_client.h */
MUST_CHECK int convert_check_usage(const struct conversion *work);

/* convert_discard.c: remove the entry's tree, if it exists, and take it out of
 * the trash. Errors: those of sealed_tree.h and trash_view.h */
MUST_CHECK int convert_discard(const struct conversion *work,
                               struct convert_entry *entry);
