/* The directories of a host's nodes, as a command line lists them. */
#pragma once

#include <stddef.h>
#include <stdio.h>

#include "common/err.h"

/* The most nodes that one command makes on a host. */
constexpr unsigned HOST_DISKS_MAX = 256;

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

/* Check that a directory has no entry but lost+found.
 * Errors, described in `msg`: -ENOTEMPTY; those of opendir(3) */
MUST_CHECK int host_disks_check_empty(const char *path, struct errmsg *msg);

/* Like host_disks_check_empty(), but also allow what matches `pattern`. */
MUST_CHECK int host_disks_check_only(const char *path,
                                     const char *pattern,
                                     struct errmsg *msg);

/* Check that a path can be written in storaged.conf and in a systemd unit.
 * Errors: -EINVAL, described in `msg` */
MUST_CHECK int host_disks_check_plain(const char *path, struct errmsg *msg);

/* Check that neither of two canonical paths contains the other.
 * Errors: -EINVAL, described in `msg` */
MUST_CHECK int host_disks_check_apart(const char *a,
                                      const char *b,
                                      struct errmsg *msg);
