/* What `gabion server` does in the background while its disks work. */
#pragma once

#include "ctl/server/server_nodes.h"

/* Zero it. */
struct server_chores {
    struct child child;
    unsigned n_changes; /* of the nodes, when it was started */
};

/* After each change of the nodes, start a child that completes a mirror
 * and deletes the replicas that are no longer needed. */
void server_chores_follow(struct server_chores *chores,
                          struct server_nodes *nodes);
