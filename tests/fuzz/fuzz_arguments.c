/* Random command lines of `gabion` and `gabion-storaged`: `fuzz_arguments SEED
 * SECONDS`.
 *
 * What is accepted lies within its limits and names what the command needs;
 * what is refused is refused in one line. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/command_list.h"
#include "cli/tree_arguments.h"
#include "ctl/identity/client_command.h"
#include "ctl/node/node.h"
#include "storaged/daemon_options.h"
#include "tests/fuzz/fuzz.h"

#define N_WORDS_MAX 9u
#define ARGC_MAX    24u
#define WORD_SIZE   64u

static const struct tree_group *const groups[] = { COMMAND_LIST };

static const char *const words[] = {
    "status",
    "top",
    "df",
    "fsck",
    "scrub",
    "repair",
    "rebalance",
    "policy",
    "recover",
    "extract",
    "backup",
    "restore",
    "identity",
    "cluster",
    "create",
    "client",
    "list",
    "add",
    "remove",
    "node",
    "dead",
    "drain",
    "weight",
    "version",
    "help",
    "--help",
    "--version",
    "--json",
    "--cluster",
    "--cluster=host:7,[::1]",
    "--identity",
    "--authority",
    "--zone",
    "--zone=7",
    "--weight=100",
    "--metadata",
    "--quick",
    "--now",
    "--once",
    "--cancel",
    "-R",
    "--config",
    "--config=f",
    "--recover",
    "--shards",
    "--shards=0,3",
    "host1",
    "host1:7700",
    "[::1]:7",
    "node/3",
    "admin/me",
    "ec:4+2",
    "copies:3",
    "default",
    "7",
    "65536",
    "-1",
    "",
    "/mnt/x",
    ",",
    "\n",
    "\x1b[2J",
    "99999999999999999999",
};
#define N_WORDS (sizeof words / sizeof *words)

/* A command line: argv[0], words, NULL. */
static char text[N_WORDS_MAX + 1][WORD_SIZE];
static char *argv_made[ARGC_MAX + 1];

static int make_words(void)
{
    int n = 1 + (int)fuzz_below(N_WORDS_MAX);

    (void)snprintf(text[0], WORD_SIZE, "gabion");
    for (int i = 0; i <= n; i++) {
        if (i > 0) {
            (void)snprintf(text[i], WORD_SIZE, "%s",
                           words[fuzz_below(N_WORDS)]);
        }
        if (i > 0 && fuzz_one_in(8)) {
            fuzz_mutate_text(text[i], WORD_SIZE, words, N_WORDS);
        }
        argv_made[i] = text[i];
    }
    argv_made[n + 1] = NULL;
    return n + 1;
}

/* The command line is `line`, which it then borrows. Returns argc. */
static int split_words(char *line)
{
    int n = 0;

    while (line != NULL && n < (int)ARGC_MAX) {
        argv_made[n++] = strsep(&line, " ");
    }
    argv_made[n] = NULL;
    return n;
}

static bool is_line(int rc, const struct errmsg *msg, bool is_sound)
{
    if (rc == 0) {
        return true;
    }
    if (rc != -EINVAL) {
        return fuzz_fail("errno %d", -rc);
    }
    return (!is_sound && msg->text[0] != '\0' &&
            strpbrk(msg->text, "\n\x1b") == NULL) ||
           fuzz_fail("refused by '%s'", msg->text);
}

static bool is_weight_valid(struct weight weight)
{
    return weight.number == 0 || weight.bytes == 0;
}

/* Whether the command has what it works on. */
static bool is_complete(const struct tree_call *call)
{
    const struct node_request *node = call->request;
    const struct client_request *client = call->request;
    const struct role *role = call->request;

    if (call->command == NULL || tree_call_is(call, "list")) {
        return true;
    }
    for (size_t i = call->n_operands; i < TREE_OPERANDS_MAX; i++) {
        if (call->command->required[i] != NULL) {
            return false;
        }
    }
    if (call->group == &node_group && call->command->n_optional == 0) {
        return is_weight_valid(node->weight) &&
               (tree_call_is(call, "add")
                    ? node->address != NULL
                    : node->node > 0 && node->node <= UINT16_MAX);
    }
    if (call->group == &client_group) {
        return client->client.name != NULL &&
               (!tree_call_is(call, "add") || client->client.authority != NULL);
    }
    if (call->group == &backup_group) {
        return (call->n_operands > 0) != tree_call_has(call, "release");
    }
    return call->command != &identity_group.command ||
           role->kind != ROLE_CLIENT;
}

static bool check_ctl(int argc, bool is_sound)
{
    struct tree_call arguments;
    struct errmsg msg = { "" };
    int rc = tree_arguments_parse(groups, argc, argv_made, &arguments, &msg);
    bool is_good = is_line(rc, &msg, is_sound);

    if (is_good && rc == 0 && !is_complete(&arguments)) {
        is_good =
            fuzz_fail("command %s lacks something", arguments.group->name);
    }
    tree_call_close(&arguments);
    return is_good;
}

static bool check_daemon(int argc, bool is_sound)
{
    struct daemon_command command;
    struct errmsg msg = { "" };
    int rc = daemon_command_parse(argc, argv_made, &command, &msg);
    bool runs = rc == 0 && (command.action == DAEMON_RUN ||
                            command.action == DAEMON_RECOVER);

    return is_line(rc, &msg, is_sound) &&
           (!runs || command.config != NULL || fuzz_fail("it has no config"));
}

static bool run_round(void)
{
    int argc = make_words();

    return check_ctl(argc, false) && check_daemon(argc, false);
}

static bool replay_ctl(const struct fuzz_input *input)
{
    return check_ctl(split_words(input->text), input->is_sound);
}

static bool replay_daemon(const struct fuzz_input *input)
{
    return check_daemon(split_words(input->text), input->is_sound);
}

static const struct fuzz_corpus corpora[] = {
    { "arguments/gabion*", replay_ctl },
    { "arguments/storaged*", replay_daemon },
    { NULL, NULL },
};

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, run_round, corpora);
}
