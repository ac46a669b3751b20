/* Random trees, and what a walk finds in them. */
#pragma once

#include "tests/sim/cluster/features/episode.h"

struct manifest_item {
    const char *path; /* below the top: "" or "/a/b" */
    struct stat stat;
    const char *text; /* all that a copy must keep */
};

/* A directory comes before its entries. It lasts until the run ends. */
struct manifest {
    const char *top;
    struct manifest_item *items;
    size_t n;
};

const struct manifest *manifest_read(struct episode *episode,
                                     struct program *program,
                                     const char *top);

/* NULL if there is none. */
const struct manifest_item *manifest_find(const struct manifest *manifest,
                                          const char *path);

/* The tree at `top` must be a copy. Returns its own manifest. */
const struct manifest *manifest_expect(struct episode *episode,
                                       const struct manifest *original,
                                       const char *top);

enum manifest_changes {
    CHANGES_ANY,
    CHANGES_NO_HOLES,
    CHANGES_NO_REMOVALS,
};

/* Make random changes below an existing directory, sync them, and return the
 * result. */
const struct manifest *manifest_change(struct episode *episode,
                                       const char *top,
                                       enum manifest_changes changes);

/* rm -r. A path that is missing is no error. */
int remove_tree(struct program *program, const char *path);
