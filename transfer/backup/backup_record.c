#include "transfer/backup/backup_record.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/snapshot/backup_job.h"

constexpr unsigned STORED_MAX_AGE_S = 36u * 3600u;
constexpr unsigned VERIFIED_MAX_AGE_S = 14u * 86400u;

static const Gabion__BackupJob *find_job(const Gabion__ListSnapshotsReply *list,
                                         const char *path,
                                         const char *address,
                                         bool is_of_client)
{
    const Gabion__BackupJob *found = nullptr;

    for (size_t i = 0; i < list->n_backup; i++) {
        const Gabion__BackupJob *job = list->backup[i];

        if (job->key == backup_job_key(path, job->location, is_of_client) &&
            store_address_matches(job->location, address) &&
            (found == nullptr ||
             job->stored->time_ms < found->stored->time_ms)) {
            found = job;
        }
    }
    return found;
}

int backup_record_init(struct backup_record *record,
                       const struct command_run *run,
                       char *path,
                       const char *address,
                       bool is_of_client)
{
    const Gabion__BackupJob *old;
    int rc;

    *record = (struct backup_record){ .run = run };
    rc =
        snapshot_client_list(&run->cluster, true, &record->schedules, run->msg);
    if (rc != 0) {
        return rc;
    }
    old = find_job(record->schedules, path, address, is_of_client);
    record->location = strdup(old != nullptr ? old->location : address);
    if (record->location == nullptr) {
        return -ENOMEM;
    }
    gabion__backup_job__init(&record->job);
    gabion__backup_report__init(&record->stored);
    record->stored.max_age_s = STORED_MAX_AGE_S;
    record->job.key = backup_job_key(path, record->location, is_of_client);
    record->job.path = path;
    record->job.location = record->location;
    record->job.stored = &record->stored;
    if (old != nullptr) {
        record->is_recorded = true;
        record->job.source = old->source;
        record->stored = *old->stored;
        record->verified = old->verified;
    }
    (void)snprintf(record->name, sizeof record->name, "%s%08" PRIx32,
                   is_of_client ? BACKUP_CLIENT_HOLD_PREFIX : "backup-",
                   (uint32_t)record->job.key);
    return 0;
}

void backup_record_close(struct backup_record *record)
{
    snapshot_list_free(record->schedules);
    free(record->location);
    *record = (struct backup_record){ 0 };
}

void backup_record_warn(const struct errmsg *why)
{
    (void)fprintf(
        stderr,
        "gabion: warning: gabion status will not show this result: %s\n",
        why->text);
}

bool backup_record_report(const struct snapshot_client *cluster,
                          Gabion__BackupJob *job)
{
    struct errmsg why = { "" };
    int rc =
        SNAPSHOT_CHANGE(cluster, SNAPSHOT_REPORT_BACKUP, &why, .backup = job);

    if (rc != 0) {
        backup_record_warn(&why);
    }
    return rc == 0;
}

void backup_record_save(struct backup_record *record)
{
    Gabion__BackupJob job = record->job;
    Gabion__BackupReport verified;

    gabion__backup_report__init(&verified);
    verified.max_age_s = VERIFIED_MAX_AGE_S;
    job.verified = record->is_recorded ? nullptr : &verified;
    record->is_recorded |= backup_record_report(&record->run->cluster, &job);
}

int backup_record_forget(struct backup_record *record)
{
    return SNAPSHOT_CHANGE(&record->run->cluster, SNAPSHOT_FORGET_BACKUP,
                           record->run->msg, .backup = &record->job);
}
