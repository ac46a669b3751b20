#include "transfer/archive/archive_send.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/checksum.h"
#include "common/random.h"
#include "common/terminal/path_print.h"

#include "client/api/fs_whole.h"
#include "client/bulk/bulk.h"
#include "transfer/archive/archive_damage.h"
#include "transfer/archive/archive_hold.h"
#include "transfer/archive/archive_retention.h"
#include "transfer/archive/archive_source.h"
#include "transfer/archive/part_writer.h"
#include "transfer/receive/receive_lost.h"

struct sender {
    const struct archive_send_config *config; /* borrowed */
    struct archive archive;
    Gabion__ListSnapshotsReply *list; /* owned */
    struct stream_key key;            /* if one is given: see choose_key() */
    uint64_t key_id;
    uint64_t source;
    uint32_t last_number; /* of the backups from before this run, or 0 */
    char old_hold[32];    /* of release 0.3.0, which ignored the server */
    struct archive_send_result *result; /* borrowed */
    struct errmsg *msg;                 /* borrowed */
};

/* The cluster's snapshot of a backup, or NULL. `backup` may be NULL. */
static const Gabion__Snapshot *snapshot_of(const struct sender *sender,
                                           const struct backup *backup)
{
    for (size_t i = 0; backup != nullptr && i < sender->list->n_snapshot; i++) {
        if (send_origin(sender->list->snapshot[i],
                        sender->config->send->root) ==
            backup->manifest.origin) {
            return sender->list->snapshot[i];
        }
    }
    return nullptr;
}

static bool is_same(const Gabion__Snapshot *a, const Gabion__Snapshot *b)
{
    return a != nullptr && b != nullptr && a->id == b->id;
}

static void warn(const struct sender *sender, const char *what, const char *why)
{
    (void)fprintf(sender->config->warnings, "gabion: warning: %s: %s\n", what,
                  why);
}

/* Hold these snapshots, which may be NULL, and release all others. Without the
 * hold, a schedule could delete the next backup's base. */
static void hold_only(const struct sender *sender,
                      const Gabion__Snapshot *a,
                      const Gabion__Snapshot *b)
{
    const struct archive_send_config *config = sender->config;
    struct errmsg why = { "" };
    int rc = archive_hold_only(config->cluster, config->hold, a, b, &why);

    if (rc == 0) {
        rc = archive_hold_only(config->cluster, sender->old_hold, nullptr,
                               nullptr, &why);
    }
    if (rc != 0) {
        warn(sender, "cannot hold the base of the next backup", why.text);
    }
}

static int reload(struct sender *sender)
{
    const struct archive_send_config *config = sender->config;
    struct archive_send_result *result = sender->result;
    bool is_expected;
    int rc;

    archive_close(&sender->archive);
    rc = archive_init(&sender->archive, config->store, sender->msg);
    if (rc != 0) {
        return rc;
    }
    is_expected =
        archive_rotation_expect(&sender->archive, config->job->stored);
    if (sender->list == nullptr) { /* this run has changed nothing yet */
        result->was_set_back = !is_expected;
        result->n_others = archive_rotation_update(
            &sender->archive, config->job->stored, result->others);
    }
    return 0;
}

static struct archive_source source_of(const struct sender *sender)
{
    const struct archive_send_config *config = sender->config;

    return (struct archive_source){ .cluster = config->cluster->map->id,
                                    .root = config->send->root,
                                    .path = config->send->path,
                                    .list = sender->list,
                                    .job = config->job };
}

static int check_source(const struct sender *sender)
{
    const struct archive_send_config *config = sender->config;
    const struct archive_source source = source_of(sender);

    for (size_t i = 0; i < sender->list->n_snapshot; i++) {
        if (sender->archive.n_backups == 0 &&
            archive_hold_is_set(sender->list->snapshot[i], sender->old_hold)) {
            return archive_source_refuse_vanished(config->job, sender->msg);
        }
    }
    return archive_source_check(&source, &sender->archive, sender->msg);
}

/* Retention and restoring take the newest backup for the best one. */
static int check_succession(const struct sender *sender)
{
    const struct send_config *send = sender->config->send;
    const struct backup *newest = archive_newest_complete(&sender->archive);
    const Gabion__Snapshot *snapshot = snapshot_of(sender, newest);
    const char *location = sender->config->store->location;

    if (newest != nullptr && newest->manifest.key_id != sender->key_id &&
        !sender->config->is_full) {
        errmsg_set(sender->msg,
                   "the backups in %s %s, or add --full to change that",
                   location,
                   newest->manifest.key_id != 0
                       ? "are encrypted: give the same --key-file"
                       : "are not encrypted: omit --key-file");
        return -ENOKEY;
    }
    if (snapshot != nullptr && snapshot->number > send->snapshot->number &&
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
    const struct archive_source source = source_of(sender);
    const struct backup *last = backup->base != nullptr
                                    ? backup->base
                                    : archive_newest_complete(&sender->archive);
    /* Even if it is no base, it proves whose the archive is. */
    const Gabion__Snapshot *previous =
        last != nullptr ? archive_source_snapshot(&source, last) : nullptr;
    struct send_totals totals;
    struct part_writer *writer;
    int rc = part_writer_new(&sender->archive, backup,
                             sender->config->part_size, &writer);

    if (rc != 0) {
        return rc;
    }
    part_writer_attach(writer, &send);
    send.key = send.key != nullptr ? &sender->key : nullptr;
    send.snapshot = snapshot;
    send.base = snapshot_of(sender, backup->base);
    send.mark = *mark.text != '\0' ? &mark : nullptr;
    hold_only(sender, snapshot, previous);
    rc = send_stream(&send, &totals, sender->msg);
    if (rc == 0) {
        rc = part_writer_finish(writer, sender->msg);
    }
    part_writer_free(writer);
    sender->result->sent_size += backup->manifest.size - size_before;
    if (rc != 0 && backup->manifest.size == 0) {
        hold_only(sender, previous, nullptr);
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
        (backup->manifest.source != 0 &&
         backup->manifest.source != sender->source) ||
        backup->manifest.key_id != sender->key_id || snapshot == nullptr ||
        (base == nullptr && backup->manifest.base.number != 0)) {
        return false;
    }
    if (sender->config->is_full || send->base != nullptr) {
        return is_same(snapshot, send->snapshot) &&
               (base == send->base || is_same(base, send->base));
    }
    return snapshot->number <= send->snapshot->number;
}

static struct backup *last_backup(const struct sender *sender)
{
    const struct archive *archive = &sender->archive;

    return archive->n_backups > 0 ? &archive->backups[archive->n_backups - 1]
                                  : nullptr;
}

/* An older snapshot is finished too. Otherwise a nightly job could never
 * complete a backup that needs more than one night. But once an attempt fails
 * without progress, whatever the cause, the newer snapshot takes its place. */
static int resume(struct sender *sender)
{
    struct backup *backup = last_backup(sender);
    const Gabion__Snapshot *snapshot = snapshot_of(sender, backup);
    uint64_t size_before;
    struct errmsg why;
    int failure;
    int rc;

    if (backup == nullptr || !can_resume(sender, backup)) {
        return 0;
    }
    size_before = backup->manifest.size;
    rc = archive_check_parts(&sender->archive, backup, sender->msg);
    if (rc == 0 && backup->base != nullptr) {
        rc = archive_check_chain(&sender->archive, backup->base, sender->msg);
    }
    failure = rc != 0 ? rc : write_backup(sender, backup, snapshot);
    if (failure == -EINTR || failure == -EHOSTUNREACH) {
        return failure;
    }
    why = *sender->msg;
    sender->result->has_resumed = failure == 0;
    rc = reload(sender);
    if (rc != 0 || failure == 0) {
        return rc;
    }
    backup = last_backup(sender);
    if (failure != -EBADMSG && failure != -ESTALE && failure != -ENOMEDIUM &&
        (is_same(snapshot, sender->config->send->snapshot) ||
         (backup != nullptr && backup->manifest.size > size_before))) {
        *sender->msg = why;
        return failure;
    }
    warn(sender, "cannot continue the unfinished backup", why.text);
    return 0;
}

/* An increment sends the files again that its base lacks, so it must know them.
 * Repeating the command for the same snapshot is a new attempt to read them. */
static bool can_build_on(const struct sender *sender,
                         const struct backup *backup)
{
    const struct manifest *manifest = &backup->manifest;

    if (manifest->n_unreadable == 0) {
        return true;
    }
    if (is_same(snapshot_of(sender, backup), sender->config->send->snapshot)) {
        return sender->result->has_resumed;
    }
    return manifest->source == sender->source &&
           manifest->n_unreadable < MANIFEST_UNREADABLE_MAX;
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

        if (snapshot == nullptr || backup->state != BACKUP_COMPLETE ||
            snapshot->number > send->snapshot->number ||
            backup->manifest.key_id != sender->key_id ||
            !can_build_on(sender, backup) ||
            (send->base != nullptr && !is_same(snapshot, send->base) &&
             !is_same(snapshot, send->snapshot))) {
            continue;
        }
        rc = archive_check_chain(&sender->archive, backup, sender->msg);
        if (rc != -EBADMSG && rc != -ENOMEDIUM) {
            *ret_base = backup;
            return rc;
        }
        warn(sender,
             rc == -EBADMSG ? "skipping a damaged backup" : "skipping a backup",
             sender->msg->text);
    }
    if (send->base != nullptr) {
        errmsg_set(sender->msg, "%s has no usable backup of %s: omit --since",
                   sender->config->store->location, send->base->name);
        return -ENOENT;
    }
    if (archive_newest_complete(&sender->archive) != nullptr) {
        warn(sender, "starting a full backup",
             "no intact backup with the same key has its snapshot in the "
             "cluster");
    }
    return 0;
}

static void note_result(struct sender *sender, const struct backup *backup)
{
    sender->result->id = backup->manifest.id;
    sender->result->source = sender->source;
    sender->result->created_ms = backup->manifest.created_ms;
    sender->result->n_unreadable = backup->manifest.n_unreadable;
    sender->result->size = backup->manifest.size;
    if (backup->base != nullptr) {
        memcpy(sender->result->base, backup->base->manifest.name,
               sizeof sender->result->base);
    }
}

/* A backup counts only once its manifest has been read back. */
static int confirm(struct sender *sender, struct backup_id id)
{
    const struct stored_name name = manifest_name(id, "");
    struct backup *backup;
    int rc = reload(sender);

    if (rc != 0) {
        return rc;
    }
    if (archive_find(&sender->archive, name.text, &backup, nullptr) != 0) {
        errmsg_set(sender->msg,
                   "%s has accepted %s" MANIFEST_COMPLETE
                   ", but does not list it: run the command again",
                   sender->config->store->location, name.text);
        return -EREMOTEIO;
    }
    if (backup->chain_length == 0) { /* this finds the reason */
        return archive_check_chain(&sender->archive, backup, sender->msg);
    }
    note_result(sender, backup);
    return 0;
}

/* Whether a mirror in the snapshot, which may lie above or below the tree, has
 * lost files. */
static int check_mirrors(const struct archive_send_config *config,
                         bool *has_losses)
{
    int rc = 0;

    for (size_t i = 0;
         rc == 0 && !*has_losses && i < config->schedules->n_schedule; i++) {
        const Gabion__SnapshotSchedule *schedule =
            config->schedules->schedule[i];
        const struct diff_root root = { config->send->snapshot->number,
                                        schedule->directory, S_IFDIR };

        if (schedule->mirror != nullptr) {
            rc = receive_lost_is_marked(bulk_meta(config->send->client), root,
                                        has_losses);
            rc = rc == -ENOENT || rc == -EXDEV ? 0 : rc;
        }
    }
    return rc;
}

/* A mirror or a restored tree may have lost files. They count as unreadable, so
 * that retention keeps their last copies. */
static int note_placeholders(const struct sender *sender,
                             struct manifest *manifest)
{
    const struct send_config *send = sender->config->send;
    const struct diff_root root = { send->snapshot->number, send->root,
                                    S_IFDIR };
    struct receive_lost lost = { 0 };
    FILE *warnings = sender->config->warnings;
    uint64_t *inos = nullptr;
    size_t n = 0;
    int rc = check_mirrors(sender->config, &lost.is_suspected);

    if (rc == 0) {
        rc = receive_lost_find(bulk_meta(send->client), root, &lost);
    }
    if (rc == 0) {
        rc = receive_lost_resolve(&lost, bulk_meta(send->client), root, &inos,
                                  &n);
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = manifest_add_unreadable(manifest, inos[i]);
    }
    for (size_t i = 0; rc == 0 && i < lost.n_paths; i++) {
        (void)fputs("gabion: cannot read ", warnings);
        path_print(lost.paths[i] + 1, warnings);
        (void)fputs(": it was received as lost; replace or remove it\n",
                    warnings);
    }
    if (rc != 0) {
        errmsg_set(sender->msg, "cannot read the snapshot %s: %s",
                   send->snapshot->name, diff_error_text(rc));
    }
    free(inos);
    receive_lost_clear(&lost);
    return rc;
}

static int add_backup(struct sender *sender, struct backup *base)
{
    const struct archive *archive = &sender->archive;
    const struct send_config *send = sender->config->send;
    const Gabion__Snapshot *snapshot = send->snapshot;
    struct backup backup = { .base = base };
    struct manifest *manifest = &backup.manifest;
    int rc = archive_abandon(archive, sender->msg);

    manifest->id = (struct backup_id){ 1, (uint32_t)random_id() };
    if (archive->n_backups > 0) {
        manifest->id.number += last_backup(sender)->manifest.id.number;
    }
    if (base != nullptr) {
        manifest->base = base->manifest.id;
    }
    manifest->origin = send_origin(snapshot, send->root);
    manifest->source = sender->source;
    manifest->key_id = sender->key_id;
    manifest->created_ms =
        snapshot->origin_ms != 0 ? snapshot->origin_ms : snapshot->created_ms;
    (void)snprintf(manifest->name, sizeof manifest->name, "%s", snapshot->name);
    (void)snprintf(manifest->path, sizeof manifest->path, "%s", send->path);
    if (rc == 0) {
        rc = note_placeholders(sender, manifest);
    }
    if (rc == 0) {
        rc = write_backup(sender, &backup, snapshot);
    }
    if (rc == 0) {
        rc = confirm(sender, manifest->id);
    }
    manifest_close(manifest);
    return rc;
}

static int store_snapshot(struct sender *sender)
{
    const struct archive_send_config *config = sender->config;
    struct backup *base = nullptr;
    int rc = resume(sender);

    if (rc == 0 && (!config->is_full || sender->result->has_resumed)) {
        rc = find_base(sender, &base);
    }
    if (rc != 0) {
        return rc;
    }
    if (config->send->base == nullptr && base != nullptr &&
        archive_damage_has(config->verified, &sender->archive, base)) {
        warn(sender, "starting a full backup",
             "gabion verify has found damage in the newest backups");
        base = nullptr;
    }
    if (base != nullptr &&
        is_same(snapshot_of(sender, base), config->send->snapshot)) {
        note_result(sender, base);
        return 0;
    }
    if (base != nullptr && config->send->base == nullptr &&
        config->n_kept > 0 && base->chain_length >= config->n_kept) {
        base = nullptr;
    }
    return add_backup(sender, base);
}

/* The grace begins now, however long the backup has taken. */
static int find_spared(const struct sender *sender,
                       struct archive_retention *ret_retention,
                       struct errmsg *msg)
{
    const struct archive_send_config *config = sender->config;
    Gabion__ListSnapshotsReply *list = nullptr;
    int64_t expiry_ns = 0;
    int rc = snapshot_client_list(config->cluster, true, &list, msg);

    if (rc == 0 && fs_expiry_time(config->send->client, &expiry_ns) != 0) {
        expiry_ns = 0; /* no grace ends */
    }
    if (rc == 0) {
        const struct archive_retention_request request = {
            .source = sender->source,
            .n_kept = config->n_kept,
            .last_number = sender->last_number,
            .now_ms = list->now_ms,
            .skips_grace = config->skips_grace,
            .lag_ms = list->now_ms - expiry_ns / 1000000,
        };

        rc = archive_retention_update(config->store, &request, ret_retention,
                                      msg);
    }
    snapshot_list_free(list);
    return rc;
}

static int prune(struct sender *sender, struct errmsg *msg)
{
    struct archive_send_result *result = sender->result;
    struct archive_retention retention = { 0 };
    int rc = sender->config->n_kept > 0
                 ? find_spared(sender, &retention, msg)
                 : archive_retention_suspend(sender->config->store, msg);

    result->pruning.n_kept = retention.n_kept;
    result->pruning.spared_number = retention.spared_number;
    result->pruning.verified = sender->config->verified;
    result->spared_until_ms = retention.spared_until_ms;
    return rc != 0 ? rc
                   : archive_prune(&sender->archive, &result->pruning, msg);
}

/* A location that has the former key of the file keeps it, so that increments
 * can follow. Only --full changes that. */
static int choose_key(struct sender *sender)
{
    const struct stream_key *key = sender->config->send->key;
    const struct backup *newest = archive_newest_complete(&sender->archive);
    struct manifest_key_ids ids;
    int rc = manifest_key_ids(key, &ids);

    if (rc == 0 && key != nullptr) {
        bool is_former = key->has_former && !sender->config->is_full &&
                         newest != nullptr &&
                         newest->manifest.key_id == ids.former;

        memcpy(sender->key.bytes, is_former ? key->former_bytes : key->bytes,
               sizeof sender->key.bytes);
        sender->key_id = is_former ? ids.former : ids.current;
    }
    return rc;
}

static int update_archive(struct sender *sender)
{
    const struct archive_send_config *config = sender->config;
    struct errmsg why = { "" };
    int rc = reload(sender);

    if (rc == 0) {
        rc = choose_key(sender);
    }
    if (rc == 0) {
        rc = snapshot_client_list(config->cluster, false, &sender->list,
                                  sender->msg);
    }
    if (rc == 0 && !config->adopts) {
        rc = check_source(sender);
    }
    if (rc == 0) {
        rc = check_succession(sender);
    }
    if (rc == 0 && sender->archive.n_backups > 0) {
        sender->last_number = last_backup(sender)->manifest.id.number;
    }
    if (rc == 0) {
        rc = store_snapshot(sender);
    }
    if (rc != 0) {
        return rc;
    }
    hold_only(sender, config->send->snapshot, nullptr);
    rc = prune(sender, &why);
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
                             .source = archive_source_id(
                                 config->cluster->map->id, send->root),
                             .result = ret_result,
                             .msg = msg };
    int rc;

    (void)snprintf(
        sender.old_hold, sizeof sender.old_hold, "backup-%08" PRIx32,
        checksum_extend_crc32c((uint32_t)(send->root ^ send->root >> 32),
                               location, strlen(location)));
    memset(ret_result, 0, sizeof *ret_result);
    rc = update_archive(&sender);
    archive_close(&sender.archive);
    snapshot_list_free(sender.list);
    explicit_bzero(&sender.key, sizeof sender.key);
    return rc;
}
