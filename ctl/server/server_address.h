/* The addresses of the nodes of `gabion server`. All functions describe their
 * errors in `msg`. */
#pragma once

#include "ctl/server/server_disks.h"

/* Read the node's address from the disk's cluster.conf, and set
 * `disks->cluster` if that is 0. Errors: -EEXIST the file is of another
 * cluster; -ENOENT the node is not listed; those of cluster_map_load() */
MUST_CHECK int server_address_read(struct server_disks *disks,
                                   const struct server_disk *disk,
                                   char **ret_address,
                                   struct errmsg *msg);

/* The address of a port on the host of the nodes, in the disks' arena. */
char *server_address_at(struct server_disks *disks, uint32_t port);

/* Make the host of `address` that of the nodes.
 * Errors: -EINVAL it is not this machine */
MUST_CHECK int server_address_use(struct server_disks *disks,
                                  const char *address,
                                  struct errmsg *msg);

/* Choose the host of the nodes: that of --address, or else the last one. Some
 * OPEN disk must have a node. Errors: -EINVAL --address is unsuitable; those of
 * server_address_read() if it fails for all disks */
MUST_CHECK int server_address_choose(struct server_disks *disks,
                                     struct errmsg *msg);

/* Check that the port of a node's address is free, and is not the gateway's or
 * the dashboard's. Errors: -EADDRINUSE */
MUST_CHECK int server_address_check_port(const struct server_disks *disks,
                                         const char *address,
                                         struct errmsg *msg);
