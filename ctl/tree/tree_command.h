/* The commands of `gabion` that work on directory trees. Each group describes
 * its own operands, options and help page. All of them also take --cluster,
 * --identity and --json. */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

#define TREE_OPERANDS_MAX 3u
#define TREE_OPTIONS_MAX  16u

struct tree_call;

struct tree_command {
    const char *word; /* "" in a group without subcommands */
    /* What each required operand is, for the message that it is missing. If no
     * cluster is specified, it is that of the first operand's mount. */
    const char *required[TREE_OPERANDS_MAX];
    size_t n_optional; /* further operands */
    /* Long options: "keep=" has a value, "dry-run" has none. */
    const char *options[TREE_OPTIONS_MAX];

    /* Errors, described in `msg`, select the exit status: -EINVAL 3;
     * -EHOSTUNREACH and -ETIMEDOUT 2; others 1. NULL: gabion-transfer has the
     * command. */
    int (*run)(const struct tree_call *call, struct errmsg *msg);
};

struct tree_group {
    const char *name;
    const char *help; /* its page; see ctl/util/help_options.h */
    const struct tree_command *commands;
    size_t n_commands;
};

/* One run of a command. All pointers are borrowed. */
struct tree_call {
    const struct tree_group *group;
    const struct tree_command *command;
    const char *operands[TREE_OPERANDS_MAX]; /* NULL: not given */
    const char *values[TREE_OPTIONS_MAX];    /* see tree_call_option() */
    bool json;

    struct rpc_client *rpc;
    struct cluster_map *map;
    const char *identity; /* the file that `rpc` uses, or NULL */
    FILE *file;           /* for the result */
    FILE *progress;       /* NULL: show none */
};

/* All groups, followed by NULL. */
extern const struct tree_group *const tree_groups[];

/* The group with this name, or NULL. */
const struct tree_group *tree_group_find(const char *name);

/* Find the command that `word`, which may be NULL, selects. Returns NULL after
 * an error, which is described in `msg`. */
const struct tree_command *tree_command_find(const struct tree_group *group,
                                             const char *word,
                                             struct errmsg *msg);

/* The value of the option `name`, such as "keep". It is "" for an option
 * without a value, and NULL if the option was not given. */
const char *tree_call_option(const struct tree_call *call, const char *name);
