/* The certificates of mounts and gateways, for `gabion status`. */
#pragma once

#include "ctl/status/status.h"

/* Set `status->mounts`, if the list is available to this identity before
 * `deadline_ms` (clock_mono_ms()). */
void status_certificates_fetch_mounts(struct cluster_status *status,
                                      struct rpc_client *rpc,
                                      int64_t deadline_ms);
