/* ReadDir for a mount's cache of names: a page, the names that have changed,
 * and the directories that a walk reaches next. */
#pragma once

#include "storaged/meta/query/meta_read.h"

/* As meta_read_dir(), and also serve `wants_version`, `since` and
 * `subtree_limit`. */
MUST_CHECK int meta_read_names(struct meta_reader *reader,
                               const Gabion__ReadDirRequest *request,
                               Gabion__ReadDirReply **ret_reply);
