/* The errors of disks in `gabion status`. Repaired ones do not affect the
 * health. */
#pragma once

#include "ctl/status/status.h"

/* A path that a node has reported, without control characters. */
struct errmsg status_disks_path(ProtobufCBinaryData bytes);

/* Call `report` for each disk whose errors accumulate. */
void status_disks_warn(const struct cluster_status *status,
                       status_warning_cb *report,
                       void *context);

/* Add the disks that have had errors to a JSON object, as "disk_errors". */
void status_disks_put(const struct cluster_status *status, json_t **object);
