/* `gabion-storaged --server-step`: what `gabion server` needs from the data
 * directories of stopped nodes.
 *
 *   print-cluster DATA...  print a cluster.conf for the newest saved map
 *   print-current DATA...  print one with its current policy; the nodes may run
 *   check-complete CONF    fail unless the node has all committed metadata
 *   take-over CONF         make such a node the only member of all Raft groups
 *   retire-metadata CONF   move the node's replicas aside, so that it gets new
 *                          ones. Its blocks stay.
 *
 * CONF is a storaged.conf. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "storaged/daemon_options.h"

/* Check that `gabion recover` may change the members of the stopped node's
 * groups. On one of a server's two disks, that would bypass their histories
 * (docs/design/server.md). `conf` stands in for a lost map.
 * Errors, described in `msg`: -EPERM */
MUST_CHECK int server_step_check_recovery(const struct daemon_options *options,
                                          const struct cluster_map *conf,
                                          struct errmsg *msg);

/* `argv[0]` is "--server-step". Returns the exit status, and prints the reason
 * for a failure as the last line on stderr. */
int server_step_main(int argc, char *const *argv);
