/* The first start of `gabion server`. */
#pragma once

#include "ctl/server/server_disks.h"

/* Whether the cluster is yet to be created, or its creation to be resumed. All
 * disks are ABSENT. */
bool server_create_is_due(struct server_disks *disks);

/* Create the cluster on all disks, and leave them OPEN.
 * Errors, described in `msg`: those of server_disks_open() */
MUST_CHECK int server_create_run(struct server_disks *disks,
                                 struct errmsg *msg);
