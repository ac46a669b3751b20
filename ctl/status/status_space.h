/* Which disks are full or nearly full, and whether writes succeed. Pure. */
#pragma once

#include <stdio.h>

#include "ctl/status/status.h"
#include "ctl/util/node_set.h"

enum writes_state {
    WRITES_OK,
    WRITES_SOME_FAIL, /* in some partitions or shards */
    WRITES_FAIL,
};

/* The disks for file data, or those for metadata. The sets omit nodes that are
 * down, and nodes to which nothing of this kind is written. */
struct disks_status {
    struct node_set full;
    struct node_set very_low; /* less than 10 % free */
    struct node_set low;      /* less than 20 % free */
    enum writes_state writes; /* of file data: under the default policy */
    bool lacks_space;         /* full disks are a cause of failing writes */
};

struct space_status {
    struct disks_status data, metadata;
    bool has_kept_data; /* that only a backup needs */
    size_t n_full;      /* nodes with a full disk of either kind */
    /* Degraded if a disk is full; at risk if writes fail for that reason. */
    enum status_health health;
};

/* The nodes and shards in `status` must already be classified. */
struct space_status status_space_get(const struct cluster_status *status);

/* Summarize the writes that fail for lack of space; "" if none do. Static. */
const char *status_space_verdict(const struct space_status *space);

/* Call `report` for each set of nodes that is not empty. */
void status_space_warn(const struct space_status *space,
                       status_warning_cb *report,
                       void *context);

/* Print a line for each kind of write that fails. */
void status_space_print(const struct space_status *space, FILE *file);

/* Add the member "writes" to a JSON object. */
void status_space_put(const struct space_status *space, json_t **object);
