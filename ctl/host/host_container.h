/* What differs in the container image. A container's own filesystem is
 * discarded whenever the container is replaced, so it must not have a cluster's
 * directories. */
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

/* The default host on which to serve S3. That is loopback, except in the image,
 * where a published port must reach the server. With the machine's own network
 * nothing needs publishing, so the exception then holds only for HTTPS. */
const char *host_container_listen(bool has_tls);
