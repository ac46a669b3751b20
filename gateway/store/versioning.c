#include "gateway/store/versioning.h"

#include <sys/param.h>

#include "cluster/meta/ino.h"

#include "client/annotation/record.h"
#include "gateway/store/history.h"
#include "gateway/store/history_name.h"
#include "gateway/store/intent.h"
#include "gateway/store/key.h"
#include "gateway/store/protection.h"
#include "gateway/store/retention.h"

#define MARKER_MODE 0600

static bool is_enabled(const struct change *change)
{
    return change->versioning == GABION__S3__BUCKET__VERSIONING__ENABLED;
}

static struct history_cursor *open_history(struct change *change)
{
    return history_open_key(&change->arena, change->store, change->bucket,
                            change->key);
}

/* ----------------------------------------------------------------- entries */

/* The place of an entry in the index. */
struct place {
    struct tree index;
    char path[HISTORY_NAME_SIZE];
    struct fs_name name; /* borrows from `path` */
};

static int find_place(const struct change *change,
                      uint64_t position,
                      struct place *ret_place)
{
    int rc = bucket_find_reserved(change->store, change->bucket->info.ino,
                                  HISTORY_DIRECTORY, &ret_place->index.root);

    ret_place->index.client = change->store->client;
    history_name_path(change->key, position, ret_place->path);
    return rc != 0 ? rc
                   : tree_find_parent(ret_place->index, ret_place->path,
                                      &ret_place->name);
}

static int make_place(const struct change *change,
                      uint64_t position,
                      struct place *ret_place)
{
    const struct fs_info *bucket = &change->bucket->info;
    int rc = bucket_make_reserved(change->store, change->bucket,
                                  HISTORY_DIRECTORY, &ret_place->index.root);

    ret_place->index.client = change->store->client;
    history_name_path(change->key, position, ret_place->path);
    return rc != 0 ? rc
                   : tree_make_parent(ret_place->index, ret_place->path,
                                      bucket->uid, bucket->gid, NULL,
                                      &ret_place->name);
}

static int pin_place(struct change *change, const struct place *place)
{
    const char *path =
        arena_printf(&change->arena, "%s/%s/%s", STORE_RESERVED_NAME,
                     HISTORY_DIRECTORY, place->path);

    return retention_pin(change, path, place->name.parent);
}

static int remove_entry(const struct change *change, uint64_t position)
{
    struct place place;
    int rc = find_place(change, position, &place);

    if (rc == 0) {
        rc = fs_whole_remove(change->store->client, place.name,
                             (struct fs_condition){ .kind = FS_IF_ANY }, NULL);
    }
    if (rc == 0) {
        tree_prune(place.index, place.path);
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Create a file that has the bytes and the policy of `source`, unless that is
 * NULL. */
static int publish(struct client *client,
                   const struct fs_info *source,
                   struct fs_name name,
                   struct fs_condition condition,
                   const struct fs_properties *properties)
{
    struct fs_draft *draft = NULL;
    int rc = fs_draft_new(client, name.parent, &draft);

    if (rc == 0 && source != NULL && source->policy != 0) {
        rc = fs_draft_set_policy(draft, source->policy);
    }
    if (rc == 0 && source != NULL) {
        const struct fs_range all = { source->ino, source->content_version, 0,
                                      source->size };

        rc = fs_draft_append(draft, &all, 1);
    }
    if (rc == 0) {
        rc = fs_draft_publish(draft, name, condition, properties, NULL);
    }
    fs_draft_free(draft);
    return rc;
}

/* Get the present annotation of the object's file, with a record that is intact
 * and has the object's version. Errors: -ESTALE the bytes have changed */
static int renew_annotation(struct change *change,
                            const struct object *object,
                            struct fs_info *ret_info,
                            Gabion__S3__Annotation **ret_annotation)
{
    const struct record_bytes file = { object->info.ino,
                                       object->info.content_version };
    Gabion__S3__Object *record;
    int rc = fs_whole_stat(change->store->client, file.ino, ret_info);

    annotation_adopt(&change->arena, ret_info);
    if (rc == 0) {
        rc = ret_info->content_version == file.content_version
                 ? annotation_decode(&change->arena, ret_info->annotation,
                                     ret_annotation)
                 : -ESTALE;
    }
    if (rc != 0) {
        return rc;
    }
    if ((*ret_annotation)->object == NULL) {
        (*ret_annotation)->object = annotation_new_object(&change->arena);
    }
    record = (*ret_annotation)->object;
    record_renew(record, file);
    record->version = object->version;
    record->key_hash = key_hash(change->key);
    record->is_delete_marker = false;
    return 0;
}

/* Store the object's version in its record, so that it has the same one in the
 * history and at the key's path. Costs nothing for an unchanged upload. */
static int record_version(struct change *change, const struct object *object)
{
    const struct object_claim *claim = &object->claim;
    Gabion__S3__Annotation *annotation;
    struct fs_info info;
    int rc;

    if (claim->is_intact && claim->version == object->version &&
        (object->version != 0 || claim->key_hash != 0)) {
        return 0;
    }
    rc = renew_annotation(change, object, &info, &annotation);
    return rc != 0 ? rc
                   : annotation_replace(change->store->client, &info,
                                        annotation, info.mode);
}

static int copy_file(struct change *change,
                     const struct object *object,
                     struct fs_name name,
                     struct fs_condition condition)
{
    struct client *client = change->store->client;
    struct fs_properties properties = { 0 };
    Gabion__S3__Annotation *annotation;
    struct fs_info file;
    int rc = renew_annotation(change, object, &file, &annotation);

    if (rc == 0) {
        rc = protection_get_acl(&change->arena, client, &file, FS_ACL_ACCESS,
                                &properties.acl);
    }
    if (rc != 0) {
        return rc;
    }
    annotation->object->content_version = FS_CONTENT_PUBLISHED;
    properties.mode = file.mode & ACCESSPERMS;
    properties.uid = file.uid;
    properties.gid = file.gid;
    properties.retention = file.retention;
    /* Of a file and its copy, only the one in the history has an anchor. */
    properties.retention.anchor = file.retention.anchor == 0 ? name.parent : 0;
    properties.annotation = annotation_encode(&change->arena, annotation);
    return publish(client, &file, name, condition, &properties);
}

/* Give the current version's tags and grants to its copy in the history, which
 * is locked and so cannot be replaced. */
static int update_copy(struct change *change, uint64_t ino)
{
    struct client *client = change->store->client;
    Gabion__S3__Annotation *annotation;
    struct fs_info file, copy;
    int rc;

    if (!change->current->info.is_retained) {
        return 0; /* a mount may have made it, with any record */
    }
    rc = renew_annotation(change, change->current, &file, &annotation);
    if (rc != 0) {
        return rc;
    }
    rc = fs_whole_stat(client, ino, &copy);
    annotation_adopt(&change->arena, &copy);
    annotation->object->content_version = copy.content_version;
    return rc != 0 ? rc
                   : annotation_replace(client, &copy, annotation, file.mode);
}

/* Encrypt a version that is older than the encryption of its key's directory.
 * The policy of a locked version cannot change. */
static int follow_directory(const struct change *change,
                            const struct fs_info *file)
{
    struct fs_info directory;
    int rc = tree_stat_nearest(change_tree(change), change->key, &directory);

    if (rc == 0 && protection_is_encrypted(&directory)) {
        rc = protection_encrypt(change->store->client, file);
    }
    return rc == -EPERM ? 0 : rc;
}

/* Give a file another name. A directory to which a client is confined is a
 * realm that no hard link may enter or leave, so there the file is copied. */
static int link_file(struct change *change,
                     const struct object *object,
                     struct fs_name name,
                     struct fs_condition condition,
                     bool is_at_key)
{
    int rc = record_version(change, object);

    if (rc == 0) {
        rc = follow_directory(change, &object->info);
    }
    if (rc == 0) {
        rc = (is_at_key ? fs_whole_relink : fs_whole_link)(
            change->store->client, &object->info, name, condition);
    }
    return rc == -EXDEV ? copy_file(change, object, name, condition) : rc;
}

/* Make a version of the history the current file. Its entry stays, so that a
 * listing in progress cannot miss it. */
static int restore(struct change *change, const struct history_entry *entry)
{
    const struct fs_info *file = &entry->object.info;
    struct fs_name name;
    int rc = change_make_name(change, file->uid, file->gid, &name);

    if (rc == 0 && file->is_retained) {
        rc = retention_pin(change, change->key, name.parent);
    }

    return rc != 0 ? rc
                   : link_file(change, &entry->object, name,
                               change_unchanged(change), true);
}

/* ---------------------------------------------------------------- clean-up */

/* Turn a null version into one with a derived id. */
static int assign_version(struct change *change,
                          const struct history_entry *entry)
{
    struct object object = entry->object;

    object.version = object.claim.derived;
    return record_version(change, &object);
}

static bool is_current(const struct change *change,
                       const struct history_entry *entry)
{
    return change->current != NULL &&
           entry->object.version == change->current->version &&
           entry->object.file_id == change->current->file_id;
}

/* Whether the latest version, a null version, was written by a gateway while
 * versioning was suspended. Otherwise a mount has put it there. */
static bool replaces_null(struct change *change)
{
    Gabion__S3__Annotation *annotation;

    if (change->current == NULL) {
        return true; /* a delete marker */
    }
    return annotation_decode(&change->arena, change->current->info.annotation,
                             &annotation) == 0 &&
           annotation->object != NULL && annotation->object->replaces_null;
}

/* Dispose of the null versions below the latest one. A write on a mount must
 * not destroy older data, so in that case they are kept under a version id. */
static int drop_old_nulls(struct change *change)
{
    struct history_cursor *history = open_history(change);
    const struct history_entry *entry;
    int rc = history_next(history, &entry);

    while (rc == 0 && entry != NULL) {
        if (entry->object.version == 0 && !is_current(change, entry) &&
            history_is_hidden(entry, change->current)) {
            rc = entry->object.is_delete_marker || replaces_null(change)
                     ? remove_entry(change, entry->position)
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

    if (rc == 0 && newest != NULL && latest != NULL &&
        newest->covered_id == latest->file_id) {
        rc = remove_entry(change, newest->position);
        if (rc == 0) {
            rc = history_next(open_history(change), &newest);
        }
    }
    if (rc == 0 && newest != NULL && latest != NULL &&
        newest->object.info.ino == latest->info.ino &&
        newest->object.version != latest->version) {
        /* Release 0.2 has linked a mount's file without a record. */
        rc = record_version(change, latest);
        return rc != 0 ? rc : FS_CONDITION_FAILED;
    }
    *ret_newest = newest;
    if (rc != 0 || newest == NULL ||
        (latest != NULL ? latest : &newest->object)->version != 0) {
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
    if (newest != NULL && is_current(change, newest)) {
        return newest->position;
    }
    return MAX(history_lowest_position(change->current->version),
               newest != NULL ? newest->position + 1 : 1);
}

/* Remove the entry of a version that a mount has made current again.
 * Errors: -EPERM it is locked */
static int remove_former_entry(struct change *change)
{
    const struct history_entry *entry;
    int rc = history_find(open_history(change), change->key,
                          change->current->version, NULL, &entry);

    if (rc == 0 && is_current(change, entry)) {
        return remove_entry(change, entry->position);
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Link the current file, if any, into the history as its newest entry.
 * `*ret_next` is a new version id above all positions. */
static int archive(struct change *change,
                   const struct history_entry *newest,
                   uint64_t *ret_next)
{
    const struct object *current = change->current;
    uint64_t highest = newest != NULL ? newest->position : 0;
    uint64_t position =
        current != NULL ? position_of_current(change, newest) : highest;
    struct place place;
    int rc;

    *ret_next = object_new_version(position);
    if (current == NULL ||
        (newest != NULL && newest->object.info.ino == current->info.ino)) {
        return 0;
    }
    if (newest != NULL && is_current(change, newest) &&
        newest->object.info.is_retained) {
        return update_copy(change, newest->object.info.ino);
    }
    if (newest != NULL && position > highest && position != current->version) {
        rc = remove_former_entry(change);
        if (rc != 0) {
            return rc == -EPERM ? 0 : rc;
        }
    }
    /* This replaces an earlier copy, which may be out of date. */
    rc = make_place(change, position, &place);
    if (rc == 0 && current->info.is_retained) {
        rc = pin_place(change, &place); /* it may have been created again */
    }
    return rc != 0
               ? rc
               : link_file(change, current, place.name,
                           (struct fs_condition){ .kind = FS_IF_ANY }, false);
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
        has_id || (change->current != NULL && change->current->version != 0);

    if (rc == 0 && keeps_current) {
        rc = archive(change, newest, &next);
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
    struct place place;
    int rc = make_place(change, position, &place);

    if (rc != 0) {
        return rc;
    }
    annotation->object = annotation_new_object(&change->arena);
    annotation->object->acl->owner = owner;
    annotation->object->version = version;
    annotation->object->is_delete_marker = true;
    annotation->object->cause = change->cause;
    if (change->cause != NULL) {
        change->cause->type = GABION__S3__EVENT_TYPE__DELETE_MARKER;
        change->cause->covered_ino =
            change->current != NULL ? change->current->info.ino : 0;
    }
    properties.annotation = annotation_encode(&change->arena, annotation);
    return publish(change->store->client, NULL, place.name,
                   (struct fs_condition){ .kind = FS_IF_ABSENT }, &properties);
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
    if (rc != 0 || change->current == NULL) {
        return rc;
    }
    rc = change_remove_current(change);
    if (store_is_conflict(rc) || rc == -EPERM) {
        /* A mount has replaced the file, which no longer hides the marker, or
         * has protected it. */
        (void)remove_entry(change, position);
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
    if (latest == NULL && newest != NULL && newest->object.is_delete_marker) {
        latest = &newest->object;
    }
    if (condition_is_set(change->condition)) {
        if (latest == NULL) {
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

    return rc != 0 ? rc : remove_entry(change, entry->position);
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
        .next_ino = next != NULL ? next->object.info.ino : 0,
    };

    return intent_begin(change, intent);
}

/* Remove the current version, whose entry is `entry` or NULL. */
static int remove_current(struct change *change,
                          const struct history_entry *entry)
{
    const struct history_entry *next;
    int rc = retention_release(change, &change->current->info);

    if (rc == 0 && entry != NULL) {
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
    return next != NULL && !next->object.is_delete_marker
               ? restore(change, next)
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
    if (rc == 0 && next != NULL && !next->object.is_delete_marker) {
        rc = restore(change, next);
    }
    return rc != 0 ? rc : remove_entry(change, marker->position);
}

int versioning_remove(struct change *change,
                      uint64_t version,
                      struct deletion_result *ret_result)
{
    struct history_cursor *history = open_history(change);
    const struct object *current = change->current;
    const struct history_entry *entry = NULL;
    const struct history_entry *newest;
    int rc = clean_up(change, &newest);

    if (rc != 0) {
        return rc;
    }
    object_format_version(version, ret_result->version_id);
    rc = history_find(history, change->key, version, NULL, &entry);
    if (rc != 0 && rc != -ENOENT) {
        return rc;
    }
    if (current != NULL && current->version == version) {
        rc = change_check(change, current);
        return rc != 0 ? rc : remove_current(change, entry);
    }
    if (entry == NULL) {
        return 0;
    }
    rc = change_check(change, &entry->object);
    if (rc != 0) {
        return rc;
    }
    ret_result->is_delete_marker = entry->object.is_delete_marker;
    if (current == NULL && entry->object.is_delete_marker && newest != NULL &&
        newest->position == entry->position) {
        return uncover(change, history, newest);
    }
    rc = begin_removal(change, &entry->object, NULL);
    return rc != 0 ? rc : remove_version(change, entry);
}

/* ------------------------------------------------------------------- locks */

/* Pin the directory of the key's entries, which is the same for all of them. */
static int pin_history(struct change *change, uint64_t *ret_directory)
{
    struct place place;
    int rc = make_place(change, 1, &place);

    if (rc != 0) {
        return rc;
    }
    *ret_directory = place.name.parent;
    return pin_place(change, &place);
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
    const struct history_entry *newest = NULL;
    uint64_t next;
    int rc = change_look(change);

    /* If the mutex has expired, a sweep may have ended the pins meanwhile. */
    if (rc == 0 && change->current != NULL &&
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
                          change->current->version, NULL, &entry);

    if (rc != 0 || !is_current(change, entry) ||
        !entry->object.info.is_retained ||
        entry->object.info.ino == change->current->info.ino) {
        return rc == -ENOENT ? 0 : rc;
    }
    rc = restore(change, entry);
    return rc != 0 ? rc : FS_CONDITION_FAILED;
}

/* The file is retained first, so that no mount removes its new entry. */
static int retain_current(struct change *change, struct fs_retain retain)
{
    struct fs_name name;
    int rc = tree_find_parent(change_tree(change), change->key, &name);

    if (rc == 0 && !change->current->info.is_retained) {
        rc = replace_unlocked_copy(change);
    }
    if (rc == 0) {
        rc = versioning_pin(change, name.parent, &retain.retention.anchor);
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
    int rc =
        history_find(open_history(change), change->key, version, NULL, &entry);
    const struct fs_info *listed = rc == 0 ? &entry->object.info : NULL;
    const struct fs_info *file = current != NULL && current->version == version
                                     ? &current->info
                                     : listed;
    bool is_listed, is_at_key;

    if (file == NULL || (rc != 0 && rc != -ENOENT)) {
        return rc == -ENOENT ? 0 : rc;
    }
    is_listed = listed != NULL && listed->ino == file->ino;
    is_at_key = current != NULL && current->info.ino == file->ino;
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

    if (change->current != NULL && change->current->version == version) {
        done = change->current->info.ino;
        rc = retain_current(change, retain);
    }
    if (rc != 0) {
        return rc;
    }
    rc = history_find(open_history(change), change->key, version, NULL, &entry);
    if (rc == -ENOENT) {
        change->refusal = S3_NO_SUCH_VERSION;
        return CHANGE_REFUSED;
    }
    if (rc != 0 || entry->object.info.ino == done) {
        return rc;
    }
    rc = pin_history(change, &retain.retention.anchor);
    return rc != 0 ? rc
                   : fs_whole_retain(change->store->client, &entry->object.info,
                                     &retain);
}
