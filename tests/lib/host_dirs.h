/* Data directories and addresses of several nodes, and cluster maps of them. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"

constexpr unsigned HOSTS_MAX = 5;

extern char dir[64]; /* where all of it lies */
extern char addresses[HOSTS_MAX][32];

/* Make n empty data directories, and find addresses that are free; remove all.
 */
void make_hosts(size_t n);
void remove_hosts(void);

const char *data_dir(size_t host);

/* Run a command of the shell in which %s is the path; it must succeed. */
void run(const char *format, const char *path);

/* The map that a cluster.conf makes of nodes 1..n at the addresses. */
struct cluster_map *make_map(uint64_t cluster, uint32_t n, const char *policy);
