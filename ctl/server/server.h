/* `gabion server`: a cluster on one host, run by one foreground process.
 *
 * The process prepares the disks (server_disks.h), and then supervises a
 * gabion-storaged for each (server_nodes.h), the S3 gateway and the dashboard
 * (children.h). It has one thread and makes no RPC: those are left to
 * short-lived children (server_tasks.h), so that it reacts to signals while the
 * cluster is down. */
#pragma once

#include "common/crypto/access_key.h"
#include "ctl/dashboard/dashboard.h"
#include "ctl/host/host_disks.h"

/* What becomes of an empty directory once the cluster exists. */
enum server_use {
    SERVER_IGNORE,
    SERVER_ADD,
    SERVER_REPLACE
};

struct server_dir {
    const char *path; /* borrowed */
    enum server_use use;
    uint32_t replaced; /* a node's id; 0: the only one that lacks its disk */
};

/* All pointers are borrowed, and NULL if the option is absent or off. */
struct server_options {
    struct server_dir dirs[HOST_DISKS_MAX];
    size_t n_dirs;
    const char *config;       /* --dir */
    const char *recovery_key; /* a file */
    const char *metadata;
    const char *policy;
    uint32_t nines;      /* 0: not given */
    const char *address; /* "host:port" of node 1 */
    const char *s3;      /* "host:port" */
    const char *s3_config;
    const char *notify; /* a shell command */
    struct access_key_pair pair;
    struct dashboard_options dashboard; /* the gateway shares its certificate */
    bool is_verbose;
};

/* Run until SIGINT or SIGTERM, or the hangup of its terminal. The process must
 * have no other thread. Errors, described in `msg`: those of server_disks.h;
 * -EADDRINUSE; -ECHILD a child has failed before the server was ready */
MUST_CHECK int server_run(const struct server_options *options,
                          struct errmsg *msg);
