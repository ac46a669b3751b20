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
    COMMAND_REPAIR, /* and rebalance */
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
    COMMAND_RECOVER, /* its arguments are those of gabion-storaged --recover */
    COMMAND_EXTRACT, /* likewise */
    COMMAND_RESTORE, /* likewise */
    COMMAND_BACKUP,
};

struct arguments {
    enum command command;
    char **seeds; /* owned, as each of its strings: addresses of nodes; for
                     cluster create those that it shall have, for node join
                     those to ask */
    size_t n_seeds;
    bool json;             /* answer for programs */
    enum command about;    /* help: of this command; COMMAND_HELP: of all */
    bool metadata;         /* fsck: of the metadata alone */
    bool quick;            /* fsck: only whether blocks are there */
    bool allow_deletion;   /* scrub: end mass-deletion alarms */
    bool now;              /* scrub, repair: begin */
    bool once;             /* top: print a single time */
    char *address;         /* owned: node add */
    uint32_t node;         /* the others of node; 0: not given */
    bool cancel;           /* node drain: no more */
    const char *identity;  /* borrowed: a file, NULL: nobody; see main.c */
    const char *authority; /* borrowed: a file; identity, client add, node token
                            */
    const char *token;     /* borrowed: node join */
    uint32_t valid_s;      /* node token */
    const char *client;    /* borrowed, checked: of client */
    struct role role;      /* identity */
    char *subtree;         /* owned: client add; like "/home/ann"; NULL: all */
    bool read_only;        /* client add */
    uint32_t squash;       /* client add: as in cluster.proto */
    bool sets_ops, sets_bytes; /* client limit: what follows is given */
    uint32_t ops;
    uint64_t bytes;
    const char *path;      /* borrowed: of policy; what backup, identity, client
                              add and cluster create make; node join: where to */
    const char *policy;    /* policy: borrowed, checked; NULL: show it */
    bool below;            /* policy: also of what is in the directory */
    uint32_t zone, weight; /* node add; the weight also of node weight, where 0
                              is: not given */
};

/* Understand the command line. `*ret_arguments` is always set and wants
 * arguments_clear().
 * Errors, told in `msg`: -EINVAL, -ENOMEM */
MUST_CHECK int arguments_parse(int argc,
                               char *const *argv,
                               struct arguments *ret_arguments,
                               struct errmsg *msg);

void arguments_clear(struct arguments *arguments);
