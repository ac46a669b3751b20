/* The command line of `gabion disk`, which adds and replaces the disks of this
 * machine, which already has a node. The commands authenticate as one of its
 * nodes, or leave the work to the `gabion server` that runs them. */
#include "cli/help_options.h"
#include "ctl/disk/disk_change.h"
#include "ctl/node/host_setup.h"

static int parse_disk(struct tree_call *call,
                      const char *text,
                      struct errmsg *msg)
{
    bool is_old = tree_call_is(call, "replace") && call->n_operands == 0;

    return is_old ? 0 : host_setup_add_disks(call, call->request, text, msg);
}

/* clang-format off */
static const char help[] =
    "gabion disk add DIR... [--space] [--metadata DIR] [--no-start] [--dir DIR]\n"
    "gabion disk replace ID|OLD [NEW] [--rebuild] [--yes] [--no-start] [--dir DIR]\n"
    "gabion disk detach ID|OLD [--dir DIR]\n"
    "\n"
    "Change the disks of this machine, as root, while the cluster stays online. The\n"
    "machine must already have a node, whose identity the commands use. Mount the new\n"
    "disk first, and list it in /etc/fstab. For the disks of gabion server, run them\n"
    "as the server's user, while it runs or waits for a disk.\n"
    "\n"
    "Commands:\n"
    "  add      make a node for each empty directory, in the zone of this host and on\n"
    "           its next free port, and start it. The node with authority.pem must\n"
    "           be up. Data then moves to the disk, in proportion to its size. The\n"
    "           second disk of a cluster becomes a mirror of the first\n"
    "  replace  restart the node ID, or the one whose data directory is OLD, on the\n"
    "           empty directory NEW, by default the same path. A disk that works is\n"
    "           copied first, and serves meanwhile. Otherwise the cluster rebuilds\n"
    "           its data\n"
    "  detach   let a gabion server with two disks continue without the failed one,\n"
    "           if it has not done so by itself. New data has one copy until that\n"
    "           disk is back or replaced\n"
    "\n"
    "Each command prints how many disks may fail during the change and after it. It\n"
    "refuses to lose data, and on a terminal it asks before it lowers that number.\n"
    "\n"
    "Options:\n"
    "  --space          add: use a second disk for more space, not as a mirror\n"
    "  --rebuild        replace: do not copy the old disk, although it works\n"
    "  --yes            do not ask, and give up a disk that is down even if it may\n"
    "                   have the only copy of some data\n"
    METADATA_OPTION
    "                   (default: as for the machine's last node)\n"
    NO_START_OPTION
    "  --dir DIR        the directory of the nodes' files (default: /etc/gabion)\n"
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion disk add /srv/disk5\n"
    "  gabion disk replace /srv/disk2 && gabion repair\n";
/* clang-format on */

static const struct tree_command subcommands[] = {
    { "add", .required = { "the data directory on the new disk" },
      .n_optional = TREE_ANY_NUMBER,
      .options = { "metadata=", "no-start", "dir=", "space", "yes" },
      .parse_operand = parse_disk, .run = disk_change_run },
    { "replace", .required = { "the id or the data directory of the node" },
      .n_optional = 1, .options = { "no-start", "dir=", "rebuild", "yes" },
      .parse_operand = parse_disk, .run = disk_change_run },
    { "detach", .required = { "the id or the directory of the failed disk" },
      .options = { "dir=" }, .run = disk_change_run },
    { 0 },
};

const struct tree_group disk_group = {
    .name = "disk",
    .summary = "add or replace a disk of this machine",
    .help = help,
    .flags =
        TREE_LOCAL | TREE_NO_CLUSTER_OPTIONS | TREE_NO_JSON | TREE_PRECHECKED,
    .subcommands = subcommands,
    .request_size = sizeof(struct host_disks),
};
