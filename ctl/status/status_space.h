/* Full disks and failing writes in `gabion status`. */
#pragma once

#include "cluster/health/space_status.h"
#include "ctl/status/status.h"

/* Summarize the writes that fail for lack of space; "" if none do. Static. */
const char *status_space_verdict(const struct space_status *space);

/* Add the member "writes" to a JSON object. */
void status_space_put(const struct space_status *space, json_t **object);
