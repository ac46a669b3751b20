#include "cli/tree_arguments.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "cli/argument_values.h"
#include "cli/command_list.h"
#include "cli/local_cluster.h"
#include "cli/local_mount.h"
#include "common/command_line.h"
#include "common/suggestion.h"

constexpr unsigned N_COMMON = 3;

/* Of the long options; a short one has its letter. */
constexpr int FIRST_KEY = 256;

const struct tree_group version_group = { "version", .flags = TREE_LOCAL };

/* ----------------------------------------------------------------- commands */

/* Suggest subcommands too, as "node drain" for "drain". */
static void offer_subcommands(const struct tree_group *group,
                              struct suggestion *near)
{
    const struct tree_command *command = group->subcommands;

    for (; command != nullptr && command->word != nullptr; command++) {
        bool has_infix =
            group->infix != nullptr && (command->flags & TREE_NO_INFIX) == 0;
        char name[64];

        (void)snprintf(name, sizeof name, "%s %s%s%s", group->name,
                       has_infix ? group->infix : "", has_infix ? " " : "",
                       command->word);
        suggestion_offer_as(near, command->word, name);
    }
}

/* Returns NULL after an error. */
static const struct tree_group *find_group(
    const struct tree_group *const *groups,
    const char *word,
    struct errmsg *msg)
{
    struct suggestion near = { .word = word };

    if (strcmp(word, "--version") == 0) {
        return &version_group;
    }
    for (size_t i = 0; groups[i] != nullptr; i++) {
        if (strcmp(groups[i]->name, word) == 0) {
            return groups[i];
        }
        suggestion_offer(&near, groups[i]->name);
    }
    suggestion_offer(&near, "--version");
    for (size_t i = 0; groups[i] != nullptr; i++) {
        offer_subcommands(groups[i], &near);
    }
    errmsg_set(msg, "unknown command '%s'%s: see gabion --help", word,
               near.text);
    return nullptr;
}

/* Set the command of the call's group. Returns the index of its last word in
 * `argv`, or -EINVAL. */
static int find_command(struct tree_call *call,
                        int argc,
                        char *const *argv,
                        struct errmsg *msg)
{
    const struct tree_group *group = call->group;
    bool has_infix;
    int index;

    assert(argc == 2 || argv[2] != nullptr);
    has_infix = group->infix != nullptr &&
                (argc == 2 || strcmp(argv[2], group->infix) == 0);
    index = has_infix ? 3 : 2;
    call->command =
        tree_command_find(group, index < argc ? argv[index] : nullptr, msg);
    if (group->infix != nullptr && !has_infix &&
        (call->command == nullptr ||
         (call->command->flags & TREE_NO_INFIX) == 0)) {
        errmsg_set(msg, "unknown subcommand '%s': use gabion %s %s", argv[2],
                   group->name, group->infix);
        return -EINVAL;
    }
    if (call->command == nullptr) {
        return -EINVAL;
    }
    call->flags = group->flags | call->command->flags;
    return call->command->word != nullptr ? index : index - 1;
}

/* The topic of "help [COMMAND]" or "[COMMAND] --help", or else NULL. `group`
 * may be NULL. A command can have its own -h, as df(1) and du(1) do. */
static const char *find_help_topic(const struct tree_group *group,
                                   int argc,
                                   char *const *argv)
{
    bool has_own_h = group != nullptr &&
                     tree_command_option_index(&group->command, "h") >= 0;

    if (strcmp(argv[1], "help") == 0) {
        return argc > 2 ? argv[2] : "";
    }
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--help") == 0 ||
            (strcmp(argv[i], "-h") == 0 && !has_own_h)) {
            return argv[1];
        }
    }
    return nullptr;
}

/* ----------------------------------------------------- options and operands */

struct option_list {
    struct option options[N_COMMON + TREE_OPTIONS_MAX + 1];
    int n_options;
    char letters[TREE_OPTIONS_MAX + 1];
};

static void add_option(struct option_list *list,
                       const char *name,
                       struct arena *arena)
{
    size_t length = strcspn(name, "=");

    if (name[1] == '\0') {
        list->letters[strlen(list->letters)] = name[0];
        return;
    }
    list->options[list->n_options] = (struct option){
        .name = arena_copy(arena, name, length),
        .has_arg = name[length] == '=' ? required_argument : no_argument,
        .val = FIRST_KEY + list->n_options,
    };
    list->n_options++;
}

static struct option_list list_options(struct tree_call *call)
{
    const char *const *names = call->command->options;
    struct option_list list = { 0 };

    if ((call->flags & TREE_NO_CLUSTER_OPTIONS) == 0) {
        add_option(&list, "cluster=", &call->arena);
        add_option(&list, "identity=", &call->arena);
    }
    if ((call->flags & TREE_NO_JSON) == 0) {
        add_option(&list, "json", &call->arena);
    }
    for (size_t i = 0; i < TREE_OPTIONS_MAX && names[i] != nullptr; i++) {
        add_option(&list, names[i], &call->arena);
    }
    return list;
}

static int take_option(struct tree_call *call,
                       const char *name,
                       const char *value,
                       struct errmsg *msg)
{
    const struct tree_parser *parser = call->group->parsers;
    int index = tree_command_option_index(call->command, name);

    assert(name != nullptr);
    if (index >= 0) {
        call->values[index] = value != nullptr ? value : "";
    } else if (strcmp(name, "identity") == 0) {
        call->identity = value;
    } else if (strcmp(name, "json") == 0) {
        call->json = true;
    } else {
        return argument_add_seeds(call, "--cluster", value, msg);
    }
    for (; parser != nullptr && parser->option != nullptr; parser++) {
        if (strcmp(parser->option, name) == 0) {
            return parser->parse(call, value, msg);
        }
    }
    return 0;
}

static size_t count_required(const struct tree_command *command)
{
    size_t n = 0;

    while (n < TREE_OPERANDS_MAX && command->required[n] != nullptr) {
        n++;
    }
    return n;
}

static int parse_operand(struct tree_call *call,
                         const char *word,
                         struct errmsg *msg)
{
    const struct tree_command *command = call->command;
    size_t n = count_required(command);

    /* "-" does not stand for standard output here, so do not create it. */
    if ((call->n_operands >= n &&
         call->n_operands - n >= command->n_optional) ||
        (strcmp(word, "-") == 0 &&
         (call->flags & (TREE_ON_PATHS | TREE_READS_INPUT)) == 0)) {
        errmsg_set(msg, "unexpected argument '%s': see --help", word);
        return -EINVAL;
    }
    return command->parse_operand != nullptr
               ? command->parse_operand(call, word, msg)
               : 0;
}

/* Parse what follows the command, whose last word is argv[0]. */
static int parse_words(struct tree_call *call,
                       int argc,
                       char *const *argv,
                       struct errmsg *msg)
{
    const struct tree_command *command = call->command;
    const struct option_list list = list_options(call);
    const char **operands =
        ARENA_NEW(&call->arena, const char *, (size_t)argc + TREE_OPERANDS_MAX);
    struct command_line line;
    int key;
    int rc = 0;

    call->operands = operands;
    call->request = arena_alloc(&call->arena, call->group->request_size);
    command_line_init(&line, argc, argv, list.letters, list.options);
    while (rc == 0 && (key = command_line_next(&line, msg)) != 0) {
        if (key < 0) {
            rc = key;
        } else if (key == COMMAND_LINE_OPERAND) {
            rc = parse_operand(call, line.value, msg);
            operands[call->n_operands++] = line.value;
        } else if (key < FIRST_KEY) {
            rc = take_option(call, (char[]){ (char)key, '\0' }, "", msg);
        } else {
            rc = take_option(call, list.options[key - FIRST_KEY].name,
                             line.value, msg);
        }
    }
    if (rc == 0 && call->n_operands < count_required(command)) {
        rc = argument_missing(command->required[call->n_operands], msg);
    }
    return rc == 0 && command->check != nullptr ? command->check(call, msg)
                                                : rc;
}

/* -------------------------------------------------------------- the cluster */

/* A node's own files take precedence over its mounts of the same cluster. */
static int find_cluster(struct tree_call *call, struct errmsg *msg)
{
    bool is_optional = (call->flags & TREE_SEEDS_OPTIONAL) != 0;
    struct errmsg why = { "" };
    int rc;

    if ((call->flags & TREE_LOCAL) != 0) {
        return 0;
    }
    rc = local_cluster_read_environment(call, &why);
    if (rc == 0 && !is_optional) {
        rc = local_mount_complete(call, &why);
    }
    if (rc == 0) {
        rc = local_cluster_complete(call, &why);
    }
    if (rc == 0 || is_optional) {
        return 0;
    }
    errmsg_set(msg, "%s", why.text);
    return rc;
}

static int parse_line(const struct tree_group *const *groups,
                      int argc,
                      char *const *argv,
                      struct tree_call *ret_call,
                      struct errmsg *msg)
{
    const char *topic;
    int last;
    int rc;

    if (argc < 2) {
        return argument_refuse("missing command: see gabion --help", msg);
    }
    topic = find_help_topic(find_group(groups, argv[1], nullptr), argc, argv);
    if (topic != nullptr && (topic[0] == '-' || topic[0] == '\0')) {
        return 0;
    }
    ret_call->group =
        find_group(groups, topic != nullptr ? topic : argv[1], msg);
    if (ret_call->group == nullptr || topic != nullptr) {
        return ret_call->group != nullptr ? 0 : -EINVAL;
    }
    last = find_command(ret_call, argc, argv, msg);
    if (last < 0) {
        return last;
    }
    if ((ret_call->flags & TREE_UNPARSED) != 0) {
        ret_call->operands = (const char *const *)argv + last + 1;
        ret_call->n_operands = (size_t)(argc - last - 1);
        return 0;
    }
    rc = parse_words(ret_call, argc - last, argv + last, msg);
    return rc == 0 ? find_cluster(ret_call, msg) : rc;
}

int tree_arguments_parse(const struct tree_group *const *groups,
                         int argc,
                         char *const *argv,
                         struct tree_call *ret_call,
                         struct errmsg *msg)
{
    int rc;

    *ret_call = (struct tree_call){ 0 };
    rc = parse_line(groups, argc, argv, ret_call, msg);
    ret_call->is_parsed = rc == 0;
    /* The error may precede the option that chooses its form. */
    for (int i = 1; rc != 0 && i < argc && strcmp(argv[i], "--") != 0; i++) {
        ret_call->json |= strcmp(argv[i], "--json") == 0;
    }
    return rc;
}
