#include "transfer/backup/backup_snapshot.h"

#include <errno.h>
#include <string.h>
#include <time.h>

#include "cluster/meta/ino.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/clock.h"
#include "common/thread/backoff.h"
#include "proto/wire.h"

#include "client/api/snapshot_find.h"
#include "transfer/stream/stream_token.h"

/* How long to try for a moment between the transfers of a nested mirror. */
constexpr int PATIENCE_MS = 20000;
constexpr int PAUSE_MS = 2000;

/* Go to a directory's parent, in the snapshot `number` or, with 0, now. The
 * result is 0 above the root, and outside what the snapshot covers. */
static int climb(const struct command_run *run, uint64_t number, uint64_t *ino)
{
    struct snapshot_inode inode = { number, { .ino = *ino } };
    int rc = *ino != FILESYSTEM_ROOT ? snapshot_find_attr(run->meta, &inode)
                                     : -ENOENT;

    *ino = rc == 0 && inode.attr.parent != *ino ? inode.attr.parent : 0;
    return rc == -ENOENT || rc == -EXDEV ? 0 : rc;
}

static int check_no_token(const struct command_run *run,
                          uint64_t number,
                          uint64_t directory)
{
    int rc = bulk_get_xattr(run->meta, number, directory, STREAM_TOKEN_XATTR,
                            nullptr);

    if (rc == 0) {
        return -EINPROGRESS;
    }
    return rc == -ENODATA || rc == -ENOENT || rc == -EXDEV ? 0 : rc;
}

static int check_nested(const struct command_run *run,
                        uint64_t number,
                        uint64_t root,
                        uint64_t mirror)
{
    uint64_t ino = mirror;
    int rc = 0;

    while (rc == 0 && ino != 0 && ino != root) {
        rc = climb(run, number, &ino);
    }
    return ino == root ? check_no_token(run, number, mirror) : rc;
}

int backup_snapshot_check(const struct backup_record *record,
                          const Gabion__Snapshot *snapshot,
                          uint64_t root)
{
    const struct command_run *run = record->run;
    const char *path = record->job.path;
    int rc = 0;

    for (uint64_t ino = root; rc == 0 && ino != 0;) {
        rc = check_no_token(run, snapshot->number, ino);
        rc = rc != 0 ? rc : climb(run, snapshot->number, &ino);
    }
    for (size_t i = 0; rc == 0 && i < record->schedules->n_schedule; i++) {
        const Gabion__SnapshotSchedule *schedule =
            record->schedules->schedule[i];

        if (schedule->mirror != nullptr) {
            path = schedule->path;
            rc = check_nested(run, snapshot->number, root, schedule->directory);
        }
    }
    if (rc == -EINPROGRESS) {
        errmsg_set(run->msg,
                   "%s was only half received when the snapshot %s was taken: "
                   "finish the transfer or, for a mirror, run gabion send %s "
                   "--to without a snapshot's name",
                   path, snapshot->name, path);
    } else if (rc != 0) {
        errmsg_set(run->msg, "cannot read the snapshot %s: %s", snapshot->name,
                   diff_error_text(rc));
    }
    return rc;
}

static bool is_mirror(const struct backup_record *record, uint64_t directory)
{
    const Gabion__SnapshotSchedule *found =
        snapshot_find_schedule(record->schedules, directory);

    return found != nullptr && found->mirror != nullptr;
}

/* After a failback, the recovery point is at first a snapshot of the mirror's
 * own, which it holds. */
static int find_recovery_point(const struct backup_record *record,
                               uint64_t mirror,
                               char *ret_name)
{
    const struct command_run *run = record->run;
    Gabion__ListSnapshotsReply *list = nullptr;
    int rc = snapshot_client_list(&run->cluster, false, &list, run->msg);

    *ret_name = '\0';
    for (size_t i = 0; rc == 0 && i < list->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = list->snapshot[i];

        if (snapshot->directory == mirror &&
            (snapshot->origin != 0 ||
             snapshot_has_hold(snapshot, MIRROR_HOLD_PREFIX))) {
            (void)snprintf(ret_name, NAME_MAX + 1, "%s", snapshot->name);
        }
    }
    snapshot_list_free(list);
    if (rc == 0 && *ret_name == '\0') {
        errmsg_set(run->msg,
                   "the mirror of %s has no recovery point yet: see gabion "
                   "mirror status",
                   record->job.path);
        rc = -ENOENT;
    }
    return rc;
}

static int take(const struct backup_record *record,
                struct tree_path *directory,
                char *ret_name)
{
    Gabion__Snapshot *snapshot;
    int rc =
        command_take_snapshot(record->run, directory, record->name, &snapshot);

    if (rc == 0) {
        (void)snprintf(ret_name, NAME_MAX + 1, "%s", snapshot->name);
        if (snapshot->n_late_session > 0) {
            (void)fputs("gabion: warning: a mount did not reply, so the backup "
                        "may lack changes that it had not synced: see gabion "
                        "mounts\n",
                        stderr);
        }
        rc = backup_snapshot_check(record, snapshot, directory->ino);
        gabion__snapshot__free_unpacked(snapshot, nullptr);
    } else {
        const struct errmsg why = *record->run->msg;

        errmsg_set(record->run->msg, "cannot take a snapshot of %s: %s%s",
                   directory->path, why.text,
                   rc == -EACCES || rc == -EPERM
                       ? "; add @NAME to store an existing one"
                       : "");
    }
    return rc;
}

int backup_snapshot_choose(const struct backup_record *record,
                           struct tree_path *directory,
                           char ret_name[NAME_MAX + 1])
{
    const struct command_run *run = record->run;
    struct backoff backoff = { .deadline_ms = clock_mono_ms() + PATIENCE_MS,
                               .pause_ms = PAUSE_MS,
                               .pause_ms_max = PATIENCE_MS / 4,
                               .is_interrupted = run->is_interrupted };
    int64_t now_ms = record->schedules->now_ms;
    int rc;

    for (uint64_t ino = directory->ino; ino != 0;) {
        if (is_mirror(record, ino)) {
            return find_recovery_point(record, ino, ret_name);
        }
        rc = climb(run, 0, &ino);
        if (rc != 0) {
            errmsg_set(run->msg, "cannot read the ancestors of %s: %s",
                       directory->path, diff_error_text(rc));
            return rc;
        }
    }
    /* A name has whole seconds, and should identify its backup. */
    if (now_ms / 1000 == record->stored.time_ms / 1000) {
        (void)nanosleep(&(struct timespec){ .tv_sec = 1 }, nullptr);
    }
    do {
        rc = take(record, directory, ret_name);
    } while (rc == -EINPROGRESS && backoff_wait(&backoff) == 0);
    return rc;
}

int backup_snapshot_clean(const struct backup_record *record,
                          struct errmsg *msg)
{
    const struct snapshot_client *cluster = &record->run->cluster;
    Gabion__ListSnapshotsReply *list = nullptr;
    int rc = snapshot_client_list(cluster, false, &list, msg);

    for (size_t i = 0; rc == 0 && i < list->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = list->snapshot[i];

        if (snapshot->n_hold == 0 && snapshot->origin == 0 &&
            strncmp(snapshot->name, record->name, strlen(record->name)) == 0) {
            rc = SNAPSHOT_CHANGE(cluster, SNAPSHOT_DELETE, msg,
                                 .id = snapshot->id);
            rc = rc == -EPERM ? 0 : rc; /* it is locked, or being read */
        }
    }
    snapshot_list_free(list);
    return rc;
}
