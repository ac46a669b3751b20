/* Retention. Backups are deleted from the newest to the oldest, so wherever
 * this stops, no remaining chain has a gap. A deletion is recorded in the store
 * before it begins: a missing manifest alone is never a reason to delete parts.
 */
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "transfer/archive/archive.h"
#include "transfer/archive/archive_damage.h"

struct sweep {
    struct store *store;         /* borrowed */
    const struct backup *backup; /* borrowed */
    bool keeps_parts;            /* those that the manifest lists */
    bool has_other_files;
    struct errmsg *msg; /* borrowed */
};

static int sweep_file(void *context, const char *name, uint64_t)
{
    struct sweep *sweep = context;
    const struct manifest *manifest = &sweep->backup->manifest;
    struct backup_id part;
    char path[PATH_MAX];

    if (manifest_parse_name(name, &part) == nullptr ||
        (sweep->keeps_parts && manifest_has_part(manifest, name))) {
        sweep->has_other_files = true;
        return 0;
    }
    (void)snprintf(path, sizeof path, "%s%s",
                   manifest_name(manifest->id, "/").text, name);
    return sweep->store->remove(sweep->store, path, sweep->msg);
}

/* Delete a backup's parts and its partial manifest or, if it `is_kept`, only
 * the remains of its making. */
static int sweep_backup(struct store *store,
                        const struct backup *backup,
                        bool is_kept,
                        struct errmsg *msg)
{
    struct sweep sweep = {
        .store = store, .backup = backup, .keeps_parts = is_kept, .msg = msg
    };
    const struct backup_id id = backup->manifest.id;
    int rc;

    assert(is_kept ? backup->state == BACKUP_COMPLETE
                   : !backup_is_finished(backup));
    rc =
        store->list(store, manifest_name(id, "").text, sweep_file, &sweep, msg);
    if (rc == 0 && !sweep.has_other_files) {
        rc = store->remove(store, manifest_name(id, "").text, msg);
    }
    if (rc == 0 && (backup->files & BACKUP_HAS_PARTIAL) != 0) {
        rc =
            store->remove(store, manifest_name(id, MANIFEST_PARTIAL).text, msg);
    }
    return rc;
}

static int delete_backup(struct store *store,
                         struct backup *backup,
                         struct errmsg *msg)
{
    const struct backup_id id = backup->manifest.id;
    const struct stored_name record = manifest_name(id, MANIFEST_EXPIRED);
    int rc = 0;

    if ((backup->files & BACKUP_HAS_EXPIRED) == 0) {
        rc = store->put(store, record.text, "", 0, msg);
    }
    if (rc == 0 && (backup->files & BACKUP_HAS_MANIFEST) != 0) {
        rc = store->remove(store, manifest_name(id, MANIFEST_COMPLETE).text,
                           msg);
    }
    if (rc == 0) {
        backup->state = BACKUP_EXPIRED;
        rc = sweep_backup(store, backup, false, msg);
    }
    return rc != 0 ? rc : store->remove(store, record.text, msg);
}

/* A deletion that has not removed the manifest yet can be taken back. */
static int tidy_backup(struct store *store,
                       const struct backup *backup,
                       struct errmsg *msg)
{
    int rc = 0;

    if ((backup->files & BACKUP_HAS_EXPIRED) != 0) {
        rc = store->remove(
            store, manifest_name(backup->manifest.id, MANIFEST_EXPIRED).text,
            msg);
    }
    if (rc == 0 && backup->state == BACKUP_COMPLETE &&
        (backup->files & BACKUP_HAS_PARTIAL) != 0) {
        rc = sweep_backup(store, backup, true, msg);
    }
    return rc;
}

/* Whether `older` may have a file that was unreadable for `newer`. */
static bool may_have_more(const struct manifest *older,
                          const struct manifest *newer)
{
    for (size_t i = 0; i < newer->n_unreadable; i++) {
        if (older->source != newer->source ||
            !manifest_is_unreadable(older, newer->unreadable[i])) {
            return true;
        }
    }
    return newer->n_unreadable == MANIFEST_UNREADABLE_MAX;
}

/* Without its manifest, a backup may need any older one. */
static void keep_base(const struct archive *archive, size_t index, bool *keeps)
{
    const struct backup *backup = &archive->backups[index];

    if (backup->base != nullptr) {
        keeps[backup->base - archive->backups] = true;
    } else if (backup_is_finished(backup) && backup->state != BACKUP_COMPLETE) {
        for (size_t i = 0; i < index; i++) {
            keeps[i] = archive->backups[i].state != BACKUP_EXPIRED;
        }
    }
}

static int choose_kept(struct archive *archive,
                       const struct archive_pruning *pruning,
                       bool *ret_keeps,
                       struct errmsg *msg)
{
    size_t n_intact = 0;
    const struct manifest *oldest = nullptr; /* of those, which are all kept */

    for (size_t i = archive->n_backups; i-- > 0;) {
        struct backup *backup = &archive->backups[i];

        if (backup->state == BACKUP_EXPIRED) {
            continue;
        }
        if (pruning->n_kept == 0) {
            ret_keeps[i] = true;
        } else if (n_intact < pruning->n_kept ||
                   may_have_more(&backup->manifest, oldest)) {
            int rc = archive_damage_has(pruning->verified, archive, backup)
                         ? -EBADMSG
                         : archive_check_chain(archive, backup, msg);

            if (rc != 0 && !store_is_file_error(rc)) {
                return rc;
            }
            n_intact += rc == 0;
            oldest = rc == 0 ? &backup->manifest : oldest;
            ret_keeps[i] = true;
        }
        if (ret_keeps[i]) {
            keep_base(archive, i, ret_keeps);
        }
    }
    return 0;
}

static int prune_backup(struct store *store,
                        struct backup *backup,
                        bool is_kept,
                        struct archive_pruning *pruning,
                        struct errmsg *msg)
{
    bool counts = backup_is_finished(backup);
    int rc;

    if (is_kept || (backup->state != BACKUP_EXPIRED &&
                    backup->manifest.id.number <= pruning->spared_number)) {
        pruning->n_spared += !is_kept && counts;
        return tidy_backup(store, backup, msg);
    }
    rc = delete_backup(store, backup, msg);
    pruning->n_deleted += rc == 0 && counts;
    return rc;
}

int archive_prune(struct archive *archive,
                  struct archive_pruning *pruning,
                  struct errmsg *msg)
{
    bool *keeps = calloc(archive->n_backups + 1, sizeof *keeps);
    int rc =
        keeps != nullptr ? choose_kept(archive, pruning, keeps, msg) : -ENOMEM;
    int failure = 0;

    for (size_t i = archive->n_backups; rc == 0 && i-- > 0;) {
        struct backup *backup = &archive->backups[i];
        struct errmsg why = { "" };

        rc = prune_backup(archive->store, backup, keeps[i], pruning, &why);
        if (rc != 0) {
            failure = rc;
            *msg = why;
        }
        if (backup->state != BACKUP_EXPIRED && (rc != 0 || keeps[i])) {
            keep_base(archive, i, keeps);
        }
        rc = store_is_file_error(rc) ? 0 : rc;
    }
    free(keeps);
    return rc != 0 ? rc : failure;
}

int archive_abandon(const struct archive *archive, struct errmsg *msg)
{
    int rc = 0;

    for (size_t i = archive->n_backups;
         rc == 0 && i-- > 0 && !backup_is_finished(&archive->backups[i]);) {
        rc = sweep_backup(archive->store, &archive->backups[i], false, msg);
    }
    return store_is_file_error(rc) ? 0 : rc;
}
