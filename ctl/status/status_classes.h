/* The classes of disks in `gabion status`, `gabion df` and the dashboard. */
#pragma once

#include "ctl/status/status.h"

/* Whether the nodes have more than one known class. */
bool status_classes_are_several(const struct cluster_map *map);

/* Print a table, if the cluster has several classes. */
void status_classes_print(const struct cluster_status *status, FILE *file);

/* Add the array "classes" to a JSON object. */
void status_classes_put(const struct cluster_status *status, json_t **object);

/* Report each class that lacks nodes, or whose new data spills to the cold
 * tier. */
void status_classes_warn(const struct cluster_status *status,
                         status_warning_cb *report,
                         void *context);
