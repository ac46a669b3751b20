/* Keeps a cluster's directories out of a container's own filesystem, which is
 * discarded whenever the container is replaced. */
#pragma once

#include <stdio.h>

#include "common/err.h"

/* Does nothing unless GABION_CONTAINER is set, as in the image. If none of the
 * directories is on a volume, the cluster is a trial, and `file` gets a
 * warning. The directories need not exist. Errors, described in `msg`: -EXDEV
 * only some of them are on volumes */
MUST_CHECK int host_container_check(const char *const *dirs,
                                    size_t n,
                                    FILE *file,
                                    struct errmsg *msg);
