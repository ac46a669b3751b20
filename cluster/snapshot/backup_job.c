#include "cluster/snapshot/backup_job.h"

#include <sys/param.h>

const Gabion__BackupJob *backup_job_find(const Gabion__ListSnapshotsReply *list,
                                         uint64_t key)
{
    for (size_t i = 0; i < list->n_backup; i++) {
        if (list->backup[i]->key == key) {
            return list->backup[i];
        }
    }
    return NULL;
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
