/* `gabion cluster create` and `gabion identity`: creating a cluster's
 * certificate authority and identities. These commands work on files only and
 * contact no node. */
#pragma once

#include <stddef.h>
#include <stdio.h>

#include "cluster/map/cluster_space.h"
#include "cluster/map/zone.h"
#include "common/err.h"
#include "common/tls/role.h"
#include "ctl/node/host_setup.h"

/* A host of a new cluster. */
struct create_host {
    const char *address; /* borrowed: of its first node; the others follow */
    uint32_t n_disks;    /* 1..HOST_DISKS_MAX */
    struct zone zone;
};

struct create_plan {
    const struct create_host *hosts; /* borrowed: the first is this machine */
    size_t n_hosts;
    const char *policy; /* borrowed; NULL: chosen by the number of nodes */
    uint32_t nines;     /* not 0: the policy is chosen for this durability */
    /* Borrowed, for `nines`: create_measure() of each disk of the first host.
     * The other hosts are taken to have the same. create_cluster() sets it. */
    const struct node_space *disks;
};

/* Create a cluster with a node for each disk. Writes to the directory of
 * `setup`, which may already exist: cluster.conf, an authority, the identity of
 * an administrator, and the files of this machine's nodes (node_files.h), which
 * it then starts as `setup` specifies. Prints what the cluster stores and
 * survives, and a join token for each other host.
 *
 * Errors, described in `msg`: -EEXIST a cluster.conf or an identity already
 * exists; -EINVAL the plan is not a valid cluster; -ERANGE it lacks the
 * hardware for its nines; those of host_setup.h; write errors */
MUST_CHECK int create_cluster(const struct create_plan *plan,
                              const struct host_setup *setup,
                              struct errmsg *msg);

/* The first step of create_cluster(): write the new file cluster.conf at
 * `path`, and load it. An invalid file is removed again. */
MUST_CHECK int create_conf(const char *path,
                           const struct create_plan *plan,
                           struct cluster_map **ret_map,
                           struct errmsg *msg);

/* Measure the filesystem of `path`, or that of its nearest existing parent.
 * `total` is its free space, and `stored` the rest of its size. */
struct node_space create_measure(const char *path);

/* Issue an identity for `role` to the new file `path`, signed by the authority
 * in the file `authority`.
 *
 * Errors, described in `msg`: those of authority_load() and
 * authority_issue() */
MUST_CHECK int create_identity(const char *authority,
                               const struct role *role,
                               const char *path,
                               struct errmsg *msg);
