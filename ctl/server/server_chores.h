/* What `gabion server` does in the background while its disks work. */
#pragma once

#include "ctl/server/server_nodes.h"

struct server_chore {
    struct child child;
    unsigned n_changes; /* of the nodes, when it was started */
};

/* Zero it. Each chore can wait for days, so each has its own child. */
struct server_chores {
    struct server_chore replicas, sealing;
};

/* After each change of the nodes, complete a mirror, and delete the replicas
 * that are no longer needed. Once the server `has_started`, also encrypt the
 * secret of S3. */
void server_chores_follow(struct server_chores *chores,
                          struct server_nodes *nodes,
                          bool has_started);

void server_chores_stop(struct server_chores *chores,
                        struct server_nodes *nodes);
