/* The command line of `gabion notify`. */
#include <stdlib.h>

#include "cli/argument_values.h"
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "ctl/notify/notify.h"

constexpr unsigned DELAY_S = 30;
constexpr unsigned DELAY_S_MAX = 86400;

/* clang-format off */
static const char help[] =
    "gabion notify [COMMAND] [--delay TIME] [--state FILE] [--test]\n"
    "\n"
    "Watch the cluster until interrupted. Run the shell command and print a line when\n"
    "the health changes, a node goes down or returns, a backup fails or is late, or\n"
    "another warning of gabion status begins or ends. The message is repeated daily\n"
    "while redundancy or a backup is missing.\n"
    "\n"
    "COMMAND gets the message on its standard input, the first line of it in\n"
    "GABION_SUBJECT, and healthy, unknown, degraded, at risk or unreachable in\n"
    "GABION_HEALTH. If it fails or takes more than a minute, it is tried again.\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS
    "  --delay TIME     ignore changes that end sooner (default: GABION_NOTIFY_DELAY,\n"
    "                   or 30s)\n"
    "  --state FILE     record the last message, so that a restart repeats nothing\n"
    "  --test           send the current condition now, and exit\n"
    "\n"
    "Exit status: 0 success, or stopped by SIGINT or SIGTERM; 1 COMMAND has failed in\n"
    "the test; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion notify 'mail -s \"$GABION_SUBJECT\" root' --test\n"
    "  gabion notify 'curl -fsS --data-binary @- https://ntfy.example.org/gabion'\n";
/* clang-format on */

static int check(struct tree_call *call, struct errmsg *msg)
{
    struct notify_options *options = call->request;
    const char *delay = tree_call_option(call, "delay");
    const char *source = "--delay";
    int rc = 0;

    options->command = call->operands[0];
    options->state = tree_call_option(call, "state");
    options->delay_s = DELAY_S;
    if (delay == nullptr) {
        source = "GABION_NOTIFY_DELAY";
        delay = getenv(source); /* NOLINT: one thread */
    }
    if (delay != nullptr) {
        rc = argument_parse_seconds(source, delay, DELAY_S_MAX,
                                    &options->delay_s, msg);
    }
    return rc == 0 && options->command != nullptr ? notify_check_shell(msg)
                                                  : rc;
}

static int run(const struct tree_call *call, struct errmsg *msg)
{
    struct notify_options *options = call->request;

    options->seeds = (const char *const *)call->seeds;
    options->n_seeds = call->n_seeds;
    options->identity = call->identity;
    if (tree_call_has(call, "test")) {
        return notify_test(options, call->file, msg);
    }
    notify_watch(options, call->file);
    return 0;
}

const struct tree_group notify_group = {
    .name = "notify",
    .summary = "run a command when the health changes or a backup fails",
    .help = help,
    .flags = TREE_SEEDS_REQUIRED | TREE_NO_JSON | TREE_PRECHECKED,
    .command = { .n_optional = 1,
                 .options = { "delay=", "state=", "test" },
                 .check = check,
                 .run = run },
    .request_size = sizeof(struct notify_options),
};
