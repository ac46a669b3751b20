/* Submits many ops on the inodes of the trash, in batches. */
#pragma once

#include "ctl/tree/trash/trash_view.h"

enum trash_op_kind {
    TRASH_OP_LINK,
    TRASH_OP_MODE,
    TRASH_OP_POLICY,
};

struct trash_op {
    enum trash_op_kind kind;
    uint32_t value; /* the mode or the policy */
    uint64_t ino;   /* to change, or the directory to link into */
    const Gabion__TrashEntry *entry; /* borrowed: to link */
    const char *path;                /* borrowed: the inode's, afterwards */
    size_t stage;
    int error; /* the result; ECANCELED: it was not tried */
};

/* Sort the ops by stage, and run one stage after the other. A stage in which an
 * op fails with another error than EEXIST is the last.
 * Errors: those of shard_session_submit_all() */
MUST_CHECK int trash_ops_run(struct trash_view *view,
                             struct trash_op *ops,
                             size_t n);
