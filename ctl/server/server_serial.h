/* Tells a node's current disk from one that was replaced and works again. Each
 * disk that joins an existing cluster gets a higher serial number than its
 * predecessor, and the machine remembers the highest one of each node. A
 * missing or damaged number counts as 0. Errors are described in `msg`. */
#pragma once

#include "ctl/server/server_disks.h"

/* Number an empty disk before it gets `node`. The old disk counts as replaced
 * from then on. If the disk `has_copy` of the node, the machine must remember
 * the number, together with the disk's path. Errors: those of the filesystem */
MUST_CHECK int server_serial_assign(struct server_disks *disks,
                                    const struct server_disk *disk,
                                    uint32_t node,
                                    bool has_copy,
                                    struct errmsg *msg);

/* That path, if it has the same disk now, and that is the node's newest; or
 * NULL. */
const char *server_serial_find_successor(struct server_disks *disks,
                                         uint32_t node);

/* Remember the number of a disk that belongs to this cluster. */
void server_serial_remember(struct server_disks *disks,
                            const struct server_disk *disk);

/* Errors: -ESTALE the disk has been replaced */
MUST_CHECK int server_serial_check(struct server_disks *disks,
                                   const struct server_disk *disk,
                                   struct errmsg *msg);
