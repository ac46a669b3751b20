/* gabion snapshot diff */
#include <errno.h>
#include <sys/stat.h>

#include "transfer/command/command.h"
#include "transfer/command/read_hold.h"
#include "transfer/snapshot/report.h"

static int compare(const struct command_run *run,
                   const struct diff_root roots[DIFF_SIDES],
                   struct diff *diff)
{
    int rc = diff_init(diff, run->meta, roots, run->progress);

    progress_clear(run->progress);
    if (rc != 0) {
        errmsg_set(run->msg, "cannot compare the snapshots: %s",
                   diff_error_text(rc));
    }
    return rc;
}

/* A temporary snapshot gives a consistent state, which includes what mounts
 * have not yet written back. */
static int compare_with_live(const struct command_run *run,
                             struct command_version *version,
                             struct diff *diff)
{
    struct diff_root roots[DIFF_SIDES] = { version->root };
    Gabion__Snapshot *now;
    struct errmsg why;
    int rc;

    if (version->live.ino == 0) {
        return compare(run, roots, diff);
    }
    rc = command_take_snapshot(run, &version->live, "diff", &now);
    if (rc != 0) {
        why = *run->msg;
        errmsg_set(run->msg, "cannot take a temporary snapshot: %s", why.text);
        return rc;
    }
    roots[DIFF_GOAL] =
        (struct diff_root){ now->number, now->directory, S_IFDIR };
    rc = compare(run, roots, diff);
    if (SNAPSHOT_CHANGE(&run->cluster, SNAPSHOT_DELETE, &why, .id = now->id) !=
        0) {
        (void)fprintf(stderr,
                      "gabion: cannot delete the temporary snapshot %s: %s\n",
                      now->name, why.text);
    }
    gabion__snapshot__free_unpacked(now, nullptr);
    return rc;
}

int command_diff(const struct command_run *run)
{
    const struct tree_call *call = run->call;
    size_t last = call->operands[1] != nullptr;
    struct command_version versions[DIFF_SIDES];
    const char *paths[] = { versions[0].live.path, versions[last].live.path };
    struct read_hold hold = { .run = run, .command = "diff" };
    struct diff diff = { 0 };
    int rc = 0;

    for (size_t i = 0; rc == 0 && i <= last; i++) {
        rc = command_find_version(run, call->operands[i], &versions[i]);
        if (rc == 0) {
            rc = command_check_directory(run, &versions[i], last == 0);
        }
        if (rc == 0) {
            rc = read_hold_add(&hold, versions[i].root.snapshot);
        }
    }
    if (rc == 0 && last == 0) {
        rc = compare_with_live(run, &versions[0], &diff);
    } else if (rc == 0) {
        rc = compare(run,
                     (struct diff_root[]){ versions[0].root, versions[1].root },
                     &diff);
    }
    read_hold_close(&hold, true);
    if (rc == 0) {
        errmsg_set(run->msg, "%s", err_text(ENOMEM));
        rc = report_diff(&diff, paths, call->json, stdout);
    }
    diff_close(&diff);
    return rc;
}
