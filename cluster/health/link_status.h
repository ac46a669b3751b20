/* The faulty network links that nodes, clients and this process have found. */
#pragma once

#include "cluster/health/cluster_status.h"

/* The *ends* of links are numbered: the nodes in the order of the map, then
 * this machine, then the mounts in the order of their list. */
struct link {
    size_t from;                    /* the end that has reported the fault */
    size_t to;                      /* a node */
    const Gabion__LinkFault *fault; /* borrowed */
};

struct links {
    const struct cluster_status *status; /* borrowed */
    struct link *list;                   /* owned */
    size_t n;
};

/* The list is sorted by pair. The caller frees it. */
struct links status_links_list(const struct cluster_status *status);

/* A number that is equal for both directions of a link. */
uint64_t status_link_pair(const struct link *link);

/* The number of pairs of nodes with a faulty link. Those of clients do not
 * count, because no client decides on the health of the cluster. */
size_t status_links_count(const struct cluster_status *status);

/* Name an end, such as "node 3". */
struct errmsg status_link_end_name(const struct cluster_status *status,
                                   size_t end);
