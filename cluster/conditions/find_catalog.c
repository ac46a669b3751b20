/* Schedules, mirrors and backups, which the leader of shard 0 knows. */
#include <inttypes.h>

#include "cluster/conditions/finders.h"
#include "cluster/snapshot/backup_job.h"
#include "cluster/snapshot/mirror_hold.h"
#include "cluster/snapshot/snapshot_client.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/config.h"

/* More missed schedules than this are only counted. */
constexpr unsigned SCHEDULES_NAMED_MAX = 5;

/* The reply of the leader of shard 0, which has the catalog; or NULL. */
static const Gabion__ShardStatsReply *get_catalog(
    const struct cluster_status *status)
{
    const struct replica_status *leader =
        status->n_shards > 0 ? status->shards[0].leader : nullptr;

    return leader != nullptr ? leader->reply : nullptr;
}

void status_fetch_backups(struct cluster_status *status,
                          struct rpc_client *rpc,
                          int64_t timeout_ms)
{
    const struct snapshot_client client = { .rpc = rpc,
                                            .map = status->map,
                                            .timeout_ms = timeout_ms };
    const Gabion__ShardStatsReply *catalog = get_catalog(status);

    if (catalog == nullptr ||
        catalog->n_missed_schedules + catalog->n_backups == 0 ||
        snapshot_client_list(&client, true, &status->schedules, nullptr) != 0) {
        status->schedules = nullptr;
    }
}

void status_fetch_schedules(struct cluster_status *status,
                            struct rpc_client *rpc,
                            int64_t timeout_ms)
{
    const struct snapshot_client client = { .rpc = rpc,
                                            .map = status->map,
                                            .timeout_ms = timeout_ms };
    const Gabion__ShardStatsReply *catalog = get_catalog(status);

    if (catalog == nullptr || catalog->n_snapshots < 2 ||
        snapshot_client_list(&client, false, &status->snapshots, nullptr) !=
            0) {
        status->snapshots = nullptr;
    }
    status_fetch_backups(status, rpc, timeout_ms);
}

static void check_schedules(struct findings *findings, uint64_t n_missed)
{
    const Gabion__ListSnapshotsReply *list = findings->status->schedules;

    if (list == nullptr || list->n_schedule == 0 ||
        n_missed > SCHEDULES_NAMED_MAX) {
        findings_add(findings, CONDITION_SCHEDULE_MISSED,
                     "%" PRIu64 " snapshot %s been missed", n_missed,
                     n_missed == 1 ? "schedule has" : "schedules have");
        return;
    }
    for (size_t i = 0; i < list->n_schedule; i++) {
        const Gabion__SnapshotSchedule *schedule = list->schedule[i];

        if (snapshot_schedule_deadline(schedule) <= list->now_ms) {
            findings_add(
                findings, CONDITION_SCHEDULE_MISSED,
                "the snapshot schedule of %.200s has been missed since %s: %s",
                schedule->path, snapshot_time_text(schedule->due_ms).text,
                schedule->failure[0] != '\0' ? schedule->failure
                                             : "other snapshots delay it");
        }
    }
}

static void check_holds(struct findings *findings)
{
    const Gabion__ListSnapshotsReply *list = findings->status->snapshots;

    for (size_t i = 0; list != nullptr && i < list->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = list->snapshot[i];

        for (size_t j = 0; j < snapshot->n_hold; j++) {
            if (mirror_hold_is_left_behind(list, i, snapshot->hold[j])) {
                findings_add(
                    findings, CONDITION_MIRROR_HOLD, "%s",
                    mirror_hold_describe(snapshot->path, snapshot->name,
                                         snapshot->hold[j],
                                         "a mirror that has stopped pulling")
                        .text);
                findings_advise(findings, "%s", "");
            }
        }
    }
}

static void check_report(struct findings *findings,
                         const Gabion__BackupJob *job,
                         const Gabion__BackupReport *report)
{
    bool is_send = report == job->stored;
    const char *what = is_send ? "backup" : "verification";

    if (*report->failure != '\0') {
        findings_add(findings, CONDITION_BACKUP_FAILED,
                     "the last %s of %.100s in %.150s has failed: %s", what,
                     job->path, job->location, report->failure);
    }
    if (backup_job_is_late(job, report, findings->status->schedules->now_ms)) {
        findings_add(
            findings,
            is_send ? CONDITION_BACKUP_LATE : CONDITION_BACKUP_UNVERIFIED,
            "the %s of %.100s in %.150s is late, with none in the last %s",
            what, job->path, job->location,
            config_print_seconds(report->max_age_s).text);
    }
}

static void check_backups(struct findings *findings)
{
    const Gabion__ListSnapshotsReply *list = findings->status->schedules;

    for (size_t i = 0; list != nullptr && i < list->n_backup; i++) {
        check_report(findings, list->backup[i], list->backup[i]->stored);
        check_report(findings, list->backup[i], list->backup[i]->verified);
    }
    /* These come last, because a notification's subject is the first one. */
    for (size_t i = 0; list != nullptr && i < list->n_backup; i++) {
        if (list->backup[i]->stored->is_in_cluster) {
            findings_add(findings, CONDITION_BACKUP_IN_CLUSTER,
                         "the backups of %.100s in %.150s are stored in this "
                         "cluster, and would be lost with it",
                         list->backup[i]->path, list->backup[i]->location);
        }
    }
}

void find_catalog(struct findings *findings)
{
    const Gabion__ShardStatsReply *catalog = get_catalog(findings->status);

    if (catalog != nullptr && catalog->n_missed_schedules > 0) {
        check_schedules(findings, catalog->n_missed_schedules);
    }
    if (catalog != nullptr && catalog->n_late_mirrors > 0) {
        findings_add(findings, CONDITION_MIRROR_LATE,
                     "the recovery point of %" PRIu64 " mirror%s is too old",
                     catalog->n_late_mirrors,
                     finder_plural(catalog->n_late_mirrors));
    }
    check_holds(findings);
    check_backups(findings);
}
