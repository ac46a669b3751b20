/* A small HTTP server with one page, /metrics. One thread serves all clients, a
 * few at a time and each for a few seconds at most, so a stalled client costs
 * only a connection. */
#pragma once

#include <stdio.h>

#include "common/err.h"

struct metrics_http;

/* Maximum concurrent connections; further ones wait until one closes. */
constexpr unsigned METRICS_HTTP_CLIENTS_MAX = 8;

/* A connection that is idle for this long is closed. */
constexpr unsigned METRICS_HTTP_IDLE_S = 10;

struct metrics_http_config {
    const char *address; /* borrowed by metrics_http_start(): "host:port", port
                            0 picks one */

    /* Write the page (common/metrics.h). Runs on the server's thread, one call
     * at a time. */
    void (*write)(void *context, FILE *page);
    void *context;   /* borrowed, for write */
    unsigned idle_s; /* for tests; 0: METRICS_HTTP_IDLE_S */
};

/* Start the server. Errors, described in `msg`: -EINVAL invalid address;
 * -EADDRINUSE and others of bind(2); -ENOMEM */
MUST_CHECK int metrics_http_start(const struct metrics_http_config *config,
                                  struct metrics_http **ret_http,
                                  struct errmsg *msg);

/* The port bound. */
int metrics_http_port(const struct metrics_http *http);

/* Stop the thread, close all connections and free the server. `write` is not
 * called afterwards. NULL is allowed. */
void metrics_http_stop(struct metrics_http *http);
