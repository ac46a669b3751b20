/* Visits the entries of a directory, page by page. */
#pragma once

#include <limits.h>

#include "client/api/fs_whole.h"

/* The result with which a visitor ends the walk without an error. */
constexpr int ENTRY_WALK_STOP = INT_MAX;

typedef int entry_walk_cb(void *context, const struct fs_list_entry *entry);

/* `query` has no `from`. Its limit is that of the first page; 0: the largest.
 * Errors: those of fs_whole_list(); any other nonzero result of `visit` */
MUST_CHECK int entry_walk(struct client *client,
                          struct fs_list_query query,
                          entry_walk_cb *visit,
                          void *context);
