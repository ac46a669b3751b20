#include "cli/admin/snapshot_consent.h"

#include <inttypes.h>

#include "cli/admin/volume.h"
#include "cli/consent.h"
#include "cluster/meta/grace.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "cluster/snapshot/snapshot_series.h"

/* The snapshots that a change of a schedule costs. */
struct loss {
    size_t n;
    int64_t oldest_ms, newest_ms;
};

/* A snapshot is lost if the schedule does not keep it now, or if only the old
 * one would still keep it at the end of the grace period. */
static int assess(const Gabion__ListSnapshotsReply *list,
                  const Gabion__SnapshotSchedule *old,
                  const Gabion__SnapshotSchedule *schedule,
                  struct loss *loss)
{
    int64_t end_ms = list->now_ms + RETENTION_GRACE_MS;
    struct snapshot_series now, later = { 0 }, unchanged = { 0 };
    int rc = snapshot_series_init(&now, list, schedule, 0, 0);

    if (rc == 0) {
        rc = snapshot_series_init(&later, list, schedule, list->now_ms, end_ms);
    }
    if (rc == 0 && old != nullptr) {
        rc = snapshot_series_init(&unchanged, list, old, list->now_ms, end_ms);
    }
    for (size_t i = 0; rc == 0 && i < now.n; i++) {
        if (!now.keeps[i] ||
            (!later.keeps[i] && (old == nullptr || unchanged.keeps[i]))) {
            loss->newest_ms = now.snapshots[i]->created_ms;
            loss->oldest_ms =
                loss->n++ == 0 ? loss->newest_ms : loss->oldest_ms;
        }
    }
    snapshot_series_close(&now);
    snapshot_series_close(&later);
    snapshot_series_close(&unchanged);
    return rc;
}

static int confirm_loss(const struct tree_call *call,
                        const Gabion__ListSnapshotsReply *list,
                        const Gabion__SnapshotSchedule *old,
                        const Gabion__SnapshotSchedule *schedule,
                        struct errmsg *msg)
{
    struct loss loss = { 0 };
    struct errmsg warning;
    int rc = snapshot_schedule_shortens(old, schedule)
                 ? assess(list, old, schedule, &loss)
                 : 0;

    if (rc != 0 || loss.n == 0) {
        return rc;
    }
    errmsg_set(&warning,
               "these rules replace all earlier ones, and delete %zu "
               "snapshot%s early, from %s to %s. Set longer ones within "
               "a day to take this back",
               loss.n, loss.n == 1 ? "" : "s",
               snapshot_time_text(loss.oldest_ms).text,
               snapshot_time_text(loss.newest_ms).text);
    return consent_ask(warning.text, tree_call_option(call, "yes") != nullptr,
                       msg);
}

static void warn_of_limit(const Gabion__ListSnapshotsReply *list,
                          const Gabion__ListSnapshotsReply *schedules,
                          const Gabion__SnapshotSchedule *schedule)
{
    uint64_t n = snapshot_schedule_capacity(schedule);

    for (size_t i = 0; i < schedules->n_schedule; i++) {
        if (schedules->schedule[i]->directory != schedule->directory) {
            n += snapshot_schedule_capacity(schedules->schedule[i]);
        }
    }
    for (size_t i = 0; i < list->n_snapshot; i++) {
        uint64_t owner = snapshot_owner(list->snapshot[i]);

        n += !list->snapshot[i]->is_scheduled ||
             (owner != schedule->directory &&
              snapshot_find_schedule(schedules, owner) == nullptr);
    }
    if (n > SNAPSHOTS_MAX) {
        (void)fprintf(stderr,
                      "gabion: warning: the cluster will have up to %" PRIu64
                      " snapshots, but the limit is %u: keep fewer, or use one "
                      "schedule for a directory above\n",
                      n, SNAPSHOTS_MAX);
    }
}

int snapshot_confirm_schedule(const struct tree_call *call,
                              const Gabion__SnapshotSchedule *schedule,
                              struct errmsg *msg)
{
    const struct snapshot_client client = { .rpc = call->rpc,
                                            .map = call->map };
    Gabion__ListSnapshotsReply *list = nullptr, *schedules = nullptr;
    int rc = snapshot_client_list(&client, false, &list, msg);

    if (rc == 0) {
        rc = snapshot_client_list(&client, true, &schedules, msg);
    }
    if (rc == 0) {
        warn_of_limit(list, schedules, schedule);
        rc = confirm_loss(
            call, list, snapshot_find_schedule(schedules, schedule->directory),
            schedule, msg);
    }
    snapshot_list_free(list);
    snapshot_list_free(schedules);
    return rc;
}

int snapshot_confirm_scope(const struct tree_call *call,
                           uint64_t directory,
                           bool is_locked,
                           struct errmsg *msg)
{
    struct errmsg text;

    if (volume_is_root(call->map, directory)) {
        return 0;
    }
    errmsg_set(&text,
               "a snapshot of a directory that is not a volume also keeps the "
               "data of the whole volume around it%s. gabion volume convert "
               "avoids that for later snapshots",
               is_locked ? ": until the lock ends, removing any present file "
                           "there frees no space"
                         : "");
    if (!is_locked) {
        (void)fprintf(stderr, "gabion: note: %s\n", text.text);
        return 0;
    }
    return consent_ask(text.text, tree_call_option(call, "yes") != nullptr,
                       msg);
}
