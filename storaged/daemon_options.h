/* The options of gabion-storaged: its command line and storaged.conf. */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "common/err.h"
#include "common/log.h"

enum daemon_action {
    DAEMON_RUN,
    DAEMON_RECOVER,
    DAEMON_HELP,
    DAEMON_RECOVER_HELP,
    DAEMON_VERSION,
};

/* What `gabion recover` does to the Raft log as a whole. */
enum log_remedy {
    REMEDY_NONE,
    REMEDY_ACCEPT_OLDER,
    REMEDY_DISCARD
};

/* The command line. */
struct daemon_command {
    enum daemon_action action;
    const char *config; /* RUN, RECOVER: storaged.conf; borrowed from argv */
    /* RECOVER: the shards to recover; NULL: only list them. Borrowed from
     * argv. */
    const char *shards;
    enum log_remedy remedy;  /* RECOVER, without `shards` */
    const char *local_nodes; /* RUN: as in struct node_config */
};

/* Parse the command line. Errors: -EINVAL, described in `msg`. */
MUST_CHECK int daemon_command_parse(int argc,
                                    char *const *argv,
                                    struct daemon_command *ret_command,
                                    struct errmsg *msg);

/* Print the text of --help. */
void daemon_print_usage(FILE *file);

/* The help text of `gabion recover`, which runs this program with --recover;
 * static. */
const char *daemon_recover_usage(void);

/* The keys of storaged.conf, which describe the members below. */
extern const struct setting_table daemon_settings;

struct daemon_options {
    uint32_t id;
    char *data;        /* owned */
    char *metadata;    /* owned; NULL: none */
    char *cluster;     /* owned */
    bool has_identity; /* `identity` has been set */
    char *identity;    /* owned: a path; NULL with has_identity: plain text */
    char *authority;   /* owned: a path; NULL: this node admits no new nodes */
    char *keys;       /* owned: a file (common/crypto/key_file.h); NULL: none */
    char *listen;     /* owned; NULL: the node's address */
    uint64_t reserve; /* bytes, or NODE_RESERVE_DEFAULT of node.h */
    uint32_t reserve_ppm; /* as in struct node_config */
    uint64_t memory;      /* bytes: see memory_budget.h */
    int64_t disk_timeout_ms;
    char *mount_record;    /* owned: the file of health/mount_record.h, which is
                              $GABION_MOUNT_RECORD, or else beside storaged.conf */
    char *metadata_record; /* owned: the same for `metadata` */
    bool has_metrics;      /* `metrics` has been set */
    char *metrics;         /* owned; NULL with has_metrics: disabled */
    bool express;
    enum log_level log_level;
};

/* Read the file into `*ret_options`. The result is set even on failure and must
 * be released with daemon_options_clear().
 * Errors, described in `msg`: those of config_read() */
MUST_CHECK int daemon_options_read(const char *path,
                                   struct daemon_options *ret_options,
                                   struct errmsg *msg);

void daemon_options_clear(struct daemon_options *options);

/* Return the metrics address of a node whose RPC port is `port`. It is the
 * configured address, if any. The default is loopback at `port` + 10000 (or -
 * 10000 if that is out of range), so that nodes on one machine do not collide.
 * The caller frees `*ret_address`; NULL means that metrics are disabled.
 * Errors: -ENOMEM */
MUST_CHECK int daemon_metrics_address(const struct daemon_options *options,
                                      int port,
                                      char **ret_address);
