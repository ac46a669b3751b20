/* The commands that report on the cluster: `gabion status`, `top`, `df`,
 * `repair` and `rebalance`. */
#include <errno.h>
#include <unistd.h>

#include "cli/command_list.h"
#include "cli/help_options.h"
#include "cluster/health/space_accounts.h"
#include "cluster/health/space_status.h"
#include "common/clock.h"
#include "ctl/status/df.h"
#include "ctl/status/repair_wait.h"
#include "ctl/status/space_use.h"
#include "ctl/status/status.h"
#include "ctl/status/status_certificates.h"
#include "ctl/status/status_journals.h"
#include "ctl/status/top.h"

constexpr int STATS_TIMEOUT_MS = 3000;
constexpr int ELECTION_MS = 3000;

/* clang-format off */
static const char status_help[] =
    "gabion status [--verbose] [--json]\n"
    "\n"
    "Show the cluster's health and the reasons for it, how many more nodes and hosts\n"
    "may fail, the progress of repairs, and the state and space of each node. List\n"
    "each problem with its remedy, such as nodes that are down, disks and quotas that\n"
    "are nearly full, clock skew, and certificates that expire within 30 days. Also\n"
    "show the estimate of gabion durability, and each class of disks, if several.\n"
    "Unsaved changes that this user's mounts have left on this machine come first.\n"
    "\n"
    "Health:\n"
    "  healthy   all data, metadata and keys have the redundancy that was chosen\n"
    "  unknown   no fault is known, but some blocks or keys have not been checked\n"
    "  degraded  redundancy is reduced, a node is full or slow, or a network link\n"
    "            between nodes is faulty, but another node may fail\n"
    "  at risk   no further failure is tolerated, data may be unavailable, or writes\n"
    "            fail for lack of space\n"
    "\n"
    "Node states:\n"
    "  up        running and reachable\n"
    "  down      unreachable; its data is read from other nodes\n"
    "  maintenance\n"
    "            down, and not declared dead before its maintenance ends\n"
    "  dead      declared dead; its data is rebuilt on other nodes\n"
    "  draining  its data is moving to other nodes\n"
    "  empty     drained, and ready to be removed\n"
    "  new       added, but not started yet\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS
    "  --verbose        list all metadata shards, not only those with a problem. With\n"
    "                   over 48 nodes, also list all nodes and warnings\n" JSON_OPTION
    "\n"
    "Exit status: 0 healthy; 1 degraded or unknown; 2 at risk or cluster unreachable;\n"
    "3 usage error.\n"
    "\n"
    "Example:\n"
    "  gabion status --cluster host1,host2\n";

static const char top_help[] =
    "gabion top [--once]\n"
    "\n"
    "Show each node's write and read rate, the number of metadata shards that it\n"
    "leads, their commit rate, and its latency. Show the number of mounts and\n"
    "directory leases, and the five busiest clients. The display is refreshed every\n"
    "second.\n"
    "\n"
    "Mean latency on the node, in milliseconds:\n"
    "  put-ms   storing a block\n"
    "  get-ms   reading a block\n"
    "  sync-ms  making stored blocks durable\n"
    "  meta-ms  committing a metadata change\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS
    "  --once           print one sample and exit\n"
    "\n"
    "Exit status: 0 success; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Example:\n"
    "  gabion top --cluster host1\n";

static const char df_help[] =
    "gabion df [--json]\n"
    "\n"
    "Show the space that files can use, as df(1) does on a mount. The figures exclude\n"
    "parity, and count only space that can hold whole stripes, with each block on a\n"
    "different node.\n"
    "\n"
    "An administrator also sees what the disks hold, with parity, and how each part\n"
    "is freed; in JSON, that is the object accounts. It is an estimate while a node\n"
    "is down, or if the files cannot all be examined within 10 s.\n"
    "\n"
    "Below that are the file data that snapshots and the trash keep, the largest\n"
    "directories of the root, and the quotas of which 90 % is used. With several\n"
    "classes of disks, a table has the space and the tolerance of each.\n"
    "\n"
    "The used space includes data that no file needs any more, but that is kept for a\n"
    "backup. A further line shows its size and the time left; in JSON, these are\n"
    "kept_for_backup and kept_for_backup_seconds. See gabion backup --help.\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS JSON_OPTION
    "\n"
    "Exit status: 0 success; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Example:\n"
    "  gabion df --cluster host1 --json\n";

static const char repair_help[] =
    "gabion repair [--now] [--json]\n"
    "gabion rebalance [--now] [--json]\n"
    "\n"
    "Wait until no block or metadata replica is missing or misplaced, and print the\n"
    "redundancy. The cluster repairs and rebalances automatically. Progress is shown\n"
    "on standard error. There is no time limit.\n"
    "\n"
    "If a node is down, the command waits until it returns or is declared dead, by\n"
    "gabion node dead or after `dead_after` (gabion config). gabion rebalance also\n"
    "waits until each added node has started, or has been removed again.\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS
    "  --now            first check that the blocks of all objects exist, which is\n"
    "                   otherwise done daily, and retry failed repairs; use this\n"
    "                   after fixing a disk, or if a node has lost files\n" JSON_OPTION
    "\n"
    "Exit status: 0 success; 1 some objects are lost (gabion fsck lists the files),\n"
    "or repair has ended without full redundancy, as when a node lacks a key;\n"
    "2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Example:\n"
    "  gabion node drain 3 --cluster host1 && gabion rebalance --cluster host1\n";
/* clang-format on */

/* Unknown health counts as at risk, whatever the cause. */
static int fail_unreachable(int rc, struct errmsg *msg)
{
    errmsg_set(msg, "%s", err_text(rc));
    return -EHOSTUNREACH;
}

/* Journals wait mostly while the cluster is unreachable, so they come first. */
static int check_status(struct tree_call *call, struct errmsg *)
{
    status_journals_print(call->json ? stderr : stdout);
    return 0;
}

static int run_status(const struct tree_call *call, struct errmsg *msg)
{
    static const int exits[] = { [HEALTH_GOOD] = TREE_EXIT_SUCCESS,
                                 [HEALTH_UNKNOWN] = TREE_EXIT_FAILURE,
                                 [HEALTH_DEGRADED] = TREE_EXIT_FAILURE,
                                 [HEALTH_AT_RISK] = TREE_EXIT_CRITICAL };
    struct space_accounts accounts;
    struct cluster_status status;
    struct space_use use;
    int rc = status_collect_stable(call->rpc, call->map, STATS_TIMEOUT_MS,
                                   ELECTION_MS, &status);

    if (rc != 0) {
        return fail_unreachable(rc, msg);
    }
    if (status_space_get(&status).data.lacks_space &&
        space_accounts_query(call->rpc, &status, STATS_TIMEOUT_MS, &accounts) ==
            0) {
        status.accounts = &accounts;
    }
    use = space_use_query(call->rpc, &status);
    status.quotas = use.figures;
    status_fetch_schedules(&status, call->rpc, STATS_TIMEOUT_MS);
    status_certificates_fetch_mounts(&status, call->rpc,
                                     clock_mono_ms() + STATS_TIMEOUT_MS);
    if (call->json) {
        status_print_json(&status, call->file);
    } else {
        status_print(&status, tree_call_has(call, "verbose"), call->file);
    }
    rc = exits[status.health];
    space_use_close(&use);
    status_clear(&status);
    return rc;
}

const struct tree_group status_group = {
    .name = "status",
    .summary = "show the cluster's health",
    .help = status_help,
    .command = { .options = { "verbose" },
                 .check = check_status,
                 .run = run_status },
};

static int run_top(const struct tree_call *call, struct errmsg *msg)
{
    bool once = tree_call_has(call, "once") || isatty(STDOUT_FILENO) != 1;
    int rc = top_show(call->rpc, call->map, once, call->file);

    return rc == 0 ? 0 : fail_unreachable(rc, msg);
}

const struct tree_group top_group = {
    .name = "top",
    .summary = "show the current activity of nodes and clients",
    .help = top_help,
    .flags = TREE_NO_JSON,
    .command = { .options = { "once" }, .run = run_top },
};

/* -h is accepted as by df(1). Sizes are always readable. */
static int run_df(const struct tree_call *call, struct errmsg *msg)
{
    return df_show(call->rpc, call->map, call->json, call->file, msg);
}

const struct tree_group df_group = {
    .name = "df",
    .summary = "show used and available space",
    .help = df_help,
    .flags = TREE_PRECHECKED,
    .command = { .options = { "h" }, .run = run_df },
};

static int run_repair(const struct tree_call *call, struct errmsg *msg)
{
    static const int results[] = { [REPAIR_WAIT_DONE] = TREE_EXIT_SUCCESS,
                                   [REPAIR_WAIT_LOST] = TREE_EXIT_FAILURE,
                                   [REPAIR_WAIT_REDUCED] = -EIO,
                                   [REPAIR_WAIT_FAILED] = -EHOSTUNREACH };
    const struct repair_wait_options options = {
        .now = tree_call_has(call, "now"),
        .json = call->json,
        .awaits_new = call->group == &rebalance_group,
        .needs_redundancy = call->group == &repair_group,
    };

    return results[repair_wait(call->rpc, call->map, &options, call->progress,
                               call->file, msg)];
}

const struct tree_group repair_group = {
    .name = "repair",
    .summary = "wait until missing blocks have been rebuilt",
    .help = repair_help,
    .command = { .options = { "now" }, .run = run_repair },
};

const struct tree_group rebalance_group = {
    .name = "rebalance",
    .summary = "wait until data has moved after a change of nodes",
    .help = repair_help,
    .command = { .options = { "now" }, .run = run_repair },
};
