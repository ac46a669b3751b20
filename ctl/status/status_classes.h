/* The classes of disks in `gabion status`, `gabion df` and the dashboard. */
#pragma once

#include "cluster/health/class_status.h"
#include "ctl/status/status.h"

/* Print a table, if the cluster has several classes. */
void status_classes_print(const struct cluster_status *status, FILE *file);

/* Add the array "classes" to a JSON object. */
void status_classes_put(const struct cluster_status *status, json_t **object);
