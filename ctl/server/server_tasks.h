/* The steps of a server's start that need the cluster. Each is a child_main_fn
 * whose context is the struct server_disks. It first waits, without a limit,
 * until all shards have leaders, and it prints its own errors. */
#pragma once

#include "ctl/server/children.h"

#define SERVER_S3_USER "admin"

/* Assign nodes to the empty disks of --replace and --add. */
int server_tasks_change_disks(const struct child *child);

/* Report the nodes that lack their disks, give a new filesystem to the user who
 * runs the server, and add SERVER_S3_USER if the cluster has never had an S3
 * user. */
int server_tasks_finish(const struct child *child);
