/* Finds with few RPCs which of many snapshots may contain a directory. */
#pragma once

#include "client/api/snapshot_find.h"

/* Set `*ret_view` to the part of `list` that is worth examining one by one, and
 * has `name` unless that is NULL. It borrows the snapshots. The caller frees
 * `ret_view->snapshot`, also after an error. Errors: -ENOMEM; those of
 * meta_client.h */
MUST_CHECK int snapshot_narrow(struct meta_client *meta,
                               const Gabion__ListSnapshotsReply *list,
                               uint64_t directory,
                               const char *name,
                               Gabion__ListSnapshotsReply *ret_view);
