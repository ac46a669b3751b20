#include "cli/tree_command.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/failure.h"
#include "cluster/calls/cluster_client.h"
#include "common/clock.h"
#include "common/suggestion.h"

constexpr int MAP_TIMEOUT_MS = 4000;

/* Failures to connect that a retry does not cure. They have the exit status of
 * an unreachable cluster, but not its code. */
constexpr int ERR_IDENTITY = EBADE;
constexpr int ERR_RELEASE = ENOPROTOOPT;

const struct tree_command *tree_command_find(const struct tree_group *group,
                                             const char *word,
                                             struct errmsg *msg)
{
    const struct tree_command *command = group->subcommands;
    struct suggestion near = { .word = word };

    /* A word with a slash is an operand, as in `gabion identity admin/ann`. */
    if (command == nullptr ||
        (group->command.run != nullptr &&
         (word == nullptr || word[0] == '-' || strchr(word, '/') != nullptr))) {
        return &group->command;
    }
    if (word == nullptr) {
        errmsg_set(msg, "missing subcommand: see gabion %s --help",
                   group->name);
        return nullptr;
    }
    for (; command->word != nullptr; command++) {
        if (strcmp(command->word, word) == 0) {
            return command;
        }
        suggestion_offer(&near, command->word);
    }
    errmsg_set(msg, "unknown subcommand '%s'%s: see gabion %s --help", word,
               near.text, group->name);
    return nullptr;
}

int tree_command_option_index(const struct tree_command *command,
                              const char *name)
{
    const char *const *options = command->options;
    size_t length = strlen(name);

    for (size_t i = 0; i < TREE_OPTIONS_MAX && options[i] != nullptr; i++) {
        if (strcspn(options[i], "=") == length &&
            strncmp(options[i], name, length) == 0) {
            return (int)i;
        }
    }
    return -1;
}

const char *tree_call_option(const struct tree_call *call, const char *name)
{
    int index = call->command != nullptr
                    ? tree_command_option_index(call->command, name)
                    : -1;

    return index >= 0 ? call->values[index] : nullptr;
}

bool tree_call_has(const struct tree_call *call, const char *name)
{
    return tree_call_option(call, name) != nullptr;
}

bool tree_call_is(const struct tree_call *call, const char *word)
{
    return call->command->word != nullptr &&
           strcmp(call->command->word, word) == 0;
}

FILE *tree_call_progress_file(const struct tree_call *call)
{
    return isatty(STDERR_FILENO) == 1 || !call->json ? stderr : nullptr;
}

int tree_call_connect(const struct tree_call *call,
                      struct rpc_client **ret_rpc,
                      struct cluster_map **ret_map,
                      struct errmsg *msg)
{
    struct cluster_query query = { .seeds = (const char *const *)call->seeds,
                                   .n_seeds = call->n_seeds };
    struct errmsg why = { "" };
    int rc = cluster_client_new(call->identity, ret_rpc, &why);
    bool has_identity = rc == 0;

    if (rc == 0) {
        query.deadline_ms = clock_mono_ms() + MAP_TIMEOUT_MS;
        rc = cluster_client_get_map(*ret_rpc, &query, ret_map, &why);
    }
    if (rc == 0) {
        return 0;
    }
    errmsg_set(msg, "%s", why.text[0] != '\0' ? why.text : err_text(rc));
    if (!has_identity || rc == -EACCES || rc == -EPERM) {
        return -ERR_IDENTITY;
    }
    return rc == -EPROTONOSUPPORT ? -ERR_RELEASE : -EHOSTUNREACH;
}

int tree_call_fail(const struct tree_call *call,
                   int rc,
                   const struct errmsg *msg)
{
    enum tree_exit status = TREE_EXIT_FAILURE;
    struct errmsg why;

    assert(rc < 0);
    errmsg_set(&why, "%s", msg->text[0] != '\0' ? msg->text : err_text(rc));
    if (call->is_parsed ? rc == -EINVAL && (call->flags & TREE_PRECHECKED) == 0
                        : rc != -EHOSTUNREACH) {
        status = TREE_EXIT_USAGE;
        rc = -EINVAL;
    } else if (rc == -EHOSTUNREACH || rc == -ETIMEDOUT) {
        status = TREE_EXIT_CRITICAL;
        rc = -EHOSTUNREACH;
    } else if (rc == -ERR_IDENTITY || rc == -ERR_RELEASE) {
        status = TREE_EXIT_CRITICAL;
        rc = rc == -ERR_IDENTITY ? -EACCES : -EIO;
    } else if (rc == -EINVAL) {
        rc = -EIO;
    }
    if (call->json) {
        failure_print(rc, why, stderr);
    } else {
        (void)fprintf(stderr, "gabion: %s\n", why.text);
    }
    return (int)status;
}

void tree_call_close(struct tree_call *call)
{
    for (size_t i = 0; i < call->n_seeds; i++) {
        free(call->seeds[i]);
    }
    free(call->seeds);
    arena_close(&call->arena);
}
