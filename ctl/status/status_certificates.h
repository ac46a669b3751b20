/* The warnings of `gabion status` about certificates. */
#pragma once

#include "ctl/status/status.h"

/* Set `status->mounts`, if the list is available to this identity before
 * `deadline_ms` (clock_mono_ms()). */
void status_certificates_fetch_mounts(struct cluster_status *status,
                                      struct rpc_client *rpc,
                                      int64_t deadline_ms);

/* Call `report` for each certificate that expires soon or cannot be renewed:
 * those of the authority, of nodes, of mounts and gateways, and of the clients
 * and administrators that the nodes have seen. */
void status_certificates_warn(const struct cluster_status *status,
                              status_warning_cb *report,
                              void *context);
