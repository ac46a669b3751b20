/* The clocks of nodes, mounts, gateways and this machine, in `gabion status`.
 */
#pragma once

#include "ctl/status/status.h"

/* Set `lacks_time`, and correct clock_real_ns() by the time on which the nodes
 * in `status` agree. */
void status_clocks_adopt(struct cluster_status *status);
