#include "cluster/snapshot/backup_job.h"

#include <sys/param.h>

#include "common/mix64.h"

static uint64_t add_text(uint64_t hash, const char *text)
{
    do {
        hash = mix64(hash + (unsigned char)*text);
    } while (*text++ != '\0');
    return hash;
}

uint64_t backup_job_key(const char *path,
                        const char *location,
                        bool is_of_client)
{
    uint64_t seed = is_of_client ? UINT32_MAX : 1;

    return add_text(add_text(seed, path), location) % INT64_MAX + 1;
}

bool backup_job_is_of_client(const Gabion__BackupJob *job)
{
    return job->key == backup_job_key(job->path, job->location, true);
}

const Gabion__BackupJob *backup_job_find(const Gabion__ListSnapshotsReply *list,
                                         uint64_t key)
{
    for (size_t i = 0; i < list->n_backup; i++) {
        if (list->backup[i]->key == key) {
            return list->backup[i];
        }
    }
    return nullptr;
}

uint64_t backup_job_age_ms(const Gabion__BackupJob *job,
                           const Gabion__BackupReport *report,
                           int64_t now_ms)
{
    int64_t then_ms = report->time_ms != 0 ? report->time_ms : job->added_ms;

    return (uint64_t)MAX(now_ms, then_ms) - (uint64_t)MIN(now_ms, then_ms);
}

bool backup_job_is_late(const Gabion__BackupJob *job,
                        const Gabion__BackupReport *report,
                        int64_t now_ms)
{
    return backup_job_age_ms(job, report, now_ms) >
           (uint64_t)report->max_age_s * 1000;
}
