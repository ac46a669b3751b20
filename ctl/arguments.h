/* The command line of `gabion`. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/tls/role.h"

enum command {
    COMMAND_HELP,
    COMMAND_VERSION,
    COMMAND_STATUS,
    COMMAND_TOP,
    COMMAND_DF,
    COMMAND_FSCK,
    COMMAND_SCRUB,
    COMMAND_REPAIR, /* also rebalance */
    COMMAND_NODE_ADD,
    COMMAND_NODE_DEAD,
    COMMAND_NODE_DRAIN,
    COMMAND_NODE_WEIGHT,
    COMMAND_NODE_REMOVE,
    COMMAND_NODE_LIST,
    COMMAND_NODE_TOKEN,
    COMMAND_NODE_JOIN,
    COMMAND_POLICY,
    COMMAND_CLIENT_ADD,
    COMMAND_CLIENT_LIST,
    COMMAND_CLIENT_RENEW,
    COMMAND_CLIENT_LIMIT,
    COMMAND_CLIENT_REMOVE,
    COMMAND_CLUSTER_CREATE,
    COMMAND_CLUSTER_SPREAD,
    COMMAND_IDENTITY,
    COMMAND_RECOVER, /* takes the arguments of gabion-storaged --recover */
    COMMAND_EXTRACT, /* arguments go to gabion-storaged */
    COMMAND_RESTORE, /* arguments go to gabion-storaged */
    COMMAND_BACKUP,
};

struct arguments {
    enum command command;
    /* Node addresses; the array and its strings are owned. For cluster create:
     * the new cluster's nodes. For node join: the nodes to contact. */
    char **seeds;
    size_t n_seeds;
    bool json;             /* print JSON */
    enum command about;    /* help: the topic; COMMAND_HELP: all commands */
    bool verbose;          /* status: list all shards */
    bool metadata;         /* fsck: check only the metadata */
    bool quick;            /* fsck: check only that blocks exist */
    bool allow_deletion;   /* scrub: end mass-deletion alarms */
    bool now;              /* scrub, repair: start a pass now */
    bool once;             /* top: print a single time */
    char *address;         /* owned: node add */
    uint32_t node;         /* other node commands; 0: not given */
    bool cancel;           /* node drain: cancel the drain */
    const char *identity;  /* borrowed: a file; NULL: none; see main.c */
    const char *authority; /* borrowed: a file; identity, client add, node token
                            */
    const char *token;     /* borrowed: node join */
    uint32_t valid_s;      /* node token */
    const char *client;    /* borrowed, validated: client commands */
    struct role role;      /* identity */
    char *subtree;         /* owned: client add; like "/home/ann"; NULL: all */
    bool read_only;        /* client add */
    uint32_t squash;       /* client add: as in cluster.proto */
    bool has_owner;        /* client add: uid and gid were given */
    uint32_t uid, gid;
    bool sets_ops, sets_bytes; /* client limit: ops, bytes were given */
    uint32_t ops;
    uint64_t bytes;
    /* Borrowed. policy: the file or directory. backup, identity, client add,
     * cluster create: the path to create. node join: the target directory. */
    const char *path;
    const char *policy; /* policy: borrowed, validated; NULL: show it */
    bool below;         /* policy: apply recursively */
    uint32_t zone;      /* node add */
    uint32_t weight;    /* node add, node weight */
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
