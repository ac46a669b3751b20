/* Records what `gabion send --to` and `gabion verify` report. Each replaces
 * only its own report, so they may run at the same time. */
#include <errno.h>

#include "cluster/snapshot/backup_job.h"
#include "common/feature.h"
#include "storaged/meta/snapshot/snapshotter_internal.h"

/* All jobs must fit in one reply, also when each reports two failures. */
#define JOBS_MAX      1024u
#define LIST_SIZE_MAX (1u << 20) /* at which no job is added */
#define JOB_SIZE_MAX  16384u

static bool has_room(const Gabion__ListSnapshotsReply *list)
{
    size_t size = 0;

    for (size_t i = 0; i < list->n_backup; i++) {
        size += gabion__backup_job__get_packed_size(list->backup[i]);
    }
    return list->n_backup < JOBS_MAX && size < LIST_SIZE_MAX;
}

static int report(struct catalog *catalog,
                  Gabion__BackupJob job,
                  struct errmsg *msg)
{
    const Gabion__BackupJob *old = backup_job_find(catalog->list, job.key);

    job.added_ms = 0;
    if (old != NULL) {
        job.added_ms = old->added_ms;
        job.source = job.stored != NULL ? job.source : old->source;
        job.stored = job.stored != NULL ? job.stored : old->stored;
        job.verified = job.verified != NULL ? job.verified : old->verified;
    } else if (job.stored == NULL || job.verified == NULL) {
        errmsg_set(msg, "the location has been forgotten");
        return -ENOENT;
    } else if (!has_room(catalog->list)) {
        errmsg_set(msg,
                   "the cluster already records %zu locations of backups: "
                   "retire one with gabion send --forget",
                   catalog->list->n_backup);
        return -EDQUOT;
    }
    return catalog_put_backup(catalog, job);
}

int backup_jobs_change(struct catalog *catalog,
                       const Gabion__ChangeSnapshotRequest *request,
                       struct errmsg *msg)
{
    const Gabion__BackupJob *job = request->backup;

    if (shard_feature_level(catalog->shard) < FEATURE_LEVEL_BACKUP_JOBS) {
        return -EOPNOTSUPP;
    }
    if (job == NULL || job->key == 0 || job->key > INT64_MAX ||
        gabion__backup_job__get_packed_size(job) > JOB_SIZE_MAX) {
        errmsg_set(msg, "the request specifies no valid backup job");
        return -EINVAL;
    }
    return request->action == GABION__SNAPSHOT_ACTION__SNAPSHOT_FORGET_BACKUP
               ? catalog_remove_backup(catalog, job->key)
               : report(catalog, *job, msg);
}
