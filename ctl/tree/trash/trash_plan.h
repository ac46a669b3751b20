/* Turns the entries that return into ops, checks them against the live tree
 * before anything changes, and then runs them. */
#pragma once

#include "common/terminal/progress.h"
#include "ctl/tree/trash/trash_moment.h"

#include "client/bulk/path_cache.h"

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

/* The most ops for one candidate. */
constexpr unsigned TRASH_PLAN_OPS_MAX = 2;

/* The caller zeroes it, and sets the members up to `ops`. */
struct trash_plan {
    struct path_cache *live; /* borrowed; gets the planned names */
    const char *top;         /* borrowed: the path that was named */
    const char *to;          /* borrowed: where the top goes */
    int64_t last_ns;         /* the end of the removal */
    bool is_elsewhere;       /* --to */
    bool merges;             /* --merge */
    bool is_dry;             /* --dry-run */
    struct trash_op *ops;    /* borrowed */
    size_t n_ops;
    uint64_t n_taken;   /* files whose names exist */
    uint64_t n_blocked; /* entries that have nowhere to go */
    struct errmsg why;  /* for the first of those */
    bool has_failed;    /* an op has another error than EEXIST */
};

/* Plan the return of a candidate as `path`, which is borrowed. The candidates
 * come in their order. With --to, this creates the directories of `path` that
 * have no entry, because their originals still exist.
 *
 * Errors, described in the client's `msg`: -EEXIST its directory has newer
 * files, or would expose it; those of path_cache.h */
MUST_CHECK int trash_plan_add(struct trash_plan *plan,
                              const struct trash_candidate *candidate,
                              const char *path);

/* Sort the ops by stage, and run one stage after the other. A stage in which an
 * op fails with another error than EEXIST is the last.
 * Errors: those of light_client.h */
MUST_CHECK int trash_plan_run(struct trash_plan *plan,
                              struct progress *progress);
