/* The disks in `gabion status`: their paths and their errors. Repaired errors
 * do not affect the health. */
#pragma once

#include "cluster/health/disk_status.h"
#include "ctl/status/status.h"

struct served_disk status_disks_find(const struct cluster_map *map,
                                     uint32_t node);

/* Whether that server has all nodes, but for the one with the id `without`. */
bool status_disks_are_served(const struct cluster_map *map, uint32_t without);

struct disk_remedies status_disks_find_remedies(
    const struct cluster_status *status);

/* Whether either node of a pair has all data and metadata. */
bool status_disks_is_mirrored(const struct cluster_status *status);

/* What this machine's server has to say about its keys; "": nothing. */
struct errmsg status_disks_read_reminder(const struct cluster_map *map);

/* Add the disks that have had errors to a JSON object, as "disk_errors". */
void status_disks_put(const struct cluster_status *status, json_t **object);
