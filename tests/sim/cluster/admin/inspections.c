/* Commands that examine or back up the cluster while it is in use. */
#include "tests/sim/cluster/admin/administrator.h"
#include "tests/sim/cluster/admin/backups.h"
#include "tests/sim/cluster/admin/history.h"

constexpr int FSCK_ERRORS = 1;

static bool query(struct rng *rng)
{
    static const char *const lines[] = {
        "status --verbose",
        "df",
        "du / --depth 2 --users --groups",
        "top --once",
        "mounts",
        "node list",
        "durability",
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
        !events_between(EVENT_DAMAGE | EVENT_DISK_FAILING, nullptr, 0,
                        now_ns())) {
        sim_fail("fsck finds errors in use", "%s %s", fsck->output,
                 fsck->last_error);
    }
    return is_done;
}

const struct action inspections[] = {
    { "admin.query", 70, 100, query },
    { "admin.scrub", 40, 40, scrub },
    { "admin.fsck", 40, 30, check_data },
    { "admin.fsck_metadata", 60, 60, check_metadata },
    { "admin.backup", 40, 40, backups_attempt },
    { 0 },
};
