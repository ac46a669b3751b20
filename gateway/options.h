/* The command line and the configuration file of gabion-s3. Every key of the
 * file's section [s3] is also an option, with '-' for '_'. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "common/err.h"
#include "common/log.h"
#include "common/memory/arena.h"

#include "gateway/events/webhook.h"

/* Strings are owned, and NULL if they are not set and have no default. */
struct gateway_options {
    struct webhooks webhooks;
    char **seeds; /* owned: the nodes, as "host:port" */
    size_t n_seeds;
    const char *identity; /* an absolute path */
    const char *buckets;
    const char *listen;
    const char *domain;
    const char *region;
    const char *admin; /* the name of a user */
    /* These lists are in `arena` and end with NULL. An empty one is NULL. */
    const char **create_buckets;
    const char **default_origins;
    const char **trusted_proxies;
    struct arena arena;
    const char *tls_certificate; /* set if and only if `tls_key` is */
    const char *tls_key;
    const char *metrics;
    const char *access_log; /* a path, or "-" for standard output */
    uint64_t memory;
    unsigned max_connections;
    int64_t timeout_ms;
    int64_t idle_timeout_ms;
    int64_t shutdown_timeout_ms;
    int64_t upload_expiry_ms;
    int64_t lifecycle_day_ms;
    bool express;
    enum log_level log_level;
    bool wants_help;
    bool wants_version;
};

/* Parse the arguments and the file that --config names. The arguments take
 * precedence. `*options` is always set, and must be cleared.
 * Errors, described in `msg`: -EINVAL; those of config_read() */
MUST_CHECK int gateway_options_parse(struct gateway_options *options,
                                     int argc,
                                     char *const *argv,
                                     struct errmsg *msg);
void gateway_options_clear(struct gateway_options *options);

/* Print the text of --help, which gabion-s3(8) includes. */
void gateway_print_usage(FILE *file);
