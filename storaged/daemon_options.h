/* What gabion-storaged is told: command line and storaged.conf. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/log.h"

enum daemon_action {
    DAEMON_RUN,
    DAEMON_RECOVER,
    DAEMON_HELP,
    DAEMON_RECOVER_HELP,
    DAEMON_VERSION,
};

/* The command line. */
struct daemon_command {
    enum daemon_action action;
    const char *config; /* RUN, RECOVER: storaged.conf; borrowed from argv */
    const char *shards; /* RECOVER: which ones, NULL: only look; likewise */
};

/* Understand the command line. Errors: -EINVAL, told in `msg`. */
MUST_CHECK int daemon_command_parse(int argc,
                                    char *const *argv,
                                    struct daemon_command *ret_command,
                                    struct errmsg *msg);

/* The text of --help; static. */
const char *daemon_usage(void);

/* That of `gabion recover`, which is --recover here; static. */
const char *daemon_recover_usage(void);

/* storaged.conf:
 *
 *   [node]
 *   id = 3                          of this node, as in cluster.conf
 *   data = /var/lib/gabion/data     directory of this node alone
 *   cluster = /etc/gabion/cluster.conf
 *   identity = /etc/gabion/node.pem who it is to the others; none: plain text,
 *                                   on loopback only
 *   authority = /etc/gabion/authority.pem
 *                                   on the node that lets others in: the
 *                                   cluster's authority
 *   keys = /etc/gabion/data.key     with what data is encrypted; default: none
 *   listen = 0.0.0.0:7703           default: the node's address in cluster.conf
 *   reserve = 1G                    kept free on the disk
 *   disk_timeout = 20s              I/O that takes longer fails the node;
 *                                   0: no limit
 *   metrics = 127.0.0.1:17703       for Prometheus; no: nowhere; default: see
 *                                   daemon_metrics_address()
 *   log_level = info                error, warn, info or debug */
struct daemon_options {
    uint32_t id;
    char *data;        /* owned */
    char *cluster;     /* owned */
    bool has_identity; /* `identity` has been set */
    char *identity;    /* owned: a file; NULL, if set: none */
    char *authority;   /* owned: a file; NULL: this node lets nobody in */
    char *keys;       /* owned: a file (common/crypto/key_file.h); NULL: none */
    char *listen;     /* owned; NULL: the node's address */
    uint64_t reserve; /* bytes, or NODE_RESERVE_DEFAULT of node.h */
    int64_t disk_timeout_ms;
    char *mount_record; /* owned: the file of health/mount_record.h, which is
                           $GABION_MOUNT_RECORD, or else beside storaged.conf */
    bool has_metrics;   /* `metrics` has been set */
    char *metrics;      /* owned; NULL, if set: nowhere */
    enum log_level log_level;
};

/* Read the file into `*ret_options`, which is always set and wants
 * daemon_options_clear(). Errors: those of config_read(), also -EINVAL for a
 * key that is missing; told in `msg`. */
MUST_CHECK int daemon_options_read(const char *path,
                                   struct daemon_options *ret_options,
                                   struct errmsg *msg);

void daemon_options_clear(struct daemon_options *options);

/* Where the metrics of a node are served, whose own port is `port`: as set, or
 * else on loopback, 10000 above (or, where there is no such port, below), so
 * that the nodes of one machine do not meet. `*ret_address` is the caller's to
 * free; NULL: nowhere. Errors: -ENOMEM */
MUST_CHECK int daemon_metrics_address(const struct daemon_options *options,
                                      int port,
                                      char **ret_address);
