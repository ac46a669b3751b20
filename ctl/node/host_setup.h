/* Making this machine's directories into nodes: the steps that `gabion cluster
 * create`, `gabion node join` and `gabion disk` share. All functions describe
 * their errors in `msg`. */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "cli/tree_command.h"
#include "common/err.h"
#include "ctl/host/host_disks.h"

struct host_setup {
    const char *dir; /* borrowed: of the nodes' files (node_files.h) */
    /* Borrowed, and resolved by host_setup_check(). Without data directories,
     * each node has its default one and is not started. */
    struct host_disks *disks;
    bool is_manual;  /* do not start the services */
    bool is_renewal; /* the nodes were set up before, and may be running */
    FILE *file;      /* borrowed: for what was done and what to do next */
};

/* host_disks_add() for disks in the call's request, which it then releases. */
MUST_CHECK int host_setup_add_disks(struct tree_call *call,
                                    struct host_disks *disks,
                                    const char *list,
                                    struct errmsg *msg);

/* Describe the setup of `disks` with the call's --metadata, --dir and
 * --no-start. Errors: -EINVAL, -ENOMEM */
MUST_CHECK int host_setup_parse(const struct tree_call *call,
                                struct host_disks *disks,
                                struct host_setup *ret_setup,
                                struct errmsg *msg);

/* Check, before anything is changed, that the directories suit the `n` nodes
 * from `first` on: each is empty and unused, or already that node's. `first` is
 * 0 if the nodes have no ids yet.
 *
 * Errors: -EINVAL their number is wrong; -EEXIST another node has one of them;
 * those of host_disks_resolve() and host_disks_check_empty() */
MUST_CHECK int host_setup_check(const struct host_setup *setup,
                                uint32_t first,
                                uint32_t n,
                                struct errmsg *msg);

/* Give a node's directories to the service's user and to its systemd unit.
 * `metadata` may be NULL.
 * Errors: those of node_files_chown() and host_service_allow() */
MUST_CHECK int host_setup_assign(const struct host_setup *setup,
                                 uint32_t node,
                                 const char *data,
                                 const char *metadata,
                                 struct errmsg *msg);

/* Write the configuration of `node`, unless it has one, with data directory
 * number `index`. Errors: those of node_files_put_conf() and
 * host_setup_assign() */
MUST_CHECK int host_setup_put_node(const struct host_setup *setup,
                                   uint32_t node,
                                   uint32_t index,
                                   bool has_authority,
                                   struct errmsg *msg);

/* Whether host_setup_start() starts the nodes itself. */
bool host_setup_starts_services(const struct host_setup *setup);

/* Start the `n` nodes from `first` on, or print how to start them.
 * Errors: those of host_service_start() */
MUST_CHECK int host_setup_start(const struct host_setup *setup,
                                uint32_t first,
                                uint32_t n,
                                struct errmsg *msg);

/* host_setup_start() for a cluster that has other running nodes. It then waits
 * for the started nodes (node_wait.h). Errors: also -ETIMEDOUT */
MUST_CHECK int host_setup_join(const struct host_setup *setup,
                               uint32_t first,
                               uint32_t n,
                               struct errmsg *msg);
