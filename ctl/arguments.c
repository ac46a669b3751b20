#include "ctl/arguments.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/config.h"
#include "common/object/policy.h"
#include "common/rpc_address.h"
#include "common/tls/join_token.h"
#include "ctl/join.h"
#include "proto/validate.h"

#define DEFAULT_PORT   "7700"
#define WEIGHT_DEFAULT 100u
#define WEIGHT_MAX     1000000u

/* The address that the first `length` bytes of `text` are, to be freed; without
 * a port it is that of nodes by default. `what` names it in `msg`. */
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
    errmsg_set(msg, "%s: '%.*s' is not an address like host:port", what,
               (int)length, text);
    return -EINVAL;
}

/* `what` has named it. */
static int add_seed(struct arguments *arguments,
                    const char *what,
                    const char *text,
                    size_t length,
                    struct errmsg *msg)
{
    char **seeds =
        reallocarray(arguments->seeds, arguments->n_seeds + 1, sizeof *seeds);
    int rc;

    if (seeds == NULL) {
        return -ENOMEM;
    }
    arguments->seeds = seeds;
    rc = parse_address(what, text, length, &seeds[arguments->n_seeds], msg);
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

    if (text == NULL || config_parse_uint(text, min, max, &number) != 0) {
        errmsg_set(msg, "%s needs a number of %" PRIu32 "..%" PRIu32, what, min,
                   max);
        return -EINVAL;
    }
    *ret_number = (uint32_t)number;
    return 0;
}

/* Whether the command is about a node that is there. */
static bool needs_node(enum command command)
{
    return command == COMMAND_NODE_TOKEN || command == COMMAND_NODE_DEAD ||
           command == COMMAND_NODE_DRAIN || command == COMMAND_NODE_WEIGHT ||
           command == COMMAND_NODE_REMOVE;
}

/* Take a word of "policy PATH [POLICY]". */
static int take_policy(struct arguments *arguments,
                       const char *word,
                       struct errmsg *msg)
{
    bool is_encrypted;
    uint32_t k;
    uint32_t m;

    if (arguments->path == NULL) {
        arguments->path = word;
        return 0;
    }
    arguments->policy = word;
    return policy_parse_choice(word, &k, &m, &is_encrypted, msg);
}

/* Take a word of "identity ROLE FILE". */
static int take_identity(struct arguments *arguments,
                         const char *word,
                         struct errmsg *msg)
{
    if (arguments->role.name[0] != '\0' || arguments->role.id != 0) {
        arguments->path = word;
        return 0;
    }
    if (role_parse(word, &arguments->role) != 0 ||
        arguments->role.kind == ROLE_CLIENT) {
        errmsg_set(msg, "'%s' is neither node/ID nor admin/NAME", word);
        return -EINVAL;
    }
    return 0;
}

/* Whether the command makes an identity for a client. */
static bool makes_client(enum command command)
{
    return command == COMMAND_CLIENT_ADD || command == COMMAND_CLIENT_RENEW;
}

static bool names_client(enum command command)
{
    return makes_client(command) || command == COMMAND_CLIENT_REMOVE ||
           command == COMMAND_CLIENT_LIMIT;
}

static int check_client(const char *name, struct errmsg *msg)
{
    if (!role_is_name(name)) {
        errmsg_set(msg,
                   "'%s' is no name for a client: up to %d letters, digits and "
                   "-_.",
                   name, ROLE_NAME_SIZE - 1);
        return -EINVAL;
    }
    return 0;
}

/* Take a word of "node join HOST... TOKEN": no token is an address, and the
 * other way round, so that their order does not matter. */
static int take_join(struct arguments *arguments,
                     const char *word,
                     struct errmsg *msg)
{
    struct join_token token;

    if (arguments->token == NULL && join_token_parse(word, &token, NULL) == 0) {
        arguments->token = word;
        return 0;
    }
    return add_seed(arguments, "node join", word, strlen(word), msg);
}

/* Take a word that is no option: a path, a policy, a node, or a weight. */
static int take_word(struct arguments *arguments,
                     const char *word,
                     struct errmsg *msg)
{
    if (arguments->command == COMMAND_POLICY && arguments->policy == NULL) {
        return take_policy(arguments, word, msg);
    }
    if (arguments->command == COMMAND_IDENTITY && arguments->path == NULL) {
        return take_identity(arguments, word, msg);
    }
    if (names_client(arguments->command) && arguments->client == NULL) {
        arguments->client = word;
        return check_client(word, msg);
    }
    if ((makes_client(arguments->command) ||
         arguments->command == COMMAND_BACKUP) &&
        arguments->path == NULL) {
        arguments->path = word;
        return 0;
    }
    if (arguments->command == COMMAND_CLUSTER_CREATE) {
        if (arguments->path != NULL) {
            return add_seed(arguments, "cluster create", word, strlen(word),
                            msg);
        }
        arguments->path = word;
        return 0;
    }
    if (arguments->command == COMMAND_NODE_JOIN) {
        return take_join(arguments, word, msg);
    }
    if (arguments->command == COMMAND_NODE_ADD && arguments->address == NULL) {
        return parse_address("node add", word, strlen(word),
                             &arguments->address, msg);
    }
    if (needs_node(arguments->command) && arguments->node == 0) {
        return parse_number("the id of a node", word, 1, UINT16_MAX,
                            &arguments->node, msg);
    }
    if (arguments->command == COMMAND_NODE_WEIGHT && arguments->weight == 0) {
        return parse_number("the weight of a node", word, 1, WEIGHT_MAX,
                            &arguments->weight, msg);
    }
    errmsg_set(msg, "unknown argument '%s': see gabion --help", word);
    return -EINVAL;
}

/* Take an option that is there or not. False: it is none of this command. */
static bool take_flag(struct arguments *arguments, const char *word)
{
    const struct {
        const char *word;
        enum command command;
        bool *flag;
    } flags[] = {
        { "--metadata", COMMAND_FSCK, &arguments->metadata },
        { "--quick", COMMAND_FSCK, &arguments->quick },
        { "--now", COMMAND_SCRUB, &arguments->now },
        { "--allow-deletion", COMMAND_SCRUB, &arguments->allow_deletion },
        { "--now", COMMAND_REPAIR, &arguments->now },
        { "--once", COMMAND_TOP, &arguments->once },
        { "--cancel", COMMAND_NODE_DRAIN, &arguments->cancel },
        { "-R", COMMAND_POLICY, &arguments->below },
    };

    if (strcmp(word, "--json") == 0 && arguments->command != COMMAND_TOP &&
        arguments->command != COMMAND_BACKUP) {
        arguments->json = true;
        return true;
    }
    for (size_t i = 0; i < sizeof flags / sizeof *flags; i++) {
        if (strcmp(word, flags[i].word) == 0 &&
            arguments->command == flags[i].command) {
            *flags[i].flag = true;
            return true;
        }
    }
    return false;
}

/* Errors: -EINVAL, -ENOMEM */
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
                       "--path '%s': give the way from the top of the "
                       "filesystem, like /home/ann",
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

/* One of the words, by its place in the list that ends with NULL. */
static int parse_choice(const char *option,
                        const char *word,
                        const char *const *words,
                        uint32_t *ret_place,
                        struct errmsg *msg)
{
    for (uint32_t i = 0; words[i] != NULL; i++) {
        if (strcmp(words[i], word) == 0) {
            *ret_place = i;
            return 0;
        }
    }
    errmsg_set(msg, "%s is %s or %s, not '%s'", option, words[0], words[1],
               word);
    return -EINVAL;
}

/* Take an option that confines a new client. `*ret_rc` is what came of it;
 * false: it is another one. */
static bool take_confines(int argc,
                          char *const *argv,
                          int *i,
                          struct arguments *arguments,
                          int *ret_rc,
                          struct errmsg *msg)
{
    static const char *const modes[] = { "rw", "ro", NULL };
    static const char *const squashes[] = { "root", "all", NULL };
    const char *value = config_option_value(argc, argv, i, "--path");
    uint32_t place = 0;

    if (value != NULL) {
        *ret_rc = parse_subtree(value, arguments, msg);
        return true;
    }
    value = config_option_value(argc, argv, i, "--mode");
    if (value != NULL) {
        *ret_rc = parse_choice("--mode", value, modes, &place, msg);
        arguments->read_only = place == 1;
        return true;
    }
    value = config_option_value(argc, argv, i, "--squash");
    if (value != NULL) {
        *ret_rc = parse_choice("--squash", value, squashes, &place, msg);
        arguments->squash = place + 1;
        return true;
    }
    return false;
}

/* Likewise one of client limit. */
static bool take_limit(int argc,
                       char *const *argv,
                       int *i,
                       struct arguments *arguments,
                       int *ret_rc,
                       struct errmsg *msg)
{
    const char *value = config_option_value(argc, argv, i, "--ops");
    uint64_t number = 0;

    if (value != NULL) {
        *ret_rc = config_parse_uint(value, 0, UINT32_MAX, &number);
        if (*ret_rc != 0 || (number != 0 && number < CLIENT_OPS_MIN)) {
            errmsg_set(msg, "--ops needs a number from %u, or 0 for no limit",
                       CLIENT_OPS_MIN);
            *ret_rc = -EINVAL;
        }
        arguments->sets_ops = true;
        arguments->ops = (uint32_t)number;
        return true;
    }
    value = config_option_value(argc, argv, i, "--bytes");
    if (value != NULL) {
        *ret_rc = config_parse_size(value, &number);
        if (*ret_rc != 0 || (number != 0 && (number < CLIENT_BYTES_MIN ||
                                             number > CLIENT_BYTES_MAX))) {
            errmsg_set(msg, "--bytes needs a size from 1M, such as 20M, or 0 "
                            "for no limit");
            *ret_rc = -EINVAL;
        }
        arguments->sets_bytes = true;
        arguments->bytes = number;
        return true;
    }
    return false;
}

/* Take an option of a command, or another word; `*i` moves to its last one. */
static int take_option(int argc,
                       char *const *argv,
                       int *i,
                       struct arguments *arguments,
                       struct errmsg *msg)
{
    const char *word = argv[*i];
    const char *value = config_option_value(argc, argv, i, "--cluster");
    int rc = 0;

    if (value != NULL) {
        return add_seeds(arguments, value, msg);
    }
    value = config_option_value(argc, argv, i, "--identity");
    if (value != NULL) {
        arguments->identity = value;
        return 0;
    }
    if (arguments->command == COMMAND_IDENTITY ||
        arguments->command == COMMAND_NODE_TOKEN ||
        makes_client(arguments->command)) {
        value = config_option_value(argc, argv, i, "--authority");
        if (value != NULL) {
            arguments->authority = value;
            return 0;
        }
    }
    if (arguments->command == COMMAND_NODE_TOKEN) {
        value = config_option_value(argc, argv, i, "--valid");
        if (value != NULL) {
            return parse_number("--valid", value, 1, JOIN_TOKEN_VALID_S_MAX,
                                &arguments->valid_s, msg);
        }
    }
    if (arguments->command == COMMAND_NODE_JOIN) {
        value = config_option_value(argc, argv, i, "--dir");
        if (value != NULL) {
            arguments->path = value;
            return 0;
        }
    }
    if (arguments->command == COMMAND_CLIENT_ADD &&
        take_confines(argc, argv, i, arguments, &rc, msg)) {
        return rc;
    }
    if (arguments->command == COMMAND_CLIENT_LIMIT &&
        take_limit(argc, argv, i, arguments, &rc, msg)) {
        return rc;
    }
    if (arguments->command == COMMAND_NODE_ADD) {
        value = config_option_value(argc, argv, i, "--zone");
        if (value != NULL) {
            return parse_number("--zone", value, 0, UINT32_MAX,
                                &arguments->zone, msg);
        }
        value = config_option_value(argc, argv, i, "--weight");
        if (value != NULL) {
            return parse_number("--weight", value, 1, WEIGHT_MAX,
                                &arguments->weight, msg);
        }
    }
    if (take_flag(arguments, word)) {
        return 0;
    }
    if (word[0] == '-') {
        errmsg_set(msg, "unknown option '%s': see gabion --help", word);
        return -EINVAL;
    }
    return take_word(arguments, word, msg);
}

struct command_name {
    const char *group; /* the word before, or "" */
    const char *word;
    enum command command;
};

static const struct command_name names[] = {
    { "", "version", COMMAND_VERSION },
    { "", "--version", COMMAND_VERSION },
    { "", "status", COMMAND_STATUS },
    { "", "top", COMMAND_TOP },
    { "", "df", COMMAND_DF },
    { "", "fsck", COMMAND_FSCK },
    { "", "scrub", COMMAND_SCRUB },
    { "", "repair", COMMAND_REPAIR },
    { "", "rebalance", COMMAND_REPAIR },
    { "", "policy", COMMAND_POLICY },
    { "", "recover", COMMAND_RECOVER },
    { "", "extract", COMMAND_EXTRACT },
    { "", "backup", COMMAND_BACKUP },
    { "", "restore", COMMAND_RESTORE },
    { "", "identity", COMMAND_IDENTITY },
    { "cluster", "create", COMMAND_CLUSTER_CREATE },
    { "cluster", "spread", COMMAND_CLUSTER_SPREAD },
    { "client", "list", COMMAND_CLIENT_LIST },
    { "client", "add", COMMAND_CLIENT_ADD },
    { "client", "renew", COMMAND_CLIENT_RENEW },
    { "client", "limit", COMMAND_CLIENT_LIMIT },
    { "client", "remove", COMMAND_CLIENT_REMOVE },
    { "node", "list", COMMAND_NODE_LIST },
    { "node", "token", COMMAND_NODE_TOKEN },
    { "node", "join", COMMAND_NODE_JOIN },
    { "node", "add", COMMAND_NODE_ADD },
    { "node", "dead", COMMAND_NODE_DEAD },
    { "node", "drain", COMMAND_NODE_DRAIN },
    { "node", "remove", COMMAND_NODE_REMOVE },
    { "node", "weight", COMMAND_NODE_WEIGHT },
};

/* The command of this name, or, for a NULL `word`, the first one of the group;
 * NULL: there is none. */
static const struct command_name *find_name(const char *group, const char *word)
{
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (strcmp(names[i].group, group) == 0 &&
            (word == NULL || strcmp(names[i].word, word) == 0)) {
            return &names[i];
        }
    }
    return NULL;
}

/* The command that begins the words, of which it has `*ret_n`. */
static int find_command(int argc,
                        char *const *argv,
                        enum command *ret_command,
                        int *ret_n,
                        struct errmsg *msg)
{
    bool is_group = *argv[1] != '\0' && find_name(argv[1], NULL) != NULL;
    const char *word = is_group ? argv[argc > 2 ? 2 : 1] : argv[1];
    const struct command_name *name = find_name(is_group ? argv[1] : "", word);

    if (name == NULL && is_group) {
        errmsg_set(msg, "%s what? see gabion %s --help", argv[1], argv[1]);
        return -EINVAL;
    }
    if (name == NULL) {
        errmsg_set(msg, "unknown command '%s': see gabion --help", word);
        return -EINVAL;
    }
    *ret_command = name->command;
    *ret_n = is_group ? 2 : 1;
    return 0;
}

/* Whether the command is gabion-storaged's, as are its arguments. */
static bool is_offline(enum command command)
{
    return command == COMMAND_RECOVER || command == COMMAND_EXTRACT ||
           command == COMMAND_RESTORE;
}

/* Whether help is wanted: "help", or "--help" anywhere behind a command that
 * understands its words here. */
static bool wants_help(int argc, char *const *argv)
{
    if (strcmp(argv[1], "help") == 0) {
        return true;
    }
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0) {
            return true;
        }
    }
    return false;
}

/* The command that "help COMMAND" or "COMMAND --help" is about. */
static int take_topic(int argc,
                      char *const *argv,
                      struct arguments *arguments,
                      struct errmsg *msg)
{
    const char *topic = strcmp(argv[1], "help") != 0 ? argv[1]
                        : argc > 2                   ? argv[2]
                                                     : "";
    const struct command_name *name = find_name("", topic);

    arguments->command = COMMAND_HELP;
    if (topic[0] == '-' || topic[0] == '\0') {
        return 0;
    }
    if (name == NULL) {
        name = find_name(topic, NULL);
    }
    if (name == NULL) {
        errmsg_set(msg, "unknown command '%s': see gabion --help", topic);
        return -EINVAL;
    }
    arguments->about = name->command;
    return 0;
}

static int check_policy(const struct arguments *arguments, struct errmsg *msg)
{
    if (arguments->path == NULL ||
        (arguments->below && arguments->policy == NULL)) {
        errmsg_set(msg, arguments->path == NULL
                            ? "policy of what? give a path on a mount"
                            : "-R needs a policy to set");
        return -EINVAL;
    }
    return 0;
}

static int check_creation(const struct arguments *arguments, struct errmsg *msg)
{
    if (arguments->command == COMMAND_CLUSTER_CREATE &&
        (arguments->path == NULL || arguments->n_seeds == 0)) {
        errmsg_set(msg, "cluster create needs a new directory, and the "
                        "addresses of all nodes");
        return -EINVAL;
    }
    if (arguments->command == COMMAND_IDENTITY &&
        (arguments->path == NULL || arguments->authority == NULL)) {
        errmsg_set(msg, "identity needs a role, a new file, and --authority");
        return -EINVAL;
    }
    if (arguments->command == COMMAND_NODE_TOKEN &&
        (arguments->node == 0 || arguments->authority == NULL)) {
        errmsg_set(msg, "node token needs the id of a node, and --authority");
        return -EINVAL;
    }
    if (arguments->command == COMMAND_NODE_JOIN &&
        (arguments->token == NULL || arguments->n_seeds == 0)) {
        errmsg_set(msg, "node join needs the node that lets others in, and a "
                        "join token, all of it");
        return -EINVAL;
    }
    return 0;
}

/* Whoever has one cluster need not name it each time. */
static int find_cluster(struct arguments *arguments, struct errmsg *msg)
{
    const char *known = getenv("GABION_CLUSTER"); /* NOLINT: one thread */
    const char *who = getenv("GABION_IDENTITY");  /* NOLINT: likewise */

    if (arguments->identity == NULL && who != NULL && *who != '\0') {
        arguments->identity = who;
    }
    if (arguments->n_seeds > 0) {
        return 0;
    }
    if (known == NULL || *known == '\0') {
        errmsg_set(msg, "which cluster? give --cluster host:port of a node, or "
                        "set GABION_CLUSTER");
        return -EINVAL;
    }
    return add_seeds(arguments, known, msg);
}

/* Whether nothing is missing. */
static int check_arguments(const struct arguments *arguments,
                           struct errmsg *msg)
{
    if (arguments->metadata && arguments->quick) {
        errmsg_set(msg, "--metadata checks no data, --quick is about data");
        return -EINVAL;
    }
    if (makes_client(arguments->command) &&
        (arguments->path == NULL || arguments->authority == NULL)) {
        errmsg_set(msg, "that needs a name, a new file, and --authority");
        return -EINVAL;
    }
    if (arguments->command == COMMAND_BACKUP && arguments->path == NULL) {
        errmsg_set(msg, "backup needs the name of a new directory");
        return -EINVAL;
    }
    if (names_client(arguments->command) && arguments->client == NULL) {
        errmsg_set(msg, "which client? give its name");
        return -EINVAL;
    }
    if (arguments->command == COMMAND_NODE_ADD && arguments->address == NULL) {
        errmsg_set(msg, "node add needs the address of the new node");
        return -EINVAL;
    }
    if (needs_node(arguments->command) && arguments->node == 0) {
        errmsg_set(msg, "which node? give the id of a node");
        return -EINVAL;
    }
    if (arguments->command == COMMAND_NODE_WEIGHT && arguments->weight == 0) {
        errmsg_set(msg, "node weight needs the id of a node and a weight");
        return -EINVAL;
    }
    return 0;
}

/* Find what has not been given, or say that it is missing. */
static int complete(struct arguments *arguments, struct errmsg *msg)
{
    int rc;

    switch (arguments->command) {
    case COMMAND_VERSION:
        return 0;
    case COMMAND_POLICY:
        return check_policy(arguments, msg);
    case COMMAND_IDENTITY:
    case COMMAND_NODE_TOKEN:
    case COMMAND_NODE_JOIN:
    case COMMAND_CLUSTER_CREATE:
        return check_creation(arguments, msg);
    default:
        rc = find_cluster(arguments, msg);
        return rc == 0 ? check_arguments(arguments, msg) : rc;
    }
}

int arguments_parse(int argc,
                    char *const *argv,
                    struct arguments *ret_arguments,
                    struct errmsg *msg)
{
    int n = 0;
    int rc;

    memset(ret_arguments, 0, sizeof *ret_arguments);
    if (argc < 2) {
        errmsg_set(msg, "what shall be done? see gabion --help");
        return -EINVAL;
    }
    if (wants_help(argc, argv)) {
        return take_topic(argc, argv, ret_arguments, msg);
    }
    rc = find_command(argc, argv, &ret_arguments->command, &n, msg);
    if (rc == 0 && is_offline(ret_arguments->command)) {
        return 0;
    }
    if (ret_arguments->command == COMMAND_NODE_ADD) {
        ret_arguments->weight = WEIGHT_DEFAULT;
    }
    ret_arguments->valid_s = JOIN_VALID_S;
    for (int i = n + 1; i < argc && rc == 0; i++) {
        rc = take_option(argc, argv, &i, ret_arguments, msg);
    }
    if (rc == 0) {
        rc = complete(ret_arguments, msg);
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
