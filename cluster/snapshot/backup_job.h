/* The catalog's records of stored backups. Pure functions. */
#pragma once

#include "proto/snapshot.pb-c.h"

/* The holds of the jobs that run with a client's identity begin with this. */
#define BACKUP_CLIENT_HOLD_PREFIX "backup-client-"

/* BackupJob.key. Clients have keys of their own, and can change no other job.
 */
uint64_t backup_job_key(const char *path,
                        const char *location,
                        bool is_of_client);
bool backup_job_is_of_client(const Gabion__BackupJob *job);

/* The result is borrowed from the list, or NULL. */
const Gabion__BackupJob *backup_job_find(const Gabion__ListSnapshotsReply *list,
                                         uint64_t key);

/* The time since the report's last success or, without one, since the job was
 * added. A time that a wrong clock has put ahead counts by its distance. */
uint64_t backup_job_age_ms(const Gabion__BackupJob *job,
                           const Gabion__BackupReport *report,
                           int64_t now_ms);
bool backup_job_is_late(const Gabion__BackupJob *job,
                        const Gabion__BackupReport *report,
                        int64_t now_ms);
