/* Commands that examine or back up the cluster while it is in use. */
#include <string.h>

#include "tests/sim/cluster/admin/administrator.h"
#include "tests/sim/cluster/admin/cluster.h"
#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/disk/disk.h"

#define FSCK_ERRORS 1
#define BACKUPS     "/backups"

static bool may_hold_data;

static bool query(struct rng *rng)
{
    static const char *const lines[] = {
        "status --verbose",
        "df",
        "du / --depth 2 --users --groups",
        "top --once",
        "mounts",
        "node list",
        "shards",
        "config get",
        "scrub",
        "repair",
        "rebalance --now",
    };

    return administrator_attend(gabion_start("%s", PICK(rng, lines)), rng);
}

static bool scrub(struct rng *rng)
{
    return administrator_attend(gabion_start("scrub --now"), rng);
}

static bool check_data(struct rng *rng)
{
    return administrator_attend(
        gabion_start("fsck --json %s", rng_one_in(rng, 2) ? "--quick" : ""),
        rng);
}

/* recovery.md: fsck works while the filesystem is in use. Faults can keep it
 * from finishing, but only a faulty disk can give it errors to find. */
static bool check_metadata(struct rng *rng)
{
    struct process *fsck = gabion_start("fsck --metadata");
    bool is_done = administrator_attend(fsck, rng);

    if (fsck->status == FSCK_ERRORS &&
        !events_between(EVENT_DAMAGE | EVENT_DISK_FAILING, NULL, 0, now_ns())) {
        sim_fail("fsck finds errors in use", "%s %s", fsck->output,
                 fsck->last_error);
    }
    return is_done;
}

/* This is the program that `gabion backup` executes. recovery.md: the copy is
 * consistent, whatever happens meanwhile. */
static bool back_up(struct rng *rng)
{
    const char *path = BACKUPS "/last";
    const char *keep = rng_one_in(rng, 2) ? "--keep=5" : "--keep=3600";
    const char *const argv[] = {
        "gabion-storaged",          "--backup", path, "", keep,
        cluster_pick(rng)->address, NULL
    };
    struct process *backup;
    bool is_done;

    may_hold_data = true;
    files_mkdir(sim_cluster.console, BACKUPS);
    trace(TRACE_STEPS, "gabion backup %s %s", path, keep);
    backup = process_run(sim_cluster.console, "backup", "storaged_main", argv);
    is_done = administrator_change(backup, rng);
    if (strstr(backup->output, "inconsistencies") != NULL) {
        sim_fail("backup is inconsistent", "%s %s", backup->output,
                 backup->last_error);
    }
    files_remove(sim_cluster.console, BACKUPS);
    return is_done;
}

const struct action inspections[] = {
    { "admin.query", 70, 100, query },
    { "admin.scrub", 40, 40, scrub },
    { "admin.fsck", 40, 30, check_data },
    { "admin.fsck_metadata", 60, 60, check_metadata },
    { "admin.backup", 40, 40, back_up },
    { 0 },
};

void inspections_finish(void)
{
    if (may_hold_data) {
        (void)gabion_require(SETTLE_NS, "backup --release");
    }
}
