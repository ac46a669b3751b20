/* Helpers for file descriptors. */
#pragma once

#include "common/err.h"

/* Open the directory that contains `path`. Returns the descriptor, which the
 * caller closes, or the negative errno of open(2), or -ENOMEM. */
MUST_CHECK int fd_open_parent(const char *path);
