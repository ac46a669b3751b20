/* The clocks of nodes, mounts, gateways and this machine, in `gabion status`.
 */
#pragma once

#include "ctl/status/status.h"

/* Set `lacks_time`, and correct clock_real_ns() by the time on which the nodes
 * in `status` agree. */
void status_clocks_adopt(struct cluster_status *status);

struct status_expiry {
    int64_t agreed_ms; /* since the epoch; 0: there is none */
    int64_t lag_ms;    /* of the furthest expiry clock */
};

struct status_expiry status_clocks_expiry(const struct cluster_status *status);

/* Print a line while expiry lags. That is normal after a shutdown, so it is no
 * warning. */
void status_clocks_print(const struct cluster_status *status, FILE *file);
