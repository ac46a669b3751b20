#include "transfer/backup/verify_record.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "transfer/archive/archive_damage.h"
#include "transfer/archive/archive_rotation.h"
#include "transfer/backup/backup_record.h"

static void disconnect(struct verify_record *record)
{
    snapshot_list_free(record->list);
    cluster_map_unref(record->map);
    rpc_client_free(record->rpc);
    *record = (struct verify_record){ .call = record->call,
                                      .address = record->address };
}

static int refresh(struct verify_record *record, struct errmsg *msg)
{
    int rc;

    disconnect(record);
    if (record->call->n_seeds == 0) {
        return 0;
    }
    rc = tree_call_connect(record->call, &record->rpc, &record->map, msg);
    if (rc == 0) {
        const struct snapshot_client cluster = { .rpc = record->rpc,
                                                 .map = record->map };

        rc = snapshot_client_list(&cluster, true, &record->list, msg);
    }
    return rc;
}

void verify_record_init(struct verify_record *record,
                        const struct tree_call *call)
{
    struct errmsg why = { "" };

    *record = (struct verify_record){ .call = call };
    if (refresh(record, &why) != 0) {
        backup_record_warn(&why);
    }
}

void verify_record_close(struct verify_record *record)
{
    disconnect(record);
    free(record->address);
}

/* A copy of the backups at another location says nothing about the job's. */
static bool is_here(const struct verify_record *record,
                    const Gabion__BackupJob *job)
{
    return record->address != nullptr &&
           store_address_matches(job->location, record->address);
}

static bool is_source(const Gabion__BackupJob *job,
                      const struct archive *archive)
{
    const struct backup *newest = archive_newest_complete(archive);

    return newest != nullptr &&
           (job->source == newest->manifest.source ||
            job->stored->backup == manifest_rank(newest->manifest.id));
}

/* Several hosts may have a folder with the same path. A finding concerns all
 * their jobs only if the archive does not show whose it is. */
static bool is_concerned(const struct verify_record *record,
                         const Gabion__BackupJob *job,
                         const struct archive *archive)
{
    if (!is_here(record, job)) {
        return false;
    }
    for (size_t i = 0; i < record->list->n_backup; i++) {
        const Gabion__BackupJob *other = record->list->backup[i];

        if (is_here(record, other) && is_source(other, archive)) {
            return is_source(job, archive);
        }
    }
    return true;
}

int verify_record_compare(const struct verify_record *record,
                          struct archive *archive,
                          struct errmsg *msg)
{
    const Gabion__BackupReport *last = nullptr;

    for (size_t i = 0; record->list != nullptr && i < record->list->n_backup;
         i++) {
        const Gabion__BackupJob *job = record->list->backup[i];

        if (is_concerned(record, job, archive) &&
            (last == nullptr || job->stored->time_ms > last->time_ms)) {
            last = job->stored;
        }
    }
    if (last == nullptr || archive_rotation_expect(archive, last)) {
        return 0;
    }
    errmsg_set(msg,
               "the newest backup, of the snapshot %s, is missing in %s: put "
               "it back, or store a new one",
               last->snapshot, archive->store->location);
    return -ENOENT;
}

static void report_job(const struct snapshot_client *cluster,
                       Gabion__BackupJob job,
                       const struct archive *archive,
                       struct verify_result *result,
                       int64_t now_ms)
{
    struct backup *newest = archive_newest_complete(archive);
    Gabion__BackupReport report = *job.verified;
    uint64_t chains[ARCHIVE_DAMAGE_MAX];

    /* After other failures, the archive may be incomplete. */
    if (*result->failure.text == '\0' || result->damaged != 0) {
        report.n_damaged_chain =
            archive_damage_update(job.verified, archive, chains);
        report.damaged_chain = chains;
    }
    if (*result->failure.text == '\0') {
        assert(newest != nullptr);
        report.time_ms = now_ms;
        report.snapshot = newest->manifest.name;
        report.backup = manifest_rank(newest->manifest.id);
    } else if (result->damaged != 0 || *report.failure == '\0') {
        report.backup = result->damaged;
    }
    report.failure = result->failure.text;
    if (result->max_age_s != 0) {
        report.max_age_s = result->max_age_s;
    }
    job.stored = nullptr;
    job.verified = &report;
    (void)backup_record_report(cluster, &job);
}

/* The map and the jobs may have changed during a long verification. */
void verify_record_report(struct verify_record *record,
                          const struct archive *archive,
                          struct verify_result result)
{
    struct errmsg why = { "" };
    int rc = record->list != nullptr ? refresh(record, &why) : 0;
    const struct snapshot_client cluster = { .rpc = record->rpc,
                                             .map = record->map };

    if (rc != 0) {
        backup_record_warn(&why);
    }
    for (size_t i = 0; record->list != nullptr && i < record->list->n_backup;
         i++) {
        const Gabion__BackupJob *job = record->list->backup[i];

        if (is_concerned(record, job, archive) &&
            (*result.failure.text != '\0' || is_source(job, archive))) {
            report_job(&cluster, *job, archive, &result, record->list->now_ms);
        }
    }
}
