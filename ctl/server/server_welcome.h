/* What `gabion server` prints for its user when it starts. */
#pragma once

#include "ctl/server/server_disks.h"

/* Print what the new cluster of `conf` stores and survives. */
void server_welcome_print_created(struct server_disks *disks,
                                  const struct cluster_map *conf);

/* Print how to use the server. */
void server_welcome_print_ready(struct server_disks *disks);
