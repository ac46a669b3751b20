/* gabion-transfer: the commands of `gabion` that need a full client.
 * `gabion` executes it with its own command line. */
#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>

#include "cli/admin/newest_map.h"
#include "cli/tree_arguments.h"
#include "common/buf.h"
#include "common/command_line.h"
#include "common/log.h"

#include "client/bulk/bulk.h"
#include "transfer/command/command.h"

typedef int command_fn(const struct command_run *run);

static atomic_bool is_signaled;

static void note_signal(int)
{
    is_signaled = true;
}

static bool is_interrupted(void)
{
    return is_signaled;
}

/* The first signal lets the command clean up, and a second one ends it. */
static void catch_signals(void)
{
    const struct sigaction action = { .sa_handler = note_signal,
                                      .sa_flags =
                                          (int)(SA_RESETHAND | SA_RESTART) };

    (void)sigaction(SIGINT, &action, nullptr);
    (void)sigaction(SIGTERM, &action, nullptr);
}

#define ROW(name, word, function)   { &name##_group, word, function },
#define GROUP(name, word, function) &name##_group,

static command_fn *find_command(const struct tree_call *call)
{
    static const struct {
        const struct tree_group *group;
        const char *word;
        command_fn *run;
    } commands[] = { COMMAND_TRANSFERS(ROW) };

    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++) {
        if (call->command ==
            tree_command_find(commands[i].group, commands[i].word, nullptr)) {
            return commands[i].run;
        }
    }
    return nullptr;
}

static int run_with_map(command_fn *command,
                        struct command_run *run,
                        struct cluster_map *map)
{
    struct bulk_reader reader = { .rpc = run->cluster.rpc,
                                  .identity = run->call->identity,
                                  .timeout_ms = COMMAND_TIMEOUT_MS,
                                  .is_interrupted = is_interrupted };
    int rc = bulk_reader_open(&reader, map);

    run->cluster.map = map;
    run->meta = reader.meta;
    if (rc == 0) {
        catch_signals();
        rc = command(run);
    }
    bulk_reader_close(&reader);
    return rc;
}

static int run_on_cluster(command_fn *command, struct command_run *run)
{
    struct cluster_map *map = nullptr;
    int rc = tree_call_connect(run->call, &run->cluster.rpc, &map, run->msg);

    if (rc == 0) {
        rc = newest_map_await_level(run->cluster.rpc, &map) == 0
                 ? run_with_map(command, run, map)
                 : -EHOSTUNREACH;
    }
    cluster_map_unref(map);
    rpc_client_free(run->cluster.rpc);
    return rc;
}

static int run_command(command_fn *command,
                       const struct tree_call *call,
                       struct errmsg *msg)
{
    struct progress progress;
    struct command_run run = { .call = call,
                               .is_interrupted = is_interrupted,
                               .progress = &progress,
                               .msg = msg };

    progress_init(&progress, tree_call_progress_file(call));
    if ((call->flags & TREE_UNCONNECTED) == 0) {
        return run_on_cluster(command, &run);
    }
    catch_signals();
    return command(&run);
}

static int dispatch(const struct tree_call *call, struct errmsg *msg)
{
    command_fn *command = find_command(call);

    if (command != nullptr) {
        return run_command(command, call, msg);
    }
    if (call->group == &version_group) {
        (void)puts("gabion-transfer " GABION_VERSION);
        return 0;
    }
    errmsg_set(msg, "gabion-transfer does not have this command: use gabion");
    return -EINVAL;
}

int main(int argc, char **argv)
{
    static const struct tree_group *const groups[] = {
        &version_group, COMMAND_TRANSFERS(GROUP) nullptr
    };
    struct tree_call call = { .is_parsed = true };
    struct errmsg msg = { "" };
    int rc = 0;

    buf_tune_malloc();
    log_set_level(LOG_ERROR);
    if (command_line_has_help(argc, argv) ||
        (argc > 1 && strcmp(argv[1], "help") == 0)) {
        (void)puts("usage: gabion-transfer COMMAND ...\n"
                   "\n"
                   "gabion runs this program: see gabion --help.");
    } else {
        rc = tree_arguments_parse(groups, argc, argv, &call, &msg);
        rc = rc == 0 ? dispatch(&call, &msg) : rc;
    }
    if (fflush(stdout) != 0 || ferror(stdout) != 0) {
        errmsg_set(&msg, "cannot write to standard output");
        rc = -EIO;
    }
    rc = rc < 0 ? tree_call_fail(&call, rc, &msg) : rc;
    tree_call_close(&call);
    return rc;
}
