/* Hands a node from its working disk to a *successor*, which has a copy of its
 * data directory in DIR/incoming (ctl/host/host_copy.h). The node keeps its
 * incarnation, so the cluster sees a restart and rebuilds nothing.
 *
 * The node must never run on the older of the two. So one durable step decides,
 * server_serial_assign(). Before it the successor counts as empty, and after
 * it the old disk counts as replaced. */
#pragma once

#include "ctl/server/server_disks.h"

/* Decide for `new`, whose copy is complete, and give it the node. Both disks
 * are OPEN, and become ABSENT if the decision was made.
 * Errors, described in `msg`: those of the filesystem */
MUST_CHECK int server_successor_switch(struct server_disks *disks,
                                       struct server_disk *old,
                                       struct server_disk *new,
                                       const char *address,
                                       struct errmsg *msg);

/* Complete a switch that was interrupted after the decision. Returns the
 * successor, which is ABSENT, or NULL if there was none to complete. */
struct server_disk *server_successor_resume(struct server_disks *disks);
