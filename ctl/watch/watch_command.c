/* The command line of `gabion watch`. */
#include <errno.h>
#include <string.h>

#include "cli/command_list.h"
#include "cli/help_options.h"
#include "common/config.h"
#include "ctl/watch/watch.h"
#include "ctl/watch/watch_output.h"

constexpr unsigned KEEP_S_MIN = 60;
constexpr unsigned KEEP_S_DEFAULT = 2u * 86400; /* enough for a daily job */

/* clang-format off */
static const char help[] =
    "gabion watch PATH [--events LIST] [--cursor FILE [--once]] [OPTIONS]\n"
    "\n"
    "Print the changes below a directory, or of one file, by all mounts and gateways.\n"
    "Each line has the time, the client's host and id, the event, and the path from\n"
    "that directory. The event \"gap\" means that changes were missed.\n"
    "\n"
    TREE_PATHS
    "\n"
    "  --events LIST    print only some of create, delete, move, modify, attrib and\n"
    "                   close-write, separated by commas\n"
    "  --cursor FILE    continue from the position in FILE, and keep it up to date.\n"
    "                   If FILE does not exist, begin now\n"
    "  --once           print the changes since the cursor, and exit\n"
    "  --keep TIME      how long the cluster goes on recording for the cursor after\n"
    "                   the command has ended: 1min to 7d (default: 2d)\n"
    "  --print-cursors  also print each new content of FILE, as the event \"cursor\"\n"
    "  --json           print a JSON object on each line\n"
    CLUSTER_OPTIONS
    "\n"
    "Exit status: 0 success, or stopped by SIGINT, SIGTERM or a closed pipe;\n"
    "1 failure, or the directory was removed; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion watch /mnt/gabion/inbox --events close-write,move\n"
    "  gabion watch /home --cursor /var/lib/home.cursor --once --json\n";
/* clang-format on */

static int parse_events(struct tree_call *call,
                        const char *text,
                        struct errmsg *msg)
{
    struct watch_options *options = call->request;
    char *rest = arena_copy(&call->arena, text, strlen(text));

    while (rest != nullptr) {
        const char *word = strsep(&rest, ",");
        enum feed_kind kind = FEED_CREATE;

        while (kind < FEED_GAP &&
               !config_is_same_key(word, watch_output_kind_name(kind))) {
            kind++;
        }
        if (kind == FEED_GAP) {
            errmsg_set(msg,
                       "unknown event '%s': expected create, delete, move, "
                       "modify, attrib or close-write",
                       word);
            return -EINVAL;
        }
        options->kinds |= 1u << kind;
    }
    return 0;
}

static int parse_keep(struct tree_call *call,
                      const char *text,
                      struct errmsg *msg)
{
    struct watch_options *options = call->request;

    if (config_parse_seconds(text, KEEP_S_MIN, FEED_KEEP_S_MAX,
                             &options->keep_s) != 0) {
        errmsg_set(msg, "invalid --keep '%s': expected a time from 1min to 7d",
                   text);
        return -EINVAL;
    }
    return 0;
}

static int check(struct tree_call *call, struct errmsg *msg)
{
    static const char *const dependents[] = { "cursor", "once", "keep",
                                              "print-cursors" };
    struct watch_options *options = call->request;
    const char *file = tree_call_option(call, "cursor");

    for (size_t i = 0; i < sizeof dependents / sizeof *dependents; i++) {
        if (tree_call_has(call, dependents[i]) &&
            (file == nullptr || file[0] == '\0')) {
            errmsg_set(msg, "--%s needs a cursor file: give --cursor FILE",
                       dependents[i]);
            return -EINVAL;
        }
    }
    options->cursor_file = file;
    options->is_once = tree_call_has(call, "once");
    options->prints_cursors = tree_call_has(call, "print-cursors");
    options->kinds =
        options->kinds != 0 ? options->kinds | 1u << FEED_GAP : ~0u;
    if (options->keep_s == 0) {
        options->keep_s = file != nullptr ? KEEP_S_DEFAULT : KEEP_S_MIN;
    }
    return 0;
}

static int run(const struct tree_call *call, struct errmsg *msg)
{
    return watch_run(call, call->request, msg);
}

static const struct tree_parser parsers[] = {
    { "events", parse_events },
    { "keep", parse_keep },
    { 0 },
};

const struct tree_group watch_group = {
    .name = "watch",
    .summary = "print the changes below a directory as they happen",
    .help = help,
    .flags = TREE_ON_PATHS,
    .command = { .required = { "the path" },
                 .options = { "events=", "cursor=", "once",
                              "keep=", "print-cursors" },
                 .check = check,
                 .run = run },
    .parsers = parsers,
    .request_size = sizeof(struct watch_options),
};
