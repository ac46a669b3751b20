/* Runs each node as its systemd unit does. The run fails if a node exits,
 * restarts, or does not start or stop, without a cause that failures.md names.
 * Causes are damage, and the events of its machine's disks (history.h). Anyone
 * may kill or pause its process, or cut the power of its machine. */
#pragma once

#include "tests/sim/cluster/admin/cluster.h"

/* Start the node, and again whenever it has ended. */
void service_enable(struct sim_node *node);

/* A node that is held is not started again. Holds nest. */
void service_hold(const struct sim_node *node);
void service_release(const struct sim_node *node);

/* In a branch, where the earlier supervision stands still: end all holds of a
 * node that has ended, and start it. */
void service_renew(struct sim_node *node);

/* Hold the node, send it SIGTERM, and wait for its end. */
void service_stop(const struct sim_node *node);

bool service_is_up(const struct sim_node *node);

/* Wait until all nodes of the cluster are up. */
void services_await(void);
