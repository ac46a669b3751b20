/* The directories of a host's nodes, as a command line lists them. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#include "common/err.h"

/* The most nodes that one command makes on a host. */
#define HOST_DISKS_MAX 256u

/* Zero it; release with host_disks_clear(). */
struct host_disks {
    char **data; /* owned, with its strings: one data directory for each node */
    size_t n;
    char *metadata; /* owned: shared by these nodes; NULL: none */
};

void host_disks_clear(struct host_disks *disks);

/* Add the data directories of "DIR[,DIR...]".
 * Errors: -EINVAL, described in `msg`; -ENOMEM */
MUST_CHECK int host_disks_add(struct host_disks *disks,
                              const char *list,
                              struct errmsg *msg);

/* Replace all paths by canonical ones, and check that they are directories of
 * which none contains another. Prints a note to `notes` for data directories
 * that share a filesystem with each other or with the system.
 *
 * Errors, described in `msg`: -EINVAL; those of realpath(3) */
MUST_CHECK int host_disks_resolve(struct host_disks *disks,
                                  FILE *notes,
                                  struct errmsg *msg);

/* Whether the canonical `path` is `top` or below it. */
bool host_disks_is_within(const char *path, const char *top);

/* Check that a directory has no entry but lost+found.
 * Errors, described in `msg`: -ENOTEMPTY; those of opendir(3) */
MUST_CHECK int host_disks_check_empty(const char *path, struct errmsg *msg);
