/* `gabion dashboard`: a read-only web page about the cluster. */
#pragma once

#include <stddef.h>
#include <stdio.h>

#include "common/err.h"

#define DASHBOARD_PORT 7600

/* All pointers are borrowed. The paths may be NULL. */
struct dashboard_options {
    const char *const *seeds; /* addresses of nodes; at least one */
    size_t n_seeds;
    const char *identity;
    const char *listen; /* for config_parse_listen(); NULL: loopback */
    const char *tls_certificate, *tls_key;
    const char *login;   /* the file of users and passwords */
    const char *history; /* the file that keeps the history across restarts */
};

/* Check the options without opening anything. Errors, described in `msg`:
 * -EINVAL, -ENOMEM */
MUST_CHECK int dashboard_check(const struct dashboard_options *options,
                               struct errmsg *msg);

/* Print the dashboard's address to `file`, and serve it until SIGINT or SIGTERM
 * arrives. An unreachable cluster is not an error: the page shows it. The
 * process must have no other thread yet.
 *
 * Errors, described in `msg`: those of web_server_start(), history_read(),
 * history_save() and cluster_client_new(); those of cluster_client_get_map()
 * other than -EHOSTUNREACH and -ETIMEDOUT; -ESTALE the history file is of
 * another cluster */
MUST_CHECK int dashboard_run(const struct dashboard_options *options,
                             FILE *file,
                             struct errmsg *msg);
