/* The space and the fault tolerance of each class of disks. Pure. */
#pragma once

#include "cluster/health/cluster_status.h"
#include "cluster/health/host_tolerance.h"

struct class_status {
    const char *name; /* class_status_name() */
    size_t n_nodes, n_up;
    uint64_t total, used, available; /* raw bytes of the nodes that are up */
    /* The coding in use on this class that takes the most space, and the bytes
     * of files that still fit with it. 0: no data names the class. */
    uint32_t policy;
    uint64_t available_for_files;
    struct class_tolerance losable;
    Gabion__Spill spill;
};

/* The classes that have nodes or data, the fastest first. */
struct class_list {
    struct class_status classes[DISK_CLASSES];
    size_t n;
};

struct class_list class_status_list(const struct cluster_status *status);

/* The static name of a node's class, which may be "unknown". */
const char *class_status_name(uint32_t disk_class);

/* Whether the nodes have more than one known class. */
bool status_classes_are_several(const struct cluster_map *map);
