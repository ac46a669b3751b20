/* Records what `gabion send --to` and `gabion verify` report. Each replaces
 * only its own report, so they may run at the same time. */
#include <errno.h>

#include "cluster/snapshot/backup_job.h"
#include "storaged/meta/snapshot/snapshotter_internal.h"

/* All jobs must fit in one reply, also when each reports two failures. */
constexpr unsigned JOBS_MAX = 1024;
constexpr unsigned LIST_SIZE_MAX = 1u << 20; /* at which no job is added */
constexpr unsigned JOB_SIZE_MAX = 16384;

/* Clients leave at least half of that room to administrators. */
constexpr unsigned CLIENT_JOBS_MAX = 64;
constexpr unsigned CLIENT_JOB_SIZE_MAX = 4096;

static bool has_room(const Gabion__ListSnapshotsReply *list,
                     const Gabion__BackupJob *job)
{
    size_t n_of_clients = 0;
    size_t size = 0;

    for (size_t i = 0; i < list->n_backup; i++) {
        size += gabion__backup_job__get_packed_size(list->backup[i]);
        n_of_clients += backup_job_is_of_client(list->backup[i]);
    }
    return list->n_backup < JOBS_MAX && size < LIST_SIZE_MAX &&
           (n_of_clients < CLIENT_JOBS_MAX || !backup_job_is_of_client(job));
}

static int report(struct catalog *catalog,
                  Gabion__BackupJob job,
                  struct errmsg *msg)
{
    const Gabion__BackupJob *old = backup_job_find(catalog->list, job.key);

    job.added_ms = 0;
    if (old != nullptr) {
        job.added_ms = old->added_ms;
        job.source = job.stored != nullptr ? job.source : old->source;
        job.stored = job.stored != nullptr ? job.stored : old->stored;
        job.verified = job.verified != nullptr ? job.verified : old->verified;
    } else if (job.stored == nullptr || job.verified == nullptr) {
        errmsg_set(msg, "the location has been forgotten");
        return -ENOENT;
    } else if (!has_room(catalog->list, &job)) {
        errmsg_set(msg,
                   "the cluster already records %zu locations of backups: "
                   "retire one with gabion send --forget",
                   catalog->list->n_backup);
        return -EDQUOT;
    }
    return catalog_put_backup(catalog, job);
}

/* A client could construct names whose hash is another job's key. */
static bool has_key_of_other(const Gabion__ListSnapshotsReply *list,
                             const Gabion__BackupJob *job)
{
    const Gabion__BackupJob *old = backup_job_find(list, job->key);

    return old != nullptr && backup_job_is_of_client(job) &&
           !backup_job_is_of_client(old);
}

int backup_jobs_change(struct catalog *catalog,
                       const Gabion__ChangeSnapshotRequest *request,
                       struct errmsg *msg)
{
    const Gabion__BackupJob *job = request->backup;

    if (job == nullptr || job->key == 0 || job->key > INT64_MAX ||
        gabion__backup_job__get_packed_size(job) > (backup_job_is_of_client(job)
                                                        ? CLIENT_JOB_SIZE_MAX
                                                        : JOB_SIZE_MAX) ||
        has_key_of_other(catalog->list, job)) {
        errmsg_set(msg, "the request specifies no valid backup job");
        return -EINVAL;
    }
    return request->action == GABION__SNAPSHOT_ACTION__SNAPSHOT_FORGET_BACKUP
               ? catalog_remove_backup(catalog, job->key)
               : report(catalog, *job, msg);
}
