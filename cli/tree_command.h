/* The tree of commands of `gabion`: groups such as `node`, and subcommands such
 * as `node add`.
 *
 * A struct tree_group declares the operands, options and help of its commands,
 * and cli/command_list.h lists the groups. The manual page and the shell
 * completions are derived from the help. Unless its flags specify otherwise, a
 * command also takes --cluster, --identity and --json, and runs with a
 * connection to the cluster. */
#pragma once

#include <stdio.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/memory/arena.h"
#include "common/rpc/rpc_client.h"

constexpr unsigned TREE_OPERANDS_MAX = 3;
constexpr unsigned TREE_OPTIONS_MAX = 16;
constexpr size_t TREE_ANY_NUMBER = SIZE_MAX;

enum tree_exit {
    TREE_EXIT_SUCCESS = 0,
    TREE_EXIT_FAILURE = 1,  /* or the cluster is degraded */
    TREE_EXIT_CRITICAL = 2, /* the cluster is unreachable or at risk */
    TREE_EXIT_USAGE = 3,
};

enum tree_flag {
    /* These run without a connection. The seeds and the identity are: */
    TREE_SEEDS_REQUIRED = 1 << 0, /* found as usual */
    TREE_SEEDS_OPTIONAL = 1 << 1, /* found if a cluster is known */
    TREE_LOCAL = 1 << 2,          /* only those on the command line */
    TREE_UNCONNECTED = TREE_SEEDS_REQUIRED | TREE_SEEDS_OPTIONAL | TREE_LOCAL,

    TREE_NO_JSON = 1 << 3,
    TREE_NO_CLUSTER_OPTIONS = 1 << 4, /* neither --cluster nor --identity */
    /* The operands are paths in the filesystem, so "-" is valid. If no cluster
     * is specified, it is that of the first operand's mount. */
    TREE_ON_PATHS = 1 << 5,
    /* Parsing finds all usage errors: -EINVAL from `run` is a failure. */
    TREE_PRECHECKED = 1 << 6,
    /* All words, also --help, are operands that `run` passes to a program. */
    TREE_UNPARSED = 1 << 7,
    /* This subcommand follows the group's name, without the group's infix. */
    TREE_NO_INFIX = 1 << 8,
    TREE_READS_INPUT = 1 << 9, /* the operand "-" is standard input */
};

struct tree_call;

/* Validate one value, and store what it means in `call->request`.
 * Errors: -EINVAL, described in `msg`; -ENOMEM */
typedef int tree_parse_fn(struct tree_call *call,
                          const char *text,
                          struct errmsg *msg);

/* Any member may be left out. */
struct tree_command {
    const char *word; /* of a subcommand */
    /* What each required operand is, for the message that it is missing. */
    const char *required[TREE_OPERANDS_MAX];
    size_t n_optional; /* further operands, or TREE_ANY_NUMBER */
    /* "keep=" is --keep with a value, "dry-run" has none, and "R" is -R. */
    const char *options[TREE_OPTIONS_MAX];
    unsigned flags; /* enum tree_flag */

    /* Called for each operand; `call->n_operands` is its index. */
    tree_parse_fn *parse_operand;
    /* Check the whole command line before any node is contacted. It may change
     * `call->flags`. Errors: those of tree_parse_fn */
    int (*check)(struct tree_call *call, struct errmsg *msg);
    /* Returns an enum tree_exit, or an error for tree_call_fail() that is
     * described in `msg`. NULL: gabion-transfer has the command. */
    int (*run)(const struct tree_call *call, struct errmsg *msg);
};

struct tree_parser {
    const char *option; /* such as "keep" */
    tree_parse_fn *parse;
};

/* Each array may be NULL, and otherwise ends with a zeroed entry. */
struct tree_group {
    const char *name;
    const char *summary;            /* its line in `gabion --help` */
    const char *help;               /* its page; see cli/help_options.h */
    void (*print_help)(FILE *file); /* continues the page; may be NULL */
    unsigned flags;                 /* of all its commands */

    struct tree_command command; /* what runs without a subcommand */
    const struct tree_command *subcommands;
    const char *infix; /* a word before each subcommand, as in "s3 user add" */

    const struct tree_parser *parsers; /* called for each use of an option */
    size_t request_size;
};

/* One run of a command. Pointers are borrowed unless marked, and a copy of the
 * struct borrows everything. */
struct tree_call {
    const struct tree_group *group;
    const struct tree_command *command;
    unsigned flags;              /* of both */
    const char *const *operands; /* an optional one is NULL if not given */
    size_t n_operands;
    const char *values[TREE_OPTIONS_MAX]; /* see tree_call_option() */
    void *request; /* `request_size` bytes for parsed values, zeroed at first */
    bool json;
    bool is_parsed; /* tree_arguments_parse() has succeeded */

    char **seeds; /* owned, with its strings: addresses of nodes */
    size_t n_seeds;
    const char *identity;  /* the file that `rpc` uses, or NULL */
    const char *authority; /* see local_cluster_find_authority() */
    struct arena arena;    /* owned: what parsing allocates */

    struct rpc_client *rpc; /* NULL with TREE_UNCONNECTED, as is `map` */
    struct cluster_map *map;
    FILE *file;     /* for the result */
    FILE *progress; /* NULL: show none */
};

/* Find the command that `word`, which may be NULL, selects. Returns NULL after
 * an error, which is described in `msg`. */
const struct tree_command *tree_command_find(const struct tree_group *group,
                                             const char *word,
                                             struct errmsg *msg);

/* The index of the option `name` in `command->options`, or -1. */
int tree_command_option_index(const struct tree_command *command,
                              const char *name);

/* The last value of the option `name`, such as "keep". It is "" for an option
 * without a value, and NULL if the option was not given. */
const char *tree_call_option(const struct tree_call *call, const char *name);

/* Whether the option `name` was given. */
bool tree_call_has(const struct tree_call *call, const char *name);

/* Whether the call is of the subcommand `word`. */
bool tree_call_is(const struct tree_call *call, const char *word);

/* Where to show progress: NULL if a script may be capturing JSON. */
FILE *tree_call_progress_file(const struct tree_call *call);

/* Fetch the map from the seeds. The caller sets both results to NULL before,
 * and releases them even after a failure.
 * Errors, described in `msg`: -EHOSTUNREACH; others for tree_call_fail() */
MUST_CHECK int tree_call_connect(const struct tree_call *call,
                                 struct rpc_client **ret_rpc,
                                 struct cluster_map **ret_map,
                                 struct errmsg *msg);

/* Print the error `rc`, and return its exit status: 3 for -EINVAL, 2 for
 * -EHOSTUNREACH and -ETIMEDOUT, and 1 for others. An error of parsing has 3,
 * unless it is -EHOSTUNREACH. With --json, see cli/failure.h. */
int tree_call_fail(const struct tree_call *call,
                   int rc,
                   const struct errmsg *msg);

/* Release what the call owns. */
void tree_call_close(struct tree_call *call);
