/* This machine and its cluster, for `gabion disk`. Errors are described in
 * `msg`. */
#pragma once

#include "cli/node_files.h"
#include "cli/tree_command.h"
#include "ctl/node/host_setup.h"

/* The caller sets the first two members, and zeroes the others. */
struct disk_machine {
    const struct tree_call *call;    /* borrowed */
    const struct host_setup *setup;  /* borrowed */
    struct node_files_list nodes;    /* owned */
    struct cluster_map *conf;        /* counted: the local cluster.conf */
    struct rpc_client *rpc;          /* owned: authenticates as `self` */
    struct cluster_map *map;         /* counted: the current one */
    const struct cluster_node *self; /* borrowed from `map` */
};

/* Read the nodes' files. Call disk_machine_close() even after an error.
 * Errors: -ENOENT this machine has no node; those of reading the files */
MUST_CHECK int disk_machine_open(struct disk_machine *machine,
                                 struct errmsg *msg);
void disk_machine_close(struct disk_machine *machine);

/* Connect as any node that is still in the cluster, and set `rpc`, `map` and
 * `self`. Errors: -EHOSTUNREACH, -ETIMEDOUT; -ENOENT all have been removed */
MUST_CHECK int disk_machine_connect(struct disk_machine *machine,
                                    struct errmsg *msg);

/* Have the certificate authority issue an identity for a node on this host, and
 * save it. Errors: -EHOSTUNREACH none was issued; those of saving it */
MUST_CHECK int disk_machine_fetch_identity(const struct disk_machine *machine,
                                           uint32_t node,
                                           struct errmsg *msg);
