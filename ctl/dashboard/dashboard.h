/* `gabion dashboard`: a read-only web page about the cluster. */
#pragma once

#include <stddef.h>
#include <stdio.h>

#include "common/err.h"

constexpr int DASHBOARD_PORT = 7600;

constexpr unsigned DASHBOARD_TOKEN_LENGTH = 32;

/* Passes the token of `gabion server` to each start of its dashboard. */
#define DASHBOARD_TOKEN_VARIABLE "GABION_DASHBOARD_TOKEN"

/* All pointers are borrowed. The paths may be NULL. */
struct dashboard_options {
    const char *const *seeds; /* addresses of nodes; at least one */
    size_t n_seeds;
    const char *identity;
    const char *listen; /* for config_parse_listen(); NULL: loopback */
    const char *tls_certificate, *tls_key;
    const char *login;   /* the file of users and passwords */
    const char *history; /* the file that keeps the history across restarts */
    char token[DASHBOARD_TOKEN_LENGTH + 1]; /* of dashboard_choose_token() */
};

/* Take the token from its variable, or else create a random one.
 * Errors, described in `msg`: -EIO no random numbers are available */
MUST_CHECK int dashboard_choose_token(struct dashboard_options *options,
                                      struct errmsg *msg);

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
