/* Which directories earlier rollbacks have created in place of which others.
 * Paths cannot tell that, because directories are renamed. Each snapshot
 * records the successions of the rollbacks to it. */
#pragma once

#include "cluster/snapshot/snapshot_client.h"
#include "cluster/snapshot/snapshot_rules.h"

#include "transfer/diff/diff.h"

/* The caller zeroes it and sets `list`. */
struct lineage {
    const Gabion__ListSnapshotsReply *list; /* borrowed */
    Gabion__Succession added[SNAPSHOT_SUCCESSIONS_MAX];
    size_t n_added;
};

/* The new directory of the diff that is `directory` or of its line, or NULL. */
const struct diff_inode *lineage_find(const struct lineage *lineage,
                                      const struct diff *diff,
                                      uint64_t directory);

/* Whether an earlier rollback has passed on the directory's rules. */
bool lineage_has_successor(const struct lineage *lineage, uint64_t directory);

void lineage_add(struct lineage *lineage, uint64_t removed, uint64_t successor);

/* Record what was added in the snapshot with this number. Its oldest
 * successions make room. Errors: those of snapshot_client_change() */
MUST_CHECK int lineage_save(struct lineage *lineage,
                            const struct snapshot_client *client,
                            uint64_t number,
                            struct errmsg *msg);
