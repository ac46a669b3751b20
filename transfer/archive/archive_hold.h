/* The holds with which a job keeps the snapshots that it needs. */
#pragma once

#include "cluster/snapshot/snapshot_client.h"

/* Whether the snapshot has a hold with exactly this name. */
bool archive_hold_is_set(const Gabion__Snapshot *snapshot, const char *name);

/* Set a hold on these two snapshots, which may be NULL, and release it on all
 * others. Errors, described in `msg`: those of snapshot_client.h */
MUST_CHECK int archive_hold_only(const struct snapshot_client *cluster,
                                 const char *name,
                                 const Gabion__Snapshot *a,
                                 const Gabion__Snapshot *b,
                                 struct errmsg *msg);
