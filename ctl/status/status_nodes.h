/* The tables of nodes, hosts and zones in `gabion status`. */
#pragma once

#include "ctl/status/status.h"

/* The most rows of a table of problems in a large cluster. */
constexpr unsigned STATUS_PROBLEMS_MAX = 16;

/* Whether the cluster has too many nodes to show each. */
bool status_nodes_are_many(const struct cluster_map *map);

/* Whether the node at `index` is not simply up, or is slow, failing or nearly
 * full. */
bool status_nodes_has_problem(const struct cluster_status *status,
                              size_t index);

/* Print a row for each node. With `is_brief`, print the totals of zones and
 * hosts instead, and then the nodes with a problem. */
void status_nodes_print(const struct cluster_status *status,
                        bool is_brief,
                        FILE *file);

/* End a table of `n` problems, of which STATUS_PROBLEMS_MAX were printed. */
void status_nodes_print_rest(size_t n, FILE *file);
