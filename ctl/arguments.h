/* The command line of `gabion`. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/tls/role.h"
#include "ctl/create.h"
#include "ctl/host/host_disks.h"
#include "ctl/tree/tree_command.h"
#include "proto/weight.h"
#include "proto/zone.h"

enum command {
    COMMAND_HELP,
    COMMAND_VERSION,
    COMMAND_STATUS,
    COMMAND_TOP,
    COMMAND_DASHBOARD,
    COMMAND_MOUNTS_LIST,
    COMMAND_MOUNTS_EVICT,
    COMMAND_SHARDS_LIST,
    COMMAND_SHARDS_GROW,
    COMMAND_SHARDS_REBALANCE,
    COMMAND_SHARDS_MOVE,
    COMMAND_SHARDS_WAIT,
    COMMAND_SHARDS_CANCEL,
    COMMAND_CONFIG_GET,
    COMMAND_CONFIG_SET,
    COMMAND_DF,
    COMMAND_FSCK,
    COMMAND_SCRUB,
    COMMAND_REPAIR,
    COMMAND_REBALANCE,
    COMMAND_NODE_ADD,
    COMMAND_NODE_DEAD,
    COMMAND_NODE_DRAIN,
    COMMAND_NODE_MAINTENANCE,
    COMMAND_NODE_WEIGHT,
    COMMAND_NODE_REMOVE,
    COMMAND_NODE_LIST,
    COMMAND_NODE_TOKEN,
    COMMAND_NODE_JOIN,
    COMMAND_NODE_ZONE,
    COMMAND_DISK_ADD,
    COMMAND_DISK_REPLACE,
    COMMAND_POLICY,
    COMMAND_CLIENT_ADD,
    COMMAND_CLIENT_LIST,
    COMMAND_CLIENT_RENEW,
    COMMAND_CLIENT_LIMIT,
    COMMAND_CLIENT_REMOVE,
    COMMAND_CLUSTER_CREATE,
    COMMAND_CLUSTER_SPREAD,
    COMMAND_IDENTITY,
    COMMAND_IDENTITY_LIST,
    COMMAND_IDENTITY_ADD,
    COMMAND_IDENTITY_REVOKE,
    COMMAND_RECOVER, /* takes the arguments of gabion-storaged --recover */
    COMMAND_EXTRACT, /* arguments go to gabion-storaged */
    COMMAND_RESTORE, /* arguments go to gabion-storaged */
    COMMAND_BACKUP,
    COMMAND_S3_USER_ADD,
    COMMAND_S3_USER_LIST,
    COMMAND_S3_USER_SHOW,
    COMMAND_S3_USER_ROTATE,
    COMMAND_S3_USER_REMOVE,
    COMMAND_TREE, /* any command of ctl/tree/tree_command.h */
};

/* Strings are borrowed from argv or the environment unless marked as owned, and
 * are NULL if they were not given. */
struct arguments {
    enum command command;
    enum command help_topic; /* help: the topic; COMMAND_HELP: all commands */
    struct tree_call tree;   /* COMMAND_TREE, also as the topic */

    /* Node addresses; the array and its strings are owned. For cluster create:
     * the new cluster's nodes. For node join: the nodes to contact. */
    char **seeds;
    size_t n_seeds;
    /* policy: the file or directory. backup, identity, client add, cluster
     * create: the path to create. node join, disk: the directory of the nodes'
     * files. */
    const char *path;
    const char *identity;  /* path of the identity file */
    const char *authority; /* path of authority.pem */
    char *local_identity;  /* owned: `identity`, if it is a default */
    char *local_authority; /* owned: `authority`, if it is a default */
    char *token;           /* owned: node join */
    const char *client;    /* client and s3 commands; validated */
    const char *policy;    /* policy, cluster create; validated */
    char *address;         /* owned: node add */
    char *subtree;         /* owned: --path; like "/home/ann" */
    struct role role;      /* identity */

    /* config, mounts evict, node maintenance, node zone, disk replace, shards,
     * identity add and revoke: the operands. The array is owned.
     */
    const char **words;
    size_t n_words;

    /* cluster create: owned, one for each seed, of which it borrows the address
     */
    struct create_host *hosts;
    size_t n_hosts;
    struct host_disks disks; /* owned: cluster create, node join, disk */
    struct zone zone;        /* node add; cluster create: the default */
    struct weight weight;    /* node add, node weight */

    /* dashboard */
    const char *listen, *tls_certificate, *tls_key, *login, *history;

    uint64_t bytes;    /* client limit */
    uint32_t ops;      /* client limit */
    uint32_t squash;   /* client add, s3 user add: as in cluster.proto */
    uint32_t uid, gid; /* client add, s3 user add */
    uint32_t node;     /* node commands other than add and join */
    uint32_t n_disks;  /* cluster create, node add, node token; 0: not given */
    uint32_t valid_s;  /* node token */
    uint32_t duration_s; /* node maintenance, backup; 0: not given */

    bool json;                 /* print JSON */
    bool verbose;              /* status: list all shards */
    bool metadata;             /* fsck: check only the metadata */
    bool quick;                /* fsck: check only that blocks exist */
    bool allow_deletion;       /* scrub: end mass-deletion alarms */
    bool now;                  /* scrub, repair: start a pass now */
    bool once;                 /* top: print a single time */
    bool cancel;               /* node drain, node maintenance: end it */
    bool release;              /* backup: free the data kept for backups */
    bool yes;                  /* do not ask for consent */
    bool no_start;             /* cluster create, node join, disk */
    bool dry_run;              /* shards: only print the plan */
    bool no_wait;              /* shards: do not wait for the moves */
    bool recursive;            /* policy: apply recursively */
    bool read_only;            /* client add, s3 user add */
    bool has_owner;            /* uid and gid were given */
    bool sets_ops, sets_bytes; /* client limit: ops, bytes were given */
};

/* Parse the command line. `*ret_arguments` is always set, and the caller
 * releases it with arguments_clear().
 *
 * Errors, described in `msg`: -EINVAL, -ENOMEM */
MUST_CHECK int arguments_parse(int argc,
                               char *const *argv,
                               struct arguments *ret_arguments,
                               struct errmsg *msg);

void arguments_clear(struct arguments *arguments);
