#include "transfer/backup_record.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/snapshot/backup_job.h"
#include "common/feature.h"
#include "common/mix64.h"

#define STORED_MAX_AGE_S   (36u * 3600u)
#define VERIFIED_MAX_AGE_S (14u * 86400u)

static uint64_t add_text(uint64_t hash, const char *text)
{
    do {
        hash = mix64(hash + (unsigned char)*text);
    } while (*text++ != '\0');
    return hash;
}

static uint64_t key_of(const char *path, const char *location)
{
    return add_text(add_text(1, path), location) % INT64_MAX + 1;
}

int backup_record_init(struct backup_record *record,
                       const struct command_run *run,
                       char *path,
                       const char *location)
{
    const Gabion__BackupJob *old;
    int rc;

    *record = (struct backup_record){ .run = run };
    rc =
        snapshot_client_list(&run->cluster, true, &record->schedules, run->msg);
    if (rc != 0) {
        return rc;
    }
    record->location = strdup(location);
    if (record->location == NULL) {
        return -ENOMEM;
    }
    gabion__backup_job__init(&record->job);
    gabion__backup_report__init(&record->stored);
    record->stored.max_age_s = STORED_MAX_AGE_S;
    record->job.key = key_of(path, record->location);
    record->job.path = path;
    record->job.location = record->location;
    record->job.stored = &record->stored;
    old = backup_job_find(record->schedules, record->job.key);
    if (old != NULL) {
        record->is_recorded = true;
        record->job.source = old->source;
        record->stored = *old->stored;
        record->damaged =
            *old->verified->failure != '\0' ? old->verified->backup : 0;
    }
    (void)snprintf(record->name, sizeof record->name, "backup-%08" PRIx32,
                   (uint32_t)record->job.key);
    return 0;
}

void backup_record_close(struct backup_record *record)
{
    snapshot_list_free(record->schedules);
    free(record->location);
}

static int change(const struct snapshot_client *cluster,
                  Gabion__SnapshotAction action,
                  Gabion__BackupJob *job,
                  struct errmsg *msg)
{
    Gabion__ChangeSnapshotRequest request;

    if (cluster->map->feature_level < FEATURE_LEVEL_BACKUP_JOBS) {
        return 0;
    }
    gabion__change_snapshot_request__init(&request);
    request.action = action;
    request.backup = job;
    return snapshot_client_change(cluster, &request, NULL, msg);
}

static void warn_unrecorded(const struct errmsg *why)
{
    (void)fprintf(
        stderr,
        "gabion: warning: gabion status will not show this result: %s\n",
        why->text);
}

void backup_record_save(struct backup_record *record)
{
    Gabion__BackupJob job = record->job;
    Gabion__BackupReport verified;
    struct errmsg why = { "" };

    gabion__backup_report__init(&verified);
    verified.max_age_s = VERIFIED_MAX_AGE_S;
    job.verified = record->is_recorded ? NULL : &verified;
    if (change(&record->run->cluster,
               GABION__SNAPSHOT_ACTION__SNAPSHOT_REPORT_BACKUP, &job,
               &why) == 0) {
        record->is_recorded = true;
    } else {
        warn_unrecorded(&why);
    }
}

int backup_record_forget(struct backup_record *record)
{
    return change(&record->run->cluster,
                  GABION__SNAPSHOT_ACTION__SNAPSHOT_FORGET_BACKUP, &record->job,
                  record->run->msg);
}

/* A copy of the backups at another location says nothing about the job's. */
static int report_verification(const struct snapshot_client *cluster,
                               const char *location,
                               struct manifest newest,
                               struct backup_findings *findings,
                               uint32_t max_age_s,
                               struct errmsg *msg)
{
    Gabion__ListSnapshotsReply *list = NULL;
    int rc = snapshot_client_list(cluster, true, &list, msg);

    for (size_t i = 0; rc == 0 && i < list->n_backup; i++) {
        Gabion__BackupJob job = *list->backup[i];
        Gabion__BackupReport report = *job.verified;

        if (strcmp(job.location, location) != 0 ||
            (job.source != newest.source &&
             job.stored->backup != manifest_rank(newest.id))) {
            continue;
        }
        if (*findings->failure.text == '\0') {
            report.time_ms = list->now_ms;
            report.snapshot = newest.name;
            report.backup = manifest_rank(newest.id);
        } else if (findings->damaged != 0 || *report.failure == '\0') {
            report.backup = findings->damaged;
        }
        report.failure = findings->failure.text;
        report.max_age_s = max_age_s != 0 ? max_age_s : report.max_age_s;
        job.stored = NULL;
        job.verified = &report;
        rc = change(cluster, GABION__SNAPSHOT_ACTION__SNAPSHOT_REPORT_BACKUP,
                    &job, msg);
    }
    snapshot_list_free(list);
    return rc;
}

void backup_record_verification(const struct command_run *run,
                                const struct store *store,
                                const struct manifest *newest,
                                struct backup_findings findings,
                                uint32_t max_age_s)
{
    struct snapshot_client cluster = { 0 };
    struct cluster_map *map = NULL;
    struct errmsg why = { "" };
    int rc;

    if (run->call->n_seeds == 0) {
        return;
    }
    rc = tree_call_connect(run->call, &cluster.rpc, &map, &why);
    if (rc == 0) {
        cluster.map = map;
        rc = report_verification(&cluster, store_address(store), *newest,
                                 &findings, max_age_s, &why);
    }
    if (rc != 0) {
        warn_unrecorded(&why);
    }
    cluster_map_unref(map);
    rpc_client_free(cluster.rpc);
}
