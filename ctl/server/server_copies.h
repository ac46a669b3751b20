/* The cluster's files, of which each disk of `gabion server` has a copy:
 * cluster.conf, data.key, authority.pem and admin.pem. */
#pragma once

#include "ctl/server/server_disks.h"

/* Replace each file that is missing or damaged in the directory `config` by the
 * newest intact copy. A damaged file is kept as NAME.damaged, with a warning.
 * It stays in place if no disk has an intact copy.
 *
 * Errors, described in `msg`: -ENOENT a missing file has no intact copy; those
 * of the filesystem */
MUST_CHECK int server_copies_restore(struct server_disks *disks,
                                     const char *config,
                                     struct errmsg *msg);

/* The directory of the cluster's files, on a disk that works now if any does.
 */
const char *server_copies_dir(struct server_disks *disks);
