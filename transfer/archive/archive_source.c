#include "transfer/archive/archive_source.h"

#include <errno.h>
#include <string.h>

#include "cluster/snapshot/snapshot_rules.h"
#include "common/mix64.h"

#include "transfer/send/send.h"

uint64_t archive_source_id(uint64_t cluster, uint64_t directory)
{
    return mix64(cluster ^ mix64(directory)) | 1;
}

/* A directory also continues the one whose snapshots it has taken over. */
static bool is_own(const struct archive_source *source, uint64_t id)
{
    for (size_t i = 0; i < source->list->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = source->list->snapshot[i];

        if (snapshot_owner(snapshot) == source->root &&
            archive_source_id(source->cluster, snapshot->directory) == id) {
            return true;
        }
    }
    return archive_source_id(source->cluster, source->root) == id;
}

const Gabion__Snapshot *archive_source_snapshot(
    const struct archive_source *source,
    const struct backup *backup)
{
    for (size_t i = 0; i < source->list->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = source->list->snapshot[i];
        uint64_t root = snapshot_owner(snapshot) == source->root
                            ? snapshot->directory
                            : source->root;

        if (send_origin(snapshot, root) == backup->manifest.origin) {
            return snapshot;
        }
    }
    return nullptr;
}

/* A directory that was restored from an older backup takes the archive over.
 * One from which another has taken it over is outdated. */
static bool is_heir(const struct archive_source *source,
                    const struct archive *archive)
{
    bool is_restored = false;

    for (size_t i = 0; i < archive->n_backups; i++) {
        const struct backup *backup = &archive->backups[i];

        if (backup->state != BACKUP_COMPLETE) {
            continue;
        }
        if (is_own(source, backup->manifest.source)) {
            return false;
        }
        is_restored =
            is_restored || archive_source_snapshot(source, backup) != nullptr;
    }
    return is_restored;
}

int archive_source_refuse_vanished(const Gabion__BackupJob *job,
                                   struct errmsg *msg)
{
    errmsg_set(msg,
               "the backups of %s in %s have vanished: mount their disk or put "
               "them back, or add --adopt once to start again",
               job->path, job->location);
    return -ENOENT;
}

int archive_source_check(const struct archive_source *source,
                         const struct archive *archive,
                         struct errmsg *msg)
{
    const struct backup *newest = archive_newest_complete(archive);
    const Gabion__BackupJob *job = source->job;
    struct backup *last;

    if (archive_find(archive, nullptr, &last, nullptr) != 0) {
        return job->stored->backup != 0
                   ? archive_source_refuse_vanished(job, msg)
                   : 0;
    }
    if (manifest_rank(last->manifest.id) == job->stored->backup &&
        is_own(source, job->source)) {
        return 0; /* also if its manifest is unreadable */
    }
    if (newest == nullptr) {
        errmsg_set(msg,
                   "no manifest in %s can be read, so the source of its "
                   "backups is unknown: see gabion verify, or add --adopt once",
                   job->location);
    } else if (is_own(source, newest->manifest.source) ||
               archive_source_snapshot(source, newest) != nullptr ||
               is_heir(source, archive)) {
        return 0;
    } else if (strcmp(newest->manifest.path, source->path) != 0) {
        errmsg_set(
            msg,
            "%s has the backups of %s: use another folder or prefix for %s",
            job->location, newest->manifest.path, source->path);
    } else {
        errmsg_set(msg,
                   "%s has the backups of %s %s: restore them with gabion "
                   "receive --from, use another location, or add --adopt once "
                   "to let new backups replace them",
                   job->location,
                   newest->manifest.source != 0
                       ? "another cluster's or a replaced"
                       : "snapshots that are not in this",
                   source->path);
    }
    return -EEXIST;
}
