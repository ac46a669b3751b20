#include "transfer/archive/archive_send.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "common/checksum.h"

#include "client/fs_whole.h"
#include "transfer/archive/part_writer.h"

/* The mutexes of a directory's archives begin here. */
#define FIRST_MUTEX_SLOT (UINT64_C(0x6261636b) << 32)

struct sender {
    const struct archive_send_config *config; /* borrowed */
    struct archive archive;
    Gabion__ListSnapshotsReply *list; /* owned */
    uint64_t key_id;
    uint32_t tag; /* identifies the archive in the cluster */
    struct archive_send_result *result; /* borrowed */
    struct errmsg *msg;                 /* borrowed */
};

/* The cluster's snapshot of a backup, or NULL. `backup` may be NULL. */
static const Gabion__Snapshot *snapshot_of(const struct sender *sender,
                                           const struct backup *backup)
{
    for (size_t i = 0; backup != NULL && i < sender->list->n_snapshot; i++) {
        if (send_origin(sender->list->snapshot[i],
                        sender->config->send->root) ==
            backup->manifest.origin) {
            return sender->list->snapshot[i];
        }
    }
    return NULL;
}

static bool is_same(const Gabion__Snapshot *a, const Gabion__Snapshot *b)
{
    return a != NULL && b != NULL && a->id == b->id;
}

static void warn(const struct sender *sender, const char *what, const char *why)
{
    (void)fprintf(sender->config->warnings, "gabion: warning: %s: %s\n", what,
                  why);
}

static bool has_hold(const Gabion__Snapshot *snapshot, const char *name)
{
    for (size_t i = 0; i < snapshot->n_hold; i++) {
        if (strcmp(snapshot->hold[i], name) == 0) {
            return true;
        }
    }
    return false;
}

/* Hold these snapshots, which may be NULL, and release all others. Without the
 * hold, a schedule could delete the next backup's base. */
static void hold_only(const struct sender *sender,
                      const Gabion__Snapshot *a,
                      const Gabion__Snapshot *b)
{
    const struct snapshot_client *cluster = sender->config->cluster;
    Gabion__ListSnapshotsReply *list = NULL;
    struct errmsg why = { "" };
    char name[32];
    int rc = snapshot_client_list(cluster, false, &list, &why);

    (void)snprintf(name, sizeof name, "backup-%08" PRIx32, sender->tag);
    for (size_t i = 0; rc == 0 && i < list->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = list->snapshot[i];
        bool is_wanted = is_same(snapshot, a) || is_same(snapshot, b);
        Gabion__ChangeSnapshotRequest request;

        if (is_wanted != has_hold(snapshot, name)) {
            gabion__change_snapshot_request__init(&request);
            request.action = is_wanted
                                 ? GABION__SNAPSHOT_ACTION__SNAPSHOT_HOLD
                                 : GABION__SNAPSHOT_ACTION__SNAPSHOT_RELEASE;
            request.id = snapshot->id;
            request.name = name;
            rc = snapshot_client_change(cluster, &request, NULL, &why);
        }
    }
    if (rc != 0) {
        warn(sender, "cannot hold the base of the next backup", why.text);
    }
    snapshot_list_free(list);
}

static int reload(struct sender *sender)
{
    archive_close(&sender->archive);
    return archive_init(&sender->archive, sender->config->store, sender->msg);
}

static struct backup *newest_complete(const struct sender *sender)
{
    for (size_t i = sender->archive.n_backups; i-- > 0;) {
        if (sender->archive.backups[i].state == BACKUP_COMPLETE) {
            return &sender->archive.backups[i];
        }
    }
    return NULL;
}

/* Retention and restoring take the newest backup for the best one. */
static int check_succession(const struct sender *sender)
{
    const struct send_config *send = sender->config->send;
    const struct backup *newest = newest_complete(sender);
    const Gabion__Snapshot *snapshot = snapshot_of(sender, newest);
    const char *location = sender->config->store->location;

    if (newest != NULL && snapshot == NULL &&
        strcmp(newest->manifest.path, send->path) != 0) {
        errmsg_set(
            sender->msg,
            "%s has the backups of %s: use another folder or prefix for %s",
            location, newest->manifest.path, send->path);
        return -EEXIST;
    }
    if (newest != NULL && newest->manifest.key_id != sender->key_id &&
        !sender->config->is_full) {
        errmsg_set(sender->msg,
                   "the backups in %s %s, or add --full to change that",
                   location,
                   newest->manifest.key_id != 0
                       ? "are encrypted: give the same --key-file"
                       : "are not encrypted: omit --key-file");
        return -ENOKEY;
    }
    if (snapshot != NULL && snapshot->number > send->snapshot->number &&
        !sender->config->is_full) {
        errmsg_set(sender->msg,
                   "%s already has the newer snapshot %s: add --full to store "
                   "%s after it",
                   location, snapshot->name, send->snapshot->name);
        return -EEXIST;
    }
    return 0;
}

static int write_backup(struct sender *sender,
                        struct backup *backup,
                        const Gabion__Snapshot *snapshot)
{
    const struct stream_mark mark = backup->manifest.mark;
    const uint64_t size_before = backup->manifest.size;
    struct send_config send = *sender->config->send;
    const Gabion__Snapshot *previous = snapshot_of(
        sender, backup->base != NULL ? backup->base : newest_complete(sender));
    struct send_totals totals;
    struct part_writer *writer;
    int rc = part_writer_new(&sender->archive, backup,
                             sender->config->part_size, &writer);

    if (rc != 0) {
        return rc;
    }
    send.sink = part_writer_sink(writer);
    send.snapshot = snapshot;
    send.base = snapshot_of(sender, backup->base);
    send.mark = *mark.text != '\0' ? &mark : NULL;
    hold_only(sender, snapshot, previous);
    rc = send_stream(&send, &totals, sender->msg);
    if (rc == 0) {
        rc = part_writer_finish(writer, sender->msg);
    }
    part_writer_free(writer);
    sender->result->sent_size += backup->manifest.size - size_before;
    if (rc != 0 && backup->manifest.size == 0) {
        hold_only(sender, previous, NULL);
    } else if (rc != 0 && rc != -ESTALE &&
               *backup->manifest.mark.text != '\0') {
        const struct errmsg why = *sender->msg;

        errmsg_set(sender->msg, "%s; run the command again to continue",
                   why.text);
    }
    return rc;
}

static bool can_resume(const struct sender *sender, const struct backup *backup)
{
    const struct send_config *send = sender->config->send;
    const Gabion__Snapshot *snapshot = snapshot_of(sender, backup);
    const Gabion__Snapshot *base = snapshot_of(sender, backup->base);

    if (backup->state != BACKUP_UNFINISHED ||
        *backup->manifest.mark.text == '\0' ||
        backup->manifest.key_id != sender->key_id || snapshot == NULL ||
        (base == NULL && backup->manifest.base.number != 0)) {
        return false;
    }
    if (sender->config->is_full || send->base != NULL) {
        return is_same(snapshot, send->snapshot) &&
               (base == send->base || is_same(base, send->base));
    }
    return snapshot->number <= send->snapshot->number;
}

/* An older snapshot is finished too. Otherwise a nightly job could never
 * complete a backup that needs more than one night. */
static int resume(struct sender *sender)
{
    const struct archive *archive = &sender->archive;
    struct backup *backup = archive->n_backups > 0
                                ? &archive->backups[archive->n_backups - 1]
                                : NULL;
    int rc;

    if (backup == NULL || !can_resume(sender, backup)) {
        return 0;
    }
    rc = archive_check_parts(archive, backup, sender->msg);
    if (rc == 0 && backup->base != NULL) {
        rc = archive_check_chain(archive, backup->base, sender->msg);
    }
    if (rc == 0) {
        rc = write_backup(sender, backup, snapshot_of(sender, backup));
    }
    if (rc == -EBADMSG || rc == -ESTALE) {
        warn(sender, "cannot continue the unfinished backup",
             sender->msg->text);
    } else if (rc != 0) {
        return rc;
    }
    sender->result->has_resumed = rc == 0;
    return reload(sender);
}

/* Find the newest intact backup of the snapshot itself or of a possible base.
 */
static int find_base(struct sender *sender, struct backup **ret_base)
{
    const struct send_config *send = sender->config->send;

    for (size_t i = sender->archive.n_backups; i-- > 0;) {
        struct backup *backup = &sender->archive.backups[i];
        const Gabion__Snapshot *snapshot = snapshot_of(sender, backup);
        int rc;

        if (snapshot == NULL || backup->state != BACKUP_COMPLETE ||
            snapshot->number > send->snapshot->number ||
            backup->manifest.key_id != sender->key_id ||
            (send->base != NULL && !is_same(snapshot, send->base) &&
             !is_same(snapshot, send->snapshot))) {
            continue;
        }
        rc = archive_check_chain(&sender->archive, backup, sender->msg);
        if (rc != -EBADMSG) {
            *ret_base = backup;
            return rc;
        }
        warn(sender, "skipping a damaged backup", sender->msg->text);
    }
    if (send->base != NULL) {
        errmsg_set(sender->msg, "%s has no usable backup of %s: omit --since",
                   sender->config->store->location, send->base->name);
        return -ENOENT;
    }
    if (newest_complete(sender) != NULL) {
        warn(sender, "starting a full backup",
             "no intact backup with the same key has its snapshot in the "
             "cluster");
    }
    return 0;
}

static void note_result(struct sender *sender, const struct backup *backup)
{
    sender->result->id = backup->manifest.id;
    sender->result->size = backup->manifest.size;
    if (backup->base != NULL) {
        memcpy(sender->result->base, backup->base->manifest.name,
               sizeof sender->result->base);
    }
}

static int add_backup(struct sender *sender, struct backup *base)
{
    const struct archive *archive = &sender->archive;
    const struct send_config *send = sender->config->send;
    const Gabion__Snapshot *snapshot = send->snapshot;
    struct backup backup = { .base = base };
    struct manifest *manifest = &backup.manifest;
    int rc = archive_abandon(archive, sender->msg);

    manifest->id = (struct backup_id){ 1, (uint32_t)snapshot_new_id() };
    if (archive->n_backups > 0) {
        manifest->id.number +=
            archive->backups[archive->n_backups - 1].manifest.id.number;
    }
    if (base != NULL) {
        manifest->base = base->manifest.id;
    }
    manifest->origin = send_origin(snapshot, send->root);
    manifest->key_id = sender->key_id;
    manifest->created_ms =
        snapshot->origin_ms != 0 ? snapshot->origin_ms : snapshot->created_ms;
    (void)snprintf(manifest->name, sizeof manifest->name, "%s", snapshot->name);
    (void)snprintf(manifest->path, sizeof manifest->path, "%s", send->path);
    if (rc == 0) {
        rc = write_backup(sender, &backup, snapshot);
    }
    note_result(sender, &backup);
    manifest_close(manifest);
    return rc != 0 ? rc : reload(sender);
}

static int store_snapshot(struct sender *sender)
{
    const struct archive_send_config *config = sender->config;
    struct backup *base = NULL;
    int rc = resume(sender);

    if (rc == 0 && (!config->is_full || sender->result->has_resumed)) {
        rc = find_base(sender, &base);
    }
    if (rc != 0) {
        return rc;
    }
    if (base != NULL &&
        is_same(snapshot_of(sender, base), config->send->snapshot)) {
        note_result(sender, base);
        return 0;
    }
    if (base != NULL && config->send->base == NULL && config->n_kept > 0 &&
        base->chain_length >= config->n_kept) {
        base = NULL;
    }
    return add_backup(sender, base);
}

static int send_locked(struct sender *sender)
{
    const struct archive_send_config *config = sender->config;
    struct errmsg why = { "" };
    int rc = manifest_key_id(config->send->key, &sender->key_id);

    if (rc == 0) {
        rc = reload(sender);
    }
    if (rc == 0) {
        rc = snapshot_client_list(config->cluster, false, &sender->list,
                                  sender->msg);
    }
    if (rc == 0) {
        rc = check_succession(sender);
    }
    if (rc == 0) {
        rc = store_snapshot(sender);
    }
    if (rc != 0) {
        return rc;
    }
    hold_only(sender, config->send->snapshot, NULL);
    rc = archive_prune(&sender->archive, config->n_kept,
                       &sender->result->n_deleted, &why);
    if (rc == -EACCES && config->n_kept == 0) {
        return 0; /* the keys deliberately cannot delete */
    }
    if (rc != 0) {
        errmsg_set(sender->msg,
                   "the backup is stored, but older files remain: %s",
                   why.text);
    }
    return rc;
}

int archive_send(const struct archive_send_config *config,
                 struct archive_send_result *ret_result,
                 struct errmsg *msg)
{
    const struct send_config *send = config->send;
    const char *location = config->store->location;
    struct sender sender = { .config = config,
                             .tag = checksum_extend_crc32c(
                                 (uint32_t)(send->root ^ send->root >> 32),
                                 location, strlen(location)),
                             .result = ret_result,
                             .msg = msg };
    struct fs_mutex *mutex = NULL;
    int rc = fs_whole_lock(send->client, send->root,
                           FIRST_MUTEX_SLOT + sender.tag, false, &mutex);

    /* A read-only identity or a removed directory has no mutex. A sender that
     * is disturbed by another then fails its final check of the parts. */
    if (rc == -EBUSY) {
        errmsg_set(msg, "another gabion send is writing to %s", location);
        return rc;
    }
    memset(ret_result, 0, sizeof *ret_result);
    rc = send_locked(&sender);
    archive_close(&sender.archive);
    snapshot_list_free(sender.list);
    fs_whole_unlock(mutex);
    return rc;
}
