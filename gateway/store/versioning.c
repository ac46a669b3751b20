/* The steps of each change of a versioned key, in the order that versioning.h
 * describes. history_edit.c carries them out. */
#include "gateway/store/versioning.h"

#include "cluster/meta/ino.h"

#include "client/annotation/history_position.h"
#include "gateway/store/history.h"
#include "gateway/store/history_edit.h"
#include "gateway/store/intent.h"
#include "gateway/store/retention.h"

constexpr int MARKER_MODE = 0600;

static bool is_enabled(const struct change *change)
{
    return change->versioning == GABION__S3__BUCKET__VERSIONING__ENABLED;
}

static struct history_cursor *open_history(struct change *change)
{
    return history_open_key(&change->arena, change->store, change->bucket,
                            change->key);
}

/* ---------------------------------------------------------------- clean-up */

/* Turn a null version into one with a derived id. */
static int assign_version(struct change *change,
                          const struct history_entry *entry)
{
    struct object object = entry->object;

    object.version = object.claim.derived;
    return history_edit_record_version(change, &object);
}

static bool is_current(const struct change *change,
                       const struct history_entry *entry)
{
    return change->current != nullptr &&
           entry->object.version == change->current->version &&
           entry->object.file_id == change->current->file_id;
}

/* Whether the latest version, a null version, was written by a gateway while
 * versioning was suspended. Otherwise a mount has put it there. */
static bool replaces_null(struct change *change)
{
    Gabion__S3__Annotation *annotation;

    if (change->current == nullptr) {
        return true; /* a delete marker */
    }
    return annotation_decode(&change->arena, change->current->info.annotation,
                             &annotation) == 0 &&
           annotation->object != nullptr && annotation->object->replaces_null;
}

/* Dispose of the null versions below the latest one. A write on a mount must
 * not destroy older data, so in that case they are kept under a version id. */
static int drop_old_nulls(struct change *change)
{
    struct history_cursor *history = open_history(change);
    const struct history_entry *entry;
    int rc = history_next(history, &entry);

    while (rc == 0 && entry != nullptr) {
        if (entry->object.version == 0 && !is_current(change, entry) &&
            history_is_hidden(entry, change->current)) {
            rc = entry->object.is_delete_marker || replaces_null(change)
                     ? history_edit_remove(change, entry->position)
                     : assign_version(change, entry);
        }
        if (rc == 0) {
            rc = history_next(history, &entry);
        }
    }
    return rc;
}

/* Remove what an earlier change has left behind, and get the newest entry that
 * remains, or NULL. */
static int clean_up(struct change *change,
                    const struct history_entry **ret_newest)
{
    const struct object *latest = change->current;
    const struct history_entry *newest;
    int rc = history_next(open_history(change), &newest);

    if (rc == 0 && newest != nullptr && latest != nullptr &&
        newest->covered_id == latest->file_id) {
        rc = history_edit_remove(change, newest->position);
        if (rc == 0) {
            rc = history_next(open_history(change), &newest);
        }
    }
    if (rc == 0 && newest != nullptr && latest != nullptr &&
        newest->object.info.ino == latest->info.ino &&
        newest->object.version != latest->version) {
        /* Release 0.2 has linked a mount's file without a record. */
        rc = history_edit_record_version(change, latest);
        return rc != 0 ? rc : FS_CONDITION_FAILED;
    }
    *ret_newest = newest;
    if (rc != 0 || newest == nullptr ||
        (latest != nullptr ? latest : &newest->object)->version != 0) {
        return rc;
    }
    rc = drop_old_nulls(change);
    return rc != 0 ? rc : history_next(open_history(change), ret_newest);
}

void versioning_finish(struct change *change)
{
    if (!is_enabled(change) && change_look(change) == 0) {
        (void)drop_old_nulls(change);
    }
}

/* ----------------------------------------------------------------- changes */

static uint64_t position_of_current(const struct change *change,
                                    const struct history_entry *newest)
{
    if (newest != nullptr && is_current(change, newest)) {
        return newest->position;
    }
    return history_position_above(newest != nullptr ? newest->position : 0,
                                  change->current->version,
                                  change->current->file_id);
}

/* Remove the entry of a version that a mount has made current again.
 * Errors: -EPERM it is locked */
static int remove_former_entry(struct change *change)
{
    const struct history_entry *entry;
    int rc = history_find(open_history(change), change->key,
                          change->current->version, nullptr, &entry);

    if (rc == 0 && is_current(change, entry)) {
        return history_edit_remove(change, entry->position);
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Whether the current version's copy in the history cannot be replaced, or must
 * not be: a mount that has made it may have the file open for writing. A locked
 * file cannot change, and needs an entry that is locked too. A copy is outdated
 * once the file has another owner, or has gained a POSIX ACL. */
static bool stays_a_copy(const struct object *current,
                         const struct fs_info *copy)
{
    const struct fs_info *file = &current->info;
    bool is_outdated = copy->uid != file->uid || copy->gid != file->gid ||
                       (file->has_xattrs && !copy->has_xattrs &&
                        ((copy->mode ^ file->mode) & ACCESSPERMS) != 0);

    return copy->is_retained ||
           (!is_outdated && !fs_retention_is_set(&file->retention) &&
            ino_realm(copy->ino) == ino_realm(file->ino) &&
            copy->policy == file->policy);
}

/* Link the current file, if any, into the history as its newest entry.
 * `*ret_next` is a new version id above all positions. */
static int archive(struct change *change,
                   const struct history_entry *newest,
                   uint64_t *ret_next)
{
    const struct object *current = change->current;
    uint64_t highest = newest != nullptr ? newest->position : 0;
    uint64_t position =
        current != nullptr ? position_of_current(change, newest) : highest;
    struct history_place place;
    int rc;

    *ret_next = object_new_version(position);
    if (current == nullptr ||
        (newest != nullptr && newest->object.info.ino == current->info.ino)) {
        return 0;
    }
    if (newest != nullptr && is_current(change, newest) &&
        stays_a_copy(current, &newest->object.info)) {
        return history_edit_update_copy(change, newest->object.info.ino);
    }
    if (newest != nullptr && position > highest &&
        position != current->version) {
        rc = remove_former_entry(change);
        if (rc != 0) {
            return rc == -EPERM ? 0 : rc;
        }
    }
    /* This replaces an earlier copy, which may be out of date. */
    rc = history_edit_make_place(change, position, &place);
    if (rc == 0 && current->info.is_retained) {
        rc = history_edit_pin_place(
            change, &place); /* it may have been created again */
    }
    return rc != 0
               ? rc
               : history_edit_link(change, current, place.name,
                                   (struct fs_condition){ .kind = FS_IF_ANY },
                                   false);
}

int versioning_begin_put(struct change *change,
                         uint64_t promised,
                         Gabion__S3__Object *record)
{
    const struct history_entry *newest;
    uint64_t next = 0;
    int rc = clean_up(change, &newest);
    bool has_id = is_enabled(change) || promised != 0;
    bool keeps_current =
        has_id || (change->current != nullptr && change->current->version != 0);

    if (rc == 0 && keeps_current) {
        rc = archive(change, newest, &next);
    }
    if (rc == 0 &&
        newest == nullptr) { /* an older release has enabled versioning */
        rc = bucket_begin_history(change->store, change->bucket);
    }
    record->version = is_enabled(change) && promised == 0 ? next : promised;
    record->replaces_null = !has_id;
    return rc;
}

static int create_marker(struct change *change,
                         uint64_t position,
                         uint64_t version,
                         uint64_t owner)
{
    Gabion__S3__Annotation *annotation = annotation_new(&change->arena);
    struct fs_properties properties = {
        .mode = MARKER_MODE,
        .uid = change->bucket->info.uid,
        .gid = change->bucket->info.gid,
    };
    struct history_place place;
    int rc = history_edit_make_place(change, position, &place);

    if (rc != 0) {
        return rc;
    }
    annotation->object = annotation_new_object(&change->arena);
    annotation->object->acl->owner = owner;
    annotation->object->version = version;
    annotation->object->is_delete_marker = true;
    annotation->object->cause = change->cause;
    if (change->cause != nullptr) {
        change->cause->type = GABION__S3__EVENT_TYPE__DELETE_MARKER;
        change->cause->covered_ino =
            change->current != nullptr ? change->current->info.ino : 0;
    }
    properties.annotation = annotation_encode(&change->arena, annotation);
    return history_edit_publish(change->store->client, nullptr, place.name,
                                (struct fs_condition){ .kind = FS_IF_ABSENT },
                                &properties);
}

/* Hide the key behind a new delete marker. */
static int cover(struct change *change,
                 const struct history_entry *newest,
                 uint64_t owner,
                 uint64_t *ret_version)
{
    uint64_t position;
    int rc = archive(change, newest, &position);

    *ret_version = is_enabled(change) ? position : 0;
    if (rc == 0) {
        rc = create_marker(change, position, *ret_version, owner);
    }
    if (rc != 0 || change->current == nullptr) {
        return rc;
    }
    rc = change_remove_current(change);
    if (store_is_conflict(rc) || rc == -EPERM) {
        /* A mount has replaced the file, which no longer hides the marker, or
         * has protected it. */
        (void)!history_edit_remove(change, position);
    }
    return rc;
}

int versioning_add_marker(struct change *change,
                          uint64_t owner,
                          struct deletion_result *ret_result)
{
    const struct object *latest = change->current;
    const struct history_entry *newest;
    uint64_t version = 0;
    int rc = clean_up(change, &newest);

    if (rc != 0) {
        return rc;
    }
    if (latest == nullptr && newest != nullptr &&
        newest->object.is_delete_marker) {
        latest = &newest->object;
    }
    if (condition_is_set(change->condition)) {
        if (latest == nullptr) {
            return 0;
        }
        rc = change_check(change, latest);
    }
    if (rc == 0) {
        rc = cover(change, newest, owner, &version);
    }
    if (rc == 0) {
        versioning_finish(change);
        object_format_version(version, ret_result->version_id);
        ret_result->is_delete_marker = true;
    }
    return rc;
}

/* Errors: -EPERM it is locked */
static int remove_version(const struct change *change,
                          const struct history_entry *entry)
{
    int rc = retention_release(change, &entry->object.info);

    return rc != 0 ? rc : history_edit_remove(change, entry->position);
}

/* Precedes the visible step of a removal. `next` becomes the latest version,
 * unless it is NULL. */
static int begin_removal(struct change *change,
                         const struct object *removed,
                         const struct history_entry *next)
{
    const struct intent intent = {
        .version = removed->version,
        .ino = removed->info.ino,
        .next_ino = next != nullptr ? next->object.info.ino : 0,
    };

    return intent_begin(change, intent);
}

/* Remove the current version, whose entry is `entry` or NULL. */
static int remove_current(struct change *change,
                          const struct history_entry *entry)
{
    const struct history_entry *next;
    int rc = retention_release(change, &change->current->info);

    if (rc == 0 && entry != nullptr) {
        rc = remove_version(change, entry);
    }

    if (rc == 0) {
        rc = history_next(open_history(change), &next);
    }
    if (rc == 0) {
        rc = begin_removal(change, change->current, next);
    }
    if (rc != 0) {
        return rc;
    }
    return next != nullptr && !next->object.is_delete_marker
               ? history_edit_restore(change, next)
               : change_remove_current(change);
}

/* Remove the delete marker that is the latest version. `history` is behind it.
 */
static int uncover(struct change *change,
                   struct history_cursor *history,
                   const struct history_entry *marker)
{
    const struct history_entry *next;
    int rc = history_next(history, &next);

    if (rc == 0) {
        rc = begin_removal(change, &marker->object, next);
    }
    if (rc == 0 && next != nullptr && !next->object.is_delete_marker) {
        rc = history_edit_restore(change, next);
    }
    return rc != 0 ? rc : history_edit_remove(change, marker->position);
}

int versioning_remove(struct change *change,
                      uint64_t version,
                      struct deletion_result *ret_result)
{
    struct history_cursor *history = open_history(change);
    const struct object *current = change->current;
    const struct history_entry *entry = nullptr;
    const struct history_entry *newest;
    int rc = clean_up(change, &newest);

    if (rc != 0) {
        return rc;
    }
    object_format_version(version, ret_result->version_id);
    rc = history_find(history, change->key, version, nullptr, &entry);
    if (rc != 0 && rc != -ENOENT) {
        return rc;
    }
    if (current != nullptr && current->version == version) {
        rc = change_check(change, current);
        return rc != 0 ? rc : remove_current(change, entry);
    }
    if (entry == nullptr) {
        return 0;
    }
    rc = change_check(change, &entry->object);
    if (rc != 0) {
        return rc;
    }
    ret_result->is_delete_marker = entry->object.is_delete_marker;
    if (current == nullptr && entry->object.is_delete_marker &&
        newest != nullptr && newest->position == entry->position) {
        return uncover(change, history, newest);
    }
    rc = begin_removal(change, &entry->object, nullptr);
    return rc != 0 ? rc : remove_version(change, entry);
}

/* ------------------------------------------------------------------- locks */

/* Pin the directory of the key's entries, which is the same for all of them. */
static int pin_history(struct change *change, uint64_t *ret_directory)
{
    struct history_place place;
    int rc = history_edit_make_place(change, 1, &place);

    if (rc != 0) {
        return rc;
    }
    *ret_directory = place.name.parent;
    return history_edit_pin_place(change, &place);
}

int versioning_pin(struct change *change,
                   uint64_t directory,
                   uint64_t *ret_anchor)
{
    int rc = pin_history(change, ret_anchor);

    if (rc == 0 && ino_realm(*ret_anchor) != ino_realm(directory)) {
        *ret_anchor = 0;
    }
    return rc != 0 ? rc : retention_pin(change, change->key, directory);
}

int versioning_archive(struct change *change)
{
    const struct history_entry *newest = nullptr;
    uint64_t next;
    int rc = change_look(change);

    /* If the mutex has expired, a sweep may have ended the pins meanwhile. */
    if (rc == 0 && change->current != nullptr &&
        change->current->info.is_retained) {
        struct fs_name name;

        rc = tree_find_parent(change_tree(change), change->key, &name);
        rc = rc != 0 ? rc : retention_pin(change, change->key, name.parent);
    }
    if (rc == 0) {
        rc = clean_up(change, &newest);
    }
    return rc != 0 ? rc : archive(change, newest, &next);
}

/* If a mount has copied a locked version to its key, put the original there and
 * ask for another attempt. The copy cannot get the version's entry, so a lock
 * would keep it from ever leaving the key's path. */
static int replace_unlocked_copy(struct change *change)
{
    const struct history_entry *entry;
    int rc = history_find(open_history(change), change->key,
                          change->current->version, nullptr, &entry);

    if (rc != 0 || !is_current(change, entry) ||
        !entry->object.info.is_retained ||
        entry->object.info.ino == change->current->info.ino) {
        return rc == -ENOENT ? 0 : rc;
    }
    rc = history_edit_restore(change, entry);
    return rc != 0 ? rc : FS_CONDITION_FAILED;
}

static int retain_entry(struct change *change,
                        const struct history_entry *entry,
                        struct fs_retain retain)
{
    int rc = pin_history(change, &retain.retention.anchor);

    return rc != 0 ? rc
                   : fs_whole_retain(change->store->client, &entry->object.info,
                                     &retain);
}

/* Give the current file its entry. If that is a copy, retain it, and take the
 * anchor out of `retain`. Nothing keeps a file without an anchor from being
 * replaced, so the copy is retained first. */
static int retain_copy(struct change *change, struct fs_retain *retain)
{
    const uint64_t ino = change->current->info.ino;
    const uint64_t version = change->current->version;
    const struct history_entry *entry;
    int rc = versioning_archive(change);

    if (rc == 0 &&
        (change->current == nullptr || change->current->info.ino != ino ||
         change->current->version != version)) {
        return FS_CONDITION_FAILED;
    }
    if (rc == 0) {
        rc = history_find(open_history(change), change->key, version, nullptr,
                          &entry);
    }
    if (rc != 0 || entry->object.info.ino == ino) {
        return rc;
    }
    retain->retention.anchor = 0;
    return retain_entry(change, entry, *retain);
}

/* A file whose entry is a link is retained first, so that no mount removes
 * that entry. */
static int retain_current(struct change *change, struct fs_retain retain)
{
    const struct fs_info *file = &change->current->info;
    bool is_copied = file->is_retained && file->retention.anchor == 0;
    struct fs_name name;
    int rc = tree_find_parent(change_tree(change), change->key, &name);

    if (rc == 0 && !file->is_retained) {
        rc = replace_unlocked_copy(change);
        rc = rc != 0 ? rc : history_edit_is_private(change, &is_copied);
    }
    if (rc == 0) {
        rc = versioning_pin(change, name.parent, &retain.retention.anchor);
    }
    if (rc == 0 && (is_copied || retain.retention.anchor == 0)) {
        rc = retain_copy(change, &retain);
    }
    if (rc == 0) {
        rc = fs_whole_retain(change->store->client, &change->current->info,
                             &retain);
    }
    return rc != 0 ? rc : versioning_archive(change);
}

int versioning_check_unshared(struct change *change, uint64_t version)
{
    const struct object *current = change->current;
    const struct history_entry *entry;
    int rc = history_find(open_history(change), change->key, version, nullptr,
                          &entry);
    const struct fs_info *listed = rc == 0 ? &entry->object.info : nullptr;
    const struct fs_info *file =
        current != nullptr && current->version == version ? &current->info
                                                          : listed;
    bool is_listed, is_at_key;

    if (file == nullptr || (rc != 0 && rc != -ENOENT)) {
        return rc == -ENOENT ? 0 : rc;
    }
    is_listed = listed != nullptr && listed->ino == file->ino;
    is_at_key = current != nullptr && current->info.ino == file->ino;
    if (is_listed && file->is_retained) {
        return 0; /* an existing lock can still be extended and lifted */
    }
    return file->n_links > (is_listed && is_at_key ? 2u : 1u) ? -EMLINK : 0;
}

int versioning_retain(struct change *change,
                      uint64_t version,
                      struct fs_retain retain)
{
    const struct history_entry *entry;
    uint64_t done = 0; /* the inode that has the new retention */
    int rc = 0;

    if (change->current != nullptr && change->current->version == version) {
        done = change->current->info.ino;
        rc = retain_current(change, retain);
    }
    if (rc != 0) {
        return rc;
    }
    rc = history_find(open_history(change), change->key, version, nullptr,
                      &entry);
    if (rc == -ENOENT) {
        change->refusal = S3_NO_SUCH_VERSION;
        return CHANGE_REFUSED;
    }
    return rc != 0 || entry->object.info.ino == done
               ? rc
               : retain_entry(change, entry, retain);
}
