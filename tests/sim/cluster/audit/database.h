/* Copies of a node's SQLite databases, as a restart would find them. A running
 * node can be a second ahead of its files. */
#pragma once

#include <sqlite3.h>

#include "tests/sim/cluster/admin/cluster.h"

/* The caller closes the result with sqlite3_close(). It is NULL if the database
 * is missing, or if a page has a wrong checksum. */
sqlite3 *database_of_shard(const struct sim_node *node, unsigned shard);
sqlite3 *database_of_blocks(const struct sim_node *node);

/* Whether the node has a file for that shard. */
bool database_exists(const struct sim_node *node, unsigned shard);

/* The first column of the first row, or -1 if there is none. */
int64_t database_number(sqlite3 *database, const char *query);

/* The name of a table whose rows differ, which the caller frees, or NULL. */
char *database_compare(sqlite3 *first, sqlite3 *second);
