/* The check that the process has loaded a libraft that raft_group.h supports.
 */
#pragma once

#include "common/err.h"

/* Errors, described in `msg`: -ENOTSUP, -ENOMEM */
MUST_CHECK int raft_library_check(struct errmsg *msg);
