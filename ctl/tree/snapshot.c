#include "ctl/tree/snapshot.h"

#include "cli/command_list.h"
#include "cli/help_options.h"

#define SNAPSHOT "the snapshot, as DIR@NAME"
#define TAG      "the name of the hold"

/* clang-format off */
static const char help[] =
    "gabion snapshot create DIR [NAME] [--lock TIME]\n"
    "gabion snapshot list [DIR]\n"
    "gabion snapshot delete DIR@NAME [--dry-run]\n"
    "gabion snapshot schedule [DIR] [SCHEDULE OPTIONS | --off]\n"
    "gabion snapshot hold DIR@NAME TAG\n"
    "gabion snapshot release DIR@NAME TAG\n"
    "gabion snapshot lock DIR@NAME --for TIME | --until DATE\n"
    "gabion snapshot diff DIR@NAME [DIR@NAME]\n"
    "gabion snapshot restore PATH@NAME DEST\n"
    "gabion snapshot rollback DIR@NAME\n"
    "\n"
    "A snapshot is a read-only state of a directory tree at one moment. Taking one\n"
    "copies nothing. Users read it at DIR/.snapshots/NAME, and cannot change it.\n"
    TREE_PATHS
    "\n"
    "Commands:\n"
    "  create    take a snapshot, by default named after the time\n"
    "  list      list the snapshots of DIR and below, with the space that deleting\n"
    "            each one alone would free\n"
    "  delete    delete a snapshot. Its space is freed in the background\n"
    "  schedule  replace the schedule of DIR or, without options, show schedules. A\n"
    "            schedule deletes only snapshots that it has taken. Shorter rules\n"
    "            delete no existing snapshot for a day\n"
    "  hold      prevent deletion until the hold TAG is released\n"
    "  release   end a hold\n"
    "  lock      prevent deletion until a date. A lock can only be extended\n"
    "  diff      list the paths that were added (+), removed (-), renamed (R) or\n"
    "            modified (M) up to the second snapshot, or up to now\n"
    "  restore   copy a file or tree of a snapshot to DEST, a new name or an empty\n"
    "            directory. Within a volume, this copies no data\n"
    "  rollback  take the snapshot before-rollback-TIME, then undo all changes in\n"
    "            DIR since NAME. If it is interrupted, run it again\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS JSON_OPTION
    "  --dry-run        only show what the command would do\n"
    "  --for TIME       lock: for this long from now, at most ten years\n"
    "  --until DATE     lock: until 2031-12-31 or 2031-12-31T18:00:00, in UTC\n"
    "  --lock TIME      create, schedule: lock each new snapshot for this long\n"
    "  --number N       delete, hold, release, lock: choose among snapshots of\n"
    "                   directories that have had the same path\n"
    "  --yes            create, lock, schedule: do not ask for confirmation\n"
    "\n"
    "Schedule options:\n"
    "  --every TIME     take a snapshot at this interval\n"
    "  --last N         keep the newest N snapshots\n"
    "  --hourly N       take one each hour, and keep N\n"
    "  --daily N        take one each day at 00:00 UTC, and keep N\n"
    "  --weekly N       take one each Monday, and keep N\n"
    "  --monthly N      take one on the first of each month, and keep N\n"
    "  --off            end the schedule, and keep its snapshots\n"
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion snapshot create /mnt/gabion/home before-upgrade\n"
    "  gabion snapshot schedule /home --hourly 24 --daily 7 --weekly 4 --lock 7d\n"
    "  gabion snapshot restore /home/ann@before-upgrade /home/ann.old\n"
    "  gabion snapshot delete /home@before-upgrade --dry-run\n";
/* clang-format on */

static const struct tree_command subcommands[] = {
    { "create", .required = { "the directory" }, .n_optional = 1,
      .options = { "lock=", "yes" }, .run = snapshot_run_create },
    { "list", .n_optional = 1, .run = snapshot_run_list },
    { "delete", .required = { SNAPSHOT }, .options = { "dry-run", "number=" },
      .run = snapshot_run_delete },
    { "schedule", .n_optional = 1,
      .options = { "every=", "last=", "hourly=", "daily=", "weekly=",
                   "monthly=", "lock=", "off", "yes" },
      .run = snapshot_run_schedule },
    { "hold", .required = { SNAPSHOT, TAG }, .options = { "number=" },
      .run = snapshot_run_hold },
    { "release", .required = { SNAPSHOT, TAG }, .options = { "number=" },
      .run = snapshot_run_release },
    { "lock", .required = { SNAPSHOT },
      .options = { "for=", "until=", "number=", "yes" },
      .run = snapshot_run_lock },
    { "diff", .required = { SNAPSHOT }, .n_optional = 1 },
    { "restore",
      .required = { "the source, as PATH@NAME", "the destination" } },
    { "rollback", .required = { SNAPSHOT } },
    { 0 },
};

const struct tree_group snapshot_group = {
    .name = "snapshot",
    .summary =
        "take, schedule and delete snapshots, and get files back from them",
    .help = help,
    .flags = TREE_ON_PATHS,
    .subcommands = subcommands,
};
