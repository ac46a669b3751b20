#include "ctl/tree/tree_arguments.h"

#include <errno.h>
#include <string.h>

#include "common/command_line.h"
#include "common/config.h"
#include "ctl/tree/local_path.h"
#include "ctl/tree/send.h"
#include "ctl/tree/verify.h"

#define N_COMMON  3u
#define FIRST_KEY 256 /* of the command's own options */

struct option_list {
    struct option options[N_COMMON + TREE_OPTIONS_MAX + 1];
    char names[TREE_OPTIONS_MAX][32];
};

static void list_options(const struct tree_command *command,
                         struct option_list *ret_list)
{
    *ret_list = (struct option_list){
        .options = { { "cluster", required_argument, NULL, 'c' },
                     { "identity", required_argument, NULL, 'i' },
                     { "json", no_argument, NULL, 'j' } }
    };
    for (size_t i = 0; i < TREE_OPTIONS_MAX && command->options[i] != NULL;
         i++) {
        const char *name = command->options[i];
        int length = (int)strcspn(name, "=");

        (void)snprintf(ret_list->names[i], sizeof ret_list->names[i], "%.*s",
                       length, name);
        ret_list->options[N_COMMON + i] =
            (struct option){ ret_list->names[i],
                             name[length] == '=' ? required_argument
                                                 : no_argument,
                             NULL, FIRST_KEY + (int)i };
    }
}

static size_t count(const char *const words[TREE_OPERANDS_MAX])
{
    size_t n = 0;

    while (n < TREE_OPERANDS_MAX && words[n] != NULL) {
        n++;
    }
    return n;
}

static int take(struct tree_call *call,
                int key,
                const char *value,
                struct errmsg *msg)
{
    size_t n = count(call->operands);

    if (key == 'h') { /* du -h: sizes are always readable */
        return 0;
    }
    if (key == 'i') {
        call->identity = value;
    } else if (key == 'j') {
        call->json = true;
    } else if (key >= FIRST_KEY) {
        call->values[key - FIRST_KEY] = value != NULL ? value : "";
    } else if (n < TREE_OPERANDS_MAX &&
               n < count(call->command->required) + call->command->n_optional) {
        call->operands[n] = value;
    } else {
        errmsg_set(msg, "unexpected argument '%s': see --help", value);
        return -EINVAL;
    }
    return 0;
}

int tree_arguments_parse(int argc,
                         char *const *argv,
                         struct tree_call *call,
                         char ***seeds,
                         size_t *n_seeds,
                         struct errmsg *msg)
{
    struct option_list list;
    struct command_line line;
    int n_words;
    int key;

    call->command =
        tree_command_find(call->group, argc > 1 ? argv[1] : NULL, msg);
    if (call->command == NULL) {
        return -EINVAL;
    }
    n_words = call->command->word[0] != '\0';
    list_options(call->command, &list);
    command_line_init(&line, argc - n_words, argv + n_words, "h", list.options);
    while ((key = command_line_next(&line, msg)) > 0) {
        int rc = key == 'c'
                     ? config_parse_addresses(line.value, seeds, n_seeds, msg)
                     : take(call, key, line.value, msg);

        if (rc != 0) {
            return rc;
        }
    }
    if (key == 0 && count(call->operands) < count(call->command->required)) {
        errmsg_set(msg, "missing argument: %s",
                   call->command->required[count(call->operands)]);
        return -EINVAL;
    }
    return key != 0 ? key : send_check_options(call, msg);
}

static bool is_on_mount(const char *path, struct local_path *ret_local)
{
    return local_path_translate(path, ret_local, NULL) == 0 &&
           ret_local->hosts[0] != '\0';
}

bool tree_arguments_find_seeds(const struct tree_call *call,
                               char ***seeds,
                               size_t *n_seeds)
{
    const char *operand = call->operands[0] != NULL ? call->operands[0] : ".";
    const char *at = strrchr(operand, '@');
    struct local_path local;
    char before_at[PATH_MAX];

    (void)snprintf(before_at, sizeof before_at, "%.*s",
                   at != NULL ? (int)(at - operand) : 0, operand);
    return (is_on_mount(operand, &local) || is_on_mount(before_at, &local)) &&
           config_parse_addresses(local.hosts, seeds, n_seeds, NULL) == 0;
}

bool tree_arguments_need_cluster(const struct tree_call *call)
{
    return call->group != &verify_group &&
           tree_call_option(call, "local") == NULL;
}
