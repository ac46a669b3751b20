#include "ctl/arguments.h"

#include <errno.h>
#include <grp.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/command_line.h"
#include "common/config.h"
#include "common/object/policy.h"
#include "common/rpc_address.h"
#include "common/tls/join_token.h"
#include "ctl/join.h"
#include "proto/validate.h"

#define DEFAULT_PORT   "7700"
#define WEIGHT_DEFAULT 100u
#define WEIGHT_MAX     1000000u

/* ------------------------------------------------------------------- values */

/* Parse the first `length` bytes of `text` as an address, adding the default
 * port if it has none. The caller frees it. `what` labels it in `msg`. */
static int parse_address(const char *what,
                         const char *text,
                         size_t length,
                         char **ret_address,
                         struct errmsg *msg)
{
    static const char *const ports[] = { "", ":" DEFAULT_PORT };
    char target[RPC_TARGET_SIZE_MAX];
    char *address;

    for (size_t i = 0; i < sizeof ports / sizeof *ports; i++) {
        if (asprintf(&address, "%.*s%s", (int)length, text, ports[i]) < 0) {
            return -ENOMEM;
        }
        if (rpc_address_target(address, target) == 0) {
            *ret_address = address;
            return 0;
        }
        free(address);
    }
    errmsg_set(msg, "%s: invalid address '%.*s': expected HOST[:PORT]", what,
               (int)length, text);
    return -EINVAL;
}

static int add_seed(struct arguments *arguments,
                    const char *what,
                    const char *text,
                    size_t length,
                    struct errmsg *msg)
{
    int rc = ARRAY_GROW(&arguments->seeds, arguments->n_seeds);

    if (rc != 0) {
        return rc;
    }
    rc = parse_address(what, text, length,
                       &arguments->seeds[arguments->n_seeds], msg);
    arguments->n_seeds += rc == 0;
    return rc;
}

/* Add "HOST[:PORT][,HOST[:PORT]...]" to the seeds. */
static int add_seeds(struct arguments *arguments,
                     const char *list,
                     struct errmsg *msg)
{
    while (true) {
        size_t length = strcspn(list, ",");
        int rc = add_seed(arguments, "--cluster", list, length, msg);

        if (rc != 0 || list[length] == '\0') {
            return rc;
        }
        list += length + 1;
    }
}

static int parse_number(const char *what,
                        const char *text,
                        uint32_t min,
                        uint32_t max,
                        uint32_t *ret_number,
                        struct errmsg *msg)
{
    uint64_t number;

    if (config_parse_uint(text, min, max, &number) != 0) {
        errmsg_set(msg,
                   "invalid %s '%s': expected a number from %" PRIu32
                   " to %" PRIu32,
                   what, text, min, max);
        return -EINVAL;
    }
    *ret_number = (uint32_t)number;
    return 0;
}

/* Store the value of --path without redundant slashes. */
static int parse_subtree(const char *path,
                         struct arguments *arguments,
                         struct errmsg *msg)
{
    char *subtree = calloc(1, strlen(path) + 2);
    size_t length = 0;

    if (subtree == NULL) {
        return -ENOMEM;
    }
    free(arguments->subtree);
    arguments->subtree = subtree;
    for (const char *name = path; *name != '\0';) {
        size_t n = strcspn(name, "/");

        if (path[0] != '/' || (n == 1 && name[0] == '.') ||
            (n == 2 && name[0] == '.' && name[1] == '.')) {
            errmsg_set(msg,
                       "invalid --path '%s': expected an absolute path without "
                       ". or .., such as /home/ann",
                       path);
            return -EINVAL;
        }
        if (n > 0) {
            subtree[length++] = '/';
            memcpy(subtree + length, name, n);
            length += n;
        }
        name += n + (name[n] == '/');
    }
    return 0;
}

/* Parse a numeric id, or look up a user name on this machine. `*ret_gid` is the
 * user's primary group or, for a number, the same number. */
static bool parse_user(const char *text, uint32_t *ret_uid, uint32_t *ret_gid)
{
    const struct passwd *user;
    uint64_t id;

    if (config_parse_uint(text, 0, UINT32_MAX - 1, &id) == 0) {
        *ret_uid = *ret_gid = (uint32_t)id;
        return true;
    }
    /* cppcheck-suppress getpwnamCalled */
    user = getpwnam(text); /* NOLINT: one thread */
    if (user != NULL) {
        *ret_uid = user->pw_uid;
        *ret_gid = user->pw_gid;
    }
    return user != NULL;
}

static bool parse_group(const char *text, uint32_t *ret_gid)
{
    const struct group *group;
    uint64_t id;

    if (config_parse_uint(text, 0, UINT32_MAX - 1, &id) == 0) {
        *ret_gid = (uint32_t)id;
        return true;
    }
    /* cppcheck-suppress getgrnamCalled */
    group = getgrnam(text); /* NOLINT: one thread */
    if (group != NULL) {
        *ret_gid = group->gr_gid;
    }
    return group != NULL;
}

/* Parse "USER[:GROUP]". */
static int parse_owner(const char *text,
                       struct arguments *arguments,
                       struct errmsg *msg)
{
    const char *colon = strchrnul(text, ':');
    char *user = strndup(text, (size_t)(colon - text));

    if (user == NULL) {
        return -ENOMEM;
    }
    arguments->has_owner =
        parse_user(user, &arguments->uid, &arguments->gid) &&
        (*colon == '\0' || parse_group(colon + 1, &arguments->gid));
    free(user);
    if (!arguments->has_owner) {
        errmsg_set(msg,
                   "invalid --owner '%s': no such user or group on this "
                   "machine: give numeric ids, such as 1000:1000",
                   text);
        return -EINVAL;
    }
    return 0;
}

/* Parse a choice between two words. */
static int parse_either(const char *option,
                        const char *text,
                        const char *first,
                        const char *second,
                        bool *ret_is_second,
                        struct errmsg *msg)
{
    *ret_is_second = strcmp(text, second) == 0;
    if (!*ret_is_second && strcmp(text, first) != 0) {
        errmsg_set(msg, "invalid %s '%s': expected %s or %s", option, text,
                   first, second);
        return -EINVAL;
    }
    return 0;
}

static int parse_ops(const char *text, uint32_t *ret_ops, struct errmsg *msg)
{
    uint64_t ops;

    if (config_parse_uint(text, 0, UINT32_MAX, &ops) != 0 ||
        (ops != 0 && ops < CLIENT_OPS_MIN)) {
        errmsg_set(
            msg, "invalid --ops '%s': expected at least %u, or 0 for no limit",
            text, CLIENT_OPS_MIN);
        return -EINVAL;
    }
    *ret_ops = (uint32_t)ops;
    return 0;
}

static int parse_bytes(const char *text,
                       uint64_t *ret_bytes,
                       struct errmsg *msg)
{
    uint64_t bytes;

    if (config_parse_size(text, &bytes) != 0 ||
        (bytes != 0 &&
         (bytes < CLIENT_BYTES_MIN || bytes > CLIENT_BYTES_MAX))) {
        errmsg_set(msg,
                   "invalid --bytes '%s': expected a size from 1M to 1024T, or "
                   "0 for no limit",
                   text);
        return -EINVAL;
    }
    *ret_bytes = bytes;
    return 0;
}

static int parse_role(const char *text,
                      struct role *ret_role,
                      struct errmsg *msg)
{
    if (role_parse(text, ret_role) != 0 || ret_role->kind == ROLE_CLIENT) {
        errmsg_set(msg, "invalid role '%s': expected node/ID or admin/NAME",
                   text);
        return -EINVAL;
    }
    return 0;
}

static int check_name(const char *what, const char *name, struct errmsg *msg)
{
    if (!role_is_name(name)) {
        errmsg_set(msg,
                   "invalid %s name '%s': use up to %d letters, digits, "
                   "'-', '_' and '.'",
                   what, name, ROLE_NAME_SIZE - 1);
        return -EINVAL;
    }
    return 0;
}

static int check_policy(const char *text, struct errmsg *msg)
{
    bool is_encrypted;
    uint32_t k;
    uint32_t m;

    return policy_parse_full(text, &k, &m, &is_encrypted, msg);
}

/* ----------------------------------------------------------------- commands */

enum operand {
    ARG_NONE,
    ARG_PATH,
    ARG_FILE,
    ARG_DIR,
    ARG_CLIENT,
    ARG_USER,
    ARG_ROLE,
    ARG_ADDRESS,
    ARG_NODE,
    ARG_WEIGHT,
    ARG_POLICY,    /* optional */
    ARG_ADDRESSES, /* one or more */
    ARG_JOIN,      /* a token and addresses, in any order */
};

/* For the message that an operand is missing. */
static const char *const operand_names[] = {
    [ARG_PATH] = "a path on a Gabion mount",
    [ARG_FILE] = "the name of the identity file to create",
    [ARG_DIR] = "the name of the directory to create",
    [ARG_CLIENT] = "the client name",
    [ARG_USER] = "the user name",
    [ARG_ROLE] = "the role, node/ID or admin/NAME",
    [ARG_ADDRESS] = "the address of the new node",
    [ARG_NODE] = "the node id",
    [ARG_WEIGHT] = "the weight",
    [ARG_ADDRESSES] = "the addresses of all nodes",
    [ARG_JOIN] = "a join token and the address of a node",
};

#define OPERANDS_MAX 2u

/* The only group whose name has two words. */
#define S3_GROUP "s3 user"

struct syntax {
    const char *group; /* the words before the last one, or "" */
    const char *word;
    enum command command;
    enum operand operands[OPERANDS_MAX];
};

static const struct syntax commands[] = {
    { "", "version", COMMAND_VERSION, { ARG_NONE } },
    { "", "--version", COMMAND_VERSION, { ARG_NONE } },
    { "", "status", COMMAND_STATUS, { ARG_NONE } },
    { "", "top", COMMAND_TOP, { ARG_NONE } },
    { "", "df", COMMAND_DF, { ARG_NONE } },
    { "", "fsck", COMMAND_FSCK, { ARG_NONE } },
    { "", "scrub", COMMAND_SCRUB, { ARG_NONE } },
    { "", "repair", COMMAND_REPAIR, { ARG_NONE } },
    { "", "rebalance", COMMAND_REPAIR, { ARG_NONE } },
    { "", "policy", COMMAND_POLICY, { ARG_PATH, ARG_POLICY } },
    { "", "recover", COMMAND_RECOVER, { ARG_NONE } },
    { "", "extract", COMMAND_EXTRACT, { ARG_NONE } },
    { "", "backup", COMMAND_BACKUP, { ARG_DIR } },
    { "", "restore", COMMAND_RESTORE, { ARG_NONE } },
    { "", "identity", COMMAND_IDENTITY, { ARG_ROLE, ARG_FILE } },
    { "cluster", "create", COMMAND_CLUSTER_CREATE, { ARG_DIR, ARG_ADDRESSES } },
    { "cluster", "spread", COMMAND_CLUSTER_SPREAD, { ARG_NONE } },
    { "client", "list", COMMAND_CLIENT_LIST, { ARG_NONE } },
    { "client", "add", COMMAND_CLIENT_ADD, { ARG_CLIENT, ARG_FILE } },
    { "client", "renew", COMMAND_CLIENT_RENEW, { ARG_CLIENT, ARG_FILE } },
    { "client", "limit", COMMAND_CLIENT_LIMIT, { ARG_CLIENT } },
    { "client", "remove", COMMAND_CLIENT_REMOVE, { ARG_CLIENT } },
    { "node", "list", COMMAND_NODE_LIST, { ARG_NONE } },
    { "node", "token", COMMAND_NODE_TOKEN, { ARG_NODE } },
    { "node", "join", COMMAND_NODE_JOIN, { ARG_JOIN, ARG_JOIN } },
    { "node", "add", COMMAND_NODE_ADD, { ARG_ADDRESS } },
    { "node", "dead", COMMAND_NODE_DEAD, { ARG_NODE } },
    { "node", "drain", COMMAND_NODE_DRAIN, { ARG_NODE } },
    { "node", "remove", COMMAND_NODE_REMOVE, { ARG_NODE } },
    { "node", "weight", COMMAND_NODE_WEIGHT, { ARG_NODE, ARG_WEIGHT } },
    { S3_GROUP, "list", COMMAND_S3_USER_LIST, { ARG_NONE } },
    { S3_GROUP, "add", COMMAND_S3_USER_ADD, { ARG_USER } },
    { S3_GROUP, "show", COMMAND_S3_USER_SHOW, { ARG_USER } },
    { S3_GROUP, "rotate", COMMAND_S3_USER_ROTATE, { ARG_USER } },
    { S3_GROUP, "remove", COMMAND_S3_USER_REMOVE, { ARG_USER } },
};

/* Find a command or, if `word` is NULL, the first one of the group. Returns
 * NULL if there is none. */
static const struct syntax *find_command(const char *group, const char *word)
{
    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++) {
        if (strcmp(commands[i].group, group) == 0 &&
            (word == NULL || strcmp(commands[i].word, word) == 0)) {
            return &commands[i];
        }
    }
    return NULL;
}

/* The name that a group has if it begins with `word`. */
static const char *group_of(const char *word)
{
    return strcmp(word, "s3") == 0 ? S3_GROUP : word;
}

static int count_words(const char *group)
{
    return (*group != '\0') + (strchr(group, ' ') != NULL);
}

/* Find the command that the first words of argv name. Returns NULL after an
 * error. */
static const struct syntax *parse_command(int argc,
                                          char *const *argv,
                                          struct errmsg *msg)
{
    const char *group = group_of(argv[1]);
    const struct syntax *syntax = NULL;
    int last = count_words(group) + 1;

    if (*group == '\0' || strchr(argv[1], ' ') != NULL ||
        find_command(group, NULL) == NULL) {
        syntax = find_command("", argv[1]);
        if (syntax == NULL) {
            errmsg_set(msg, "unknown command '%s': see gabion --help", argv[1]);
        }
        return syntax;
    }
    if (last == 3 && argc > 2 && strcmp(argv[2], strchr(group, ' ') + 1) != 0) {
        last = 2;
    } else if (argc <= last) {
        errmsg_set(msg, "missing subcommand: see gabion %s --help", argv[1]);
        return NULL;
    } else {
        syntax = find_command(group, argv[last]);
    }
    if (syntax == NULL) {
        errmsg_set(msg, "unknown subcommand '%s': see gabion %s --help",
                   argv[last], argv[1]);
    }
    return syntax;
}

/* Parse "help [COMMAND]" or "[COMMAND] --help". */
static int parse_help(int argc,
                      char *const *argv,
                      struct arguments *arguments,
                      struct errmsg *msg)
{
    const char *topic = strcmp(argv[1], "help") != 0 ? argv[1]
                        : argc > 2                   ? argv[2]
                                                     : "";
    const struct syntax *syntax = find_command("", topic);

    arguments->command = COMMAND_HELP;
    if (topic[0] == '-' || topic[0] == '\0') {
        return 0;
    }
    if (syntax == NULL) {
        syntax = find_command(group_of(topic), NULL);
    }
    if (syntax == NULL) {
        errmsg_set(msg, "unknown command '%s': see gabion --help", topic);
        return -EINVAL;
    }
    arguments->help_topic = syntax->command;
    return 0;
}

/* ------------------------------------------------------------------ options */

/* Sets of commands. */
#define IN(name)    (UINT64_C(1) << COMMAND_##name)
#define IN_ALL      UINT64_MAX
#define ADD_CLIENTS (IN(CLIENT_ADD) | IN(S3_USER_ADD))
#define NEED_AUTHORITY \
    (IN(IDENTITY) | IN(NODE_TOKEN) | IN(CLIENT_ADD) | IN(CLIENT_RENEW))
#define NEED_NO_CLUSTER                                         \
    (IN(VERSION) | IN(POLICY) | IN(IDENTITY) | IN(NODE_TOKEN) | \
     IN(NODE_JOIN) | IN(CLUSTER_CREATE))

static bool is_in(enum command command, uint64_t set)
{
    return (set >> command & 1) != 0;
}

/* The keys only connect this table to take_option(). -R is the only short
 * option. */
static const struct {
    const char *name;
    int key;
    bool has_value;
    uint64_t commands;
} options[] = {
    { "cluster", 'c', true, IN_ALL },
    { "identity", 'i', true, IN_ALL },
    { "json", 'j', false, IN_ALL & ~(IN(TOP) | IN(BACKUP)) },
    { "authority", 'a', true, NEED_AUTHORITY },
    { "verbose", 'v', false, IN(STATUS) },
    { "once", '1', false, IN(TOP) },
    { "metadata", 'M', false, IN(FSCK) },
    { "quick", 'q', false, IN(FSCK) },
    { "now", 'n', false, IN(SCRUB) | IN(REPAIR) },
    { "allow-deletion", 'D', false, IN(SCRUB) },
    { "zone", 'z', true, IN(NODE_ADD) },
    { "weight", 'w', true, IN(NODE_ADD) },
    { "cancel", 'C', false, IN(NODE_DRAIN) },
    { "valid", 'V', true, IN(NODE_TOKEN) },
    { "dir", 'd', true, IN(NODE_JOIN) },
    { "path", 'p', true, ADD_CLIENTS },
    { "owner", 'O', true, ADD_CLIENTS },
    { "mode", 'm', true, ADD_CLIENTS },
    { "squash", 's', true, ADD_CLIENTS },
    { "ops", 'o', true, IN(CLIENT_LIMIT) },
    { "bytes", 'b', true, IN(CLIENT_LIMIT) },
};

#define N_OPTIONS (sizeof options / sizeof *options)

static void take_flag(struct arguments *arguments, int key)
{
    arguments->json |= key == 'j';
    arguments->verbose |= key == 'v';
    arguments->once |= key == '1';
    arguments->metadata |= key == 'M';
    arguments->quick |= key == 'q';
    arguments->now |= key == 'n';
    arguments->allow_deletion |= key == 'D';
    arguments->cancel |= key == 'C';
    arguments->recursive |= key == 'R';
}

static int take_option(struct arguments *arguments,
                       int key,
                       const char *value,
                       struct errmsg *msg)
{
    bool is_all;
    int rc;

    switch (key) {
    case 'c':
        return add_seeds(arguments, value, msg);
    case 'i':
        arguments->identity = value;
        return 0;
    case 'a':
        arguments->authority = value;
        return 0;
    case 'z':
        return parse_number("--zone", value, 0, UINT32_MAX, &arguments->zone,
                            msg);
    case 'w':
        return parse_number("--weight", value, 1, WEIGHT_MAX,
                            &arguments->weight, msg);
    case 'V':
        return parse_number("--valid", value, 1, JOIN_TOKEN_VALID_S_MAX,
                            &arguments->valid_s, msg);
    case 'd':
        arguments->path = value;
        return 0;
    case 'p':
        return parse_subtree(value, arguments, msg);
    case 'O':
        return parse_owner(value, arguments, msg);
    case 'm':
        return parse_either("--mode", value, "rw", "ro", &arguments->read_only,
                            msg);
    case 's':
        rc = parse_either("--squash", value, "root", "all", &is_all, msg);
        arguments->squash =
            is_all ? GABION__SQUASH__SQUASH_ALL : GABION__SQUASH__SQUASH_ROOT;
        return rc;
    case 'o':
        arguments->sets_ops = true;
        return parse_ops(value, &arguments->ops, msg);
    case 'b':
        arguments->sets_bytes = true;
        return parse_bytes(value, &arguments->bytes, msg);
    default:
        take_flag(arguments, key);
        return 0;
    }
}

/* ----------------------------------------------------------------- operands */

/* The kind of a command's operand number `index`. */
static enum operand operand_at(const struct syntax *syntax, size_t index)
{
    enum operand last = syntax->operands[OPERANDS_MAX - 1];

    if (index < OPERANDS_MAX) {
        return syntax->operands[index];
    }
    return last == ARG_ADDRESSES || last == ARG_JOIN ? last : ARG_NONE;
}

static int take_operand(struct arguments *arguments,
                        enum operand operand,
                        const char *word,
                        struct errmsg *msg)
{
    struct join_token token;

    /* "-" does not stand for standard output here, so do not create it. */
    switch (strcmp(word, "-") != 0 ? operand : ARG_NONE) {
    case ARG_PATH:
    case ARG_FILE:
    case ARG_DIR:
        arguments->path = word;
        return 0;
    case ARG_CLIENT:
    case ARG_USER:
        arguments->client = word;
        return check_name(operand == ARG_USER ? "user" : "client", word, msg);
    case ARG_ROLE:
        return parse_role(word, &arguments->role, msg);
    case ARG_ADDRESS:
        return parse_address("node add", word, strlen(word),
                             &arguments->address, msg);
    case ARG_NODE:
        return parse_number("node id", word, 1, UINT16_MAX, &arguments->node,
                            msg);
    case ARG_WEIGHT:
        return parse_number("weight", word, 1, WEIGHT_MAX, &arguments->weight,
                            msg);
    case ARG_POLICY:
        arguments->policy = word;
        return check_policy(word, msg);
    case ARG_ADDRESSES:
        return add_seed(arguments, "cluster create", word, strlen(word), msg);
    case ARG_JOIN:
        if (arguments->token == NULL &&
            join_token_parse(word, &token, NULL) == 0) {
            arguments->token = word;
            return 0;
        }
        return add_seed(arguments, "node join", word, strlen(word), msg);
    default:
        errmsg_set(msg, "unexpected argument '%s': see --help", word);
        return -EINVAL;
    }
}

/* Whether the command line may end before an operand of this kind. --cluster
 * can supply the addresses. */
static bool is_optional(const struct arguments *arguments, enum operand operand)
{
    if (operand == ARG_ADDRESSES || operand == ARG_JOIN) {
        return arguments->n_seeds > 0 &&
               (operand == ARG_ADDRESSES || arguments->token != NULL);
    }
    return operand == ARG_NONE || operand == ARG_POLICY;
}

/* --------------------------------------------------------- the command line */

/* Parse what follows the command, whose last word is argv[0]. */
static int parse_words(const struct syntax *syntax,
                       int argc,
                       char *const *argv,
                       struct arguments *arguments,
                       struct errmsg *msg)
{
    struct option allowed[N_OPTIONS + 1] = { 0 };
    struct command_line line;
    size_t n_operands = 0;
    enum operand next = operand_at(syntax, 0);
    int key;

    for (size_t i = 0, n = 0; i < N_OPTIONS; i++) {
        if (is_in(syntax->command, options[i].commands)) {
            allowed[n++] =
                (struct option){ options[i].name,
                                 options[i].has_value ? required_argument
                                                      : no_argument,
                                 NULL, options[i].key };
        }
    }
    command_line_init(&line, argc, argv,
                      syntax->command == COMMAND_POLICY ? "R" : "", allowed);
    while ((key = command_line_next(&line, msg)) > 0) {
        int rc;

        if (key == COMMAND_LINE_OPERAND) {
            rc = take_operand(arguments, next, line.value, msg);
            next = operand_at(syntax, ++n_operands);
        } else {
            rc = take_option(arguments, key, line.value, msg);
        }
        if (rc != 0) {
            return rc;
        }
    }
    if (key == 0 && !is_optional(arguments, next)) {
        errmsg_set(msg, "missing argument: %s", operand_names[next]);
        return -EINVAL;
    }
    return key;
}

/* Check the options that require or exclude something else. */
static int check_options(const struct arguments *arguments, struct errmsg *msg)
{
    const char *error = NULL;

    if (is_in(arguments->command, NEED_AUTHORITY) &&
        arguments->authority == NULL) {
        error = "missing --authority FILE: give the cluster's authority.pem";
    } else if (arguments->metadata && arguments->quick) {
        error = "--metadata and --quick cannot be combined";
    } else if (arguments->command == COMMAND_CLIENT_ADD &&
               arguments->has_owner &&
               (arguments->subtree == NULL || *arguments->subtree == '\0')) {
        error = "--owner needs --path with a directory to create";
    } else if (arguments->recursive && arguments->policy == NULL) {
        error = "-R needs a policy to set";
    } else {
        return 0;
    }
    errmsg_set(msg, "%s", error);
    return -EINVAL;
}

/* Take the defaults for --cluster and --identity from the environment. */
static int read_environment(struct arguments *arguments, struct errmsg *msg)
{
    const char *cluster = getenv("GABION_CLUSTER");   /* NOLINT: one thread */
    const char *identity = getenv("GABION_IDENTITY"); /* NOLINT: one thread */

    if (arguments->identity == NULL && identity != NULL && *identity != '\0') {
        arguments->identity = identity;
    }
    if (arguments->n_seeds > 0) {
        return 0;
    }
    if (cluster == NULL || *cluster == '\0') {
        errmsg_set(msg, "no cluster specified: give --cluster HOST[:PORT], or "
                        "set GABION_CLUSTER");
        return -EINVAL;
    }
    return add_seeds(arguments, cluster, msg);
}

int arguments_parse(int argc,
                    char *const *argv,
                    struct arguments *ret_arguments,
                    struct errmsg *msg)
{
    const struct syntax *syntax;
    int n_words;
    int rc;

    *ret_arguments = (struct arguments){ .valid_s = JOIN_VALID_S };
    if (argc < 2) {
        errmsg_set(msg, "missing command: see gabion --help");
        return -EINVAL;
    }
    if (strcmp(argv[1], "help") == 0 || command_line_has_help(argc, argv)) {
        return parse_help(argc, argv, ret_arguments, msg);
    }
    syntax = parse_command(argc, argv, msg);
    if (syntax == NULL) {
        return -EINVAL;
    }
    ret_arguments->command = syntax->command;
    ret_arguments->weight =
        syntax->command == COMMAND_NODE_ADD ? WEIGHT_DEFAULT : 0;
    if (is_in(syntax->command, IN(RECOVER) | IN(EXTRACT) | IN(RESTORE))) {
        return 0; /* gabion-storaged parses the rest */
    }
    n_words = count_words(syntax->group) + 1;
    rc =
        parse_words(syntax, argc - n_words, argv + n_words, ret_arguments, msg);
    if (rc == 0) {
        rc = check_options(ret_arguments, msg);
    }
    if (rc == 0 && !is_in(syntax->command, NEED_NO_CLUSTER)) {
        rc = read_environment(ret_arguments, msg);
    }
    if (rc == -ENOMEM) {
        errmsg_set(msg, "%s", err_text(rc));
    }
    return rc;
}

void arguments_clear(struct arguments *arguments)
{
    for (size_t i = 0; i < arguments->n_seeds; i++) {
        free(arguments->seeds[i]);
    }
    free(arguments->seeds);
    free(arguments->address);
    free(arguments->subtree);
    memset(arguments, 0, sizeof *arguments);
}
