/* Full disks and failing writes in `gabion status`. */
#pragma once

#include <stdio.h>

#include "cluster/health/space_status.h"
#include "ctl/status/status.h"

/* Summarize the writes that fail for lack of space; "" if none do. Static. */
const char *status_space_verdict(const struct space_status *space);

/* Call `report` for each set of nodes that is not empty. */
void status_space_warn(const struct space_status *space,
                       status_warning_cb *report,
                       void *context);

/* Print a line for each kind of write that fails. */
void status_space_print(const struct space_status *space,
                        const char *advice, /* if disks are full */
                        FILE *file);

/* Add the member "writes" to a JSON object. */
void status_space_put(const struct space_status *space, json_t **object);
