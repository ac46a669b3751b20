/* Warnings about edits of cluster.conf that have no effect.
 *
 * The file gives only the first cluster map. A value in it counts as an edit if
 * it differs from that map, and has no effect if it also differs from the
 * current one. A change by command therefore causes no warning. Addresses are
 * not compared, because a node announces its own when it starts. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"

/* `warning` is one line that names the remedy, and is borrowed for the call. */
typedef void conf_warning_cb(void *context, const char *warning);

/* Call `report` for each ineffective edit in `conf`, the map that the file
 * gives now. */
void conf_watch_compare(const struct cluster_map *conf,
                        const struct cluster_map *first,
                        const struct cluster_map *current,
                        conf_warning_cb *report,
                        void *context);

struct conf_watch;

struct conf_watch_config {
    const char *path; /* copied */
    /* Return the first map, borrowed; NULL until the cluster has formed. */
    const struct cluster_map *(*first)(void *context);
    /* Return a new reference to the current map. */
    struct cluster_map *(*current)(void *context);
    /* Called when the warnings have changed, with the first one or "". */
    conf_warning_cb *changed;
    void *context; /* borrowed, for the callbacks */
};

/* Check the file every few seconds in the background, and log the warnings
 * whenever they change. A file that cannot be loaded gets a warning too.
 * Errors: -ENOMEM, -EAGAIN */
MUST_CHECK int conf_watch_start(const struct conf_watch_config *config,
                                struct conf_watch **ret_watch);

/* Stop and free the watch. NULL is allowed. */
void conf_watch_stop(struct conf_watch *watch);
