/* gabion: the administrator's command. */
#include <assert.h>
#include <errno.h>
#include <stdio.h>

#include "cli/admin/newest_map.h"
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "cli/tree_arguments.h"
#include "common/buf.h"
#include "common/fd_io.h"
#include "common/log.h"
#include "ctl/util/program.h"

/* clang-format off */
static const char overview_start[] =
    "gabion COMMAND [OPTIONS]\n"
    "\n"
    "Administer a Gabion cluster. For details, run: gabion COMMAND --help\n";

static const char overview_end[] =
    "\n"
    "Other commands:\n"
    "  help        show this text, or the help of a command\n"
    "  version     show the version\n"
    "\n"
    "Common options:\n" CLUSTER_OPTIONS JSON_OPTION
    "\n"
    "Exit status: 0 success or healthy; 1 failure or degraded; 2 at risk or cluster\n"
    "unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion status --cluster host1,host2\n"
    "  gabion node add host7 --cluster host1\n";
/* clang-format on */

#define PRINT_HEADING(text) (void)printf("\n%s:\n", text);
#define PRINT_GROUP(id) \
    (void)printf("  %-10s  %s\n", id##_group.name, id##_group.summary);

static int show_help(struct tree_call *call, struct errmsg *msg)
{
    static const char *const help_option = "--help";
    const struct tree_group *group = call->group;

    if (group == nullptr || group == &version_group) {
        (void)fputs(overview_start, stdout);
        COMMAND_GROUPS(PRINT_HEADING, PRINT_GROUP)
        (void)fputs(overview_end, stdout);
    } else if ((group->flags & TREE_UNPARSED) != 0) {
        call->operands = &help_option;
        call->n_operands = 1;
        return group->command.run(call, msg);
    } else {
        (void)fputs(group->help, stdout);
        if (group->print_help != nullptr) {
            group->print_help(stdout);
        }
    }
    return 0;
}

/* Until a cluster has formed, its nodes serve the map of cluster.conf, which
 * has level 0. Status reports on that state at once. */
static bool awaits_level(const struct tree_call *call)
{
    return (call->flags & TREE_ON_PATHS) != 0 ||
           (call->map->version == 1 && call->group != &status_group);
}

static int run_command(struct tree_call *call, struct errmsg *msg)
{
    int rc = 0;

    call->file = stdout;
    call->progress = tree_call_progress_file(call);
    if ((call->flags & TREE_UNCONNECTED) == 0) {
        rc = tree_call_connect(call, &call->rpc, &call->map, msg);
        assert(rc != 0 || call->map != nullptr);
        if (rc == 0 && awaits_level(call)) {
            rc = newest_map_await_level(call->rpc, &call->map);
        }
    }
    if (rc == 0) {
        rc = call->command->run(call, msg);
    }
    if (rc >= 0 && (fflush(stdout) != 0 || ferror(stdout) != 0)) {
        errmsg_set(msg, "cannot write to standard output");
        rc = -EHOSTUNREACH;
    }
    cluster_map_unref(call->map);
    rpc_client_free(call->rpc);
    call->map = nullptr;
    call->rpc = nullptr;
    return rc;
}

/* Returns the exit status. */
static int dispatch(struct tree_call *call, char *const *argv)
{
    struct errmsg msg = { "" };
    int rc = 0;

    if (call->command == nullptr) {
        rc = show_help(call, &msg);
    } else if (call->group == &version_group) {
        (void)puts("gabion " GABION_VERSION);
    } else if (call->command->run != nullptr) {
        rc = run_command(call, &msg);
    } else {
        program_exec("transfer", "gabion-transfer", argv);
        errmsg_set(&msg, "cannot run gabion-transfer: install it beside "
                         "gabion, or add it to PATH");
        rc = -EHOSTUNREACH;
    }
    return rc < 0 ? tree_call_fail(call, rc, &msg) : rc;
}

int main(int argc, char **argv)
{
    static const struct tree_group *const groups[] = { COMMAND_LIST };
    struct tree_call call;
    struct errmsg msg = { "" };
    int rc;

    buf_tune_malloc();
    fd_raise_limit(UINT64_C(4) * PLACEMENT_NODES_MAX); /* to call all nodes */
    log_set_level(LOG_WARN);
    rc = tree_arguments_parse(groups, argc, argv, &call, &msg);
    rc = rc == 0 ? dispatch(&call, argv) : tree_call_fail(&call, rc, &msg);
    tree_call_close(&call);
    return rc;
}
