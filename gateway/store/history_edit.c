/* Adds files to the history of a key, removes them, and makes them current
 * again. versioning.c decides on these steps and their order. */
#include "gateway/store/history_edit.h"

#include <string.h>

#include "common/timespec.h"

#include "client/annotation/history_name.h"
#include "client/annotation/record.h"
#include "client/annotation/version_gate.h"
#include "client/api/fs.h"
#include "gateway/store/history.h"
#include "gateway/store/key.h"
#include "gateway/store/protection.h"
#include "gateway/store/retention.h"

static int find_place(const struct change *change,
                      uint64_t position,
                      struct history_place *ret_place)
{
    int rc = bucket_find_reserved(change->store, change->bucket->info.ino,
                                  HISTORY_DIRECTORY, &ret_place->index.root);

    ret_place->index.client = change->store->client;
    history_name_path(change->key, position, ret_place->path);
    return rc != 0 ? rc
                   : tree_find_parent(ret_place->index, ret_place->path,
                                      &ret_place->name);
}

int history_edit_make_place(const struct change *change,
                            uint64_t position,
                            struct history_place *ret_place)
{
    const struct fs_info *bucket = &change->bucket->info;
    int rc = bucket_make_reserved(change->store, change->bucket,
                                  HISTORY_DIRECTORY, &ret_place->index.root);

    ret_place->index.client = change->store->client;
    history_name_path(change->key, position, ret_place->path);
    return rc != 0 ? rc
                   : tree_make_parent(ret_place->index, ret_place->path,
                                      bucket->uid, bucket->gid, nullptr,
                                      &ret_place->name);
}

int history_edit_pin_place(struct change *change,
                           const struct history_place *place)
{
    const char *path =
        arena_printf(&change->arena, "%s/%s/%s", STORE_RESERVED_NAME,
                     HISTORY_DIRECTORY, place->path);

    return retention_pin(change, path, place->name.parent);
}

int history_edit_remove(const struct change *change, uint64_t position)
{
    struct history_place place;
    int rc = find_place(change, position, &place);

    if (rc == 0) {
        rc = fs_whole_remove(change->store->client, place.name,
                             (struct fs_condition){ .kind = FS_IF_ANY },
                             nullptr);
    }
    if (rc == 0) {
        tree_prune(place.index, place.path);
    }
    return rc == -ENOENT ? 0 : rc;
}

int history_edit_publish(struct client *client,
                         const struct fs_info *source,
                         struct fs_name name,
                         struct fs_condition condition,
                         const struct fs_properties *properties)
{
    struct fs_draft *draft = nullptr;
    int rc = fs_draft_new(client, name.parent, &draft);

    if (rc == 0 && source != nullptr && source->policy != 0) {
        rc = fs_draft_set_policy(draft, source->policy);
    }
    if (rc == 0 && source != nullptr) {
        const struct fs_range all = { source->ino, source->content_version, 0,
                                      source->size };

        rc = fs_draft_append(draft, &all, 1);
    }
    if (rc == 0) {
        rc = fs_draft_publish(draft, name, condition, properties, nullptr);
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
    if ((*ret_annotation)->object == nullptr) {
        (*ret_annotation)->object = annotation_new_object(&change->arena);
    }
    record = (*ret_annotation)->object;
    record_renew(record, file);
    record->version = object->version;
    record->key_hash = key_hash(change->key);
    record->is_delete_marker = false;
    return 0;
}

int history_edit_record_version(struct change *change,
                                const struct object *object)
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

/* Get the gate of the key's directories. */
static int get_gate(const struct change *change, struct version_gate *ret_gate)
{
    struct tree tree = change_tree(change);
    const char *name = change->key;
    int rc = 0;

    *ret_gate = (struct version_gate){ 0 };
    while (rc == 0 && strchr(name, '/') != nullptr) {
        size_t length = strcspn(name, "/");
        struct fs_info info = { 0 };

        rc = fs_whole_walk(tree.client, tree.root, name, length, &tree.root);
        rc = rc != 0 ? rc : fs_whole_stat(tree.client, tree.root, &info);
        version_gate_add(ret_gate,
                         (struct version_inode){ info.mode, info.uid, info.gid,
                                                 info.has_xattrs });
        fs_info_clear(&info);
        name += length + 1;
    }
    return rc;
}

static int set_mtime(struct client *client, struct fs_name name, int64_t ns)
{
    const struct fs_caller root = { .client = client };
    const struct fs_setattr set = { .valid = FS_SET_MTIME,
                                    .mtime = timespec_of_ns(ns) };
    struct fs_attr unused;
    struct fs_info file;
    int rc = fs_whole_lookup(client, name, &file);

    rc = rc != 0 ? rc : fs_setattr(&root, file.ino, &set, &unused);
    fs_info_clear(&file);
    return rc;
}

static int copy_file(struct change *change,
                     const struct object *object,
                     const struct version_gate *gate,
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
    if (gate->is_closed) {
        const struct version_inode inode = { file.mode, file.uid, file.gid,
                                             properties.acl.size > 0 };
        const struct version_permissions narrowed = version_gate_pass(
            gate, &change->arena, inode, annotation->object->admission);

        properties.mode = narrowed.mode;
        properties.acl = (struct fs_acl){ narrowed.acl, narrowed.acl_size };
    }
    properties.annotation = annotation_encode(&change->arena, annotation);
    rc = history_edit_publish(client, &file, name, condition, &properties);
    if (rc != 0 || !gate->is_closed) {
        return rc;
    }
    rc = set_mtime(client, name, file.mtime_ns);
    return rc == -EPERM ? 0 : rc; /* it was locked from the start */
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

/* Get the latest arrival of the directories between the bucket and the key. */
static int get_arrival(const struct change *change, int64_t *ret_ns)
{
    struct tree tree = change_tree(change);
    const char *slash = strchr(change->key, '/');
    int rc;

    if (slash == nullptr) {
        return 0;
    }
    rc = fs_whole_walk(tree.client, tree.root, change->key,
                       (size_t)(slash - change->key), &tree.root);
    return rc != 0 ? rc : tree_latest_arrival(tree, slash + 1, ret_ns);
}

/* If only its place shows whether a file is of this bucket
 * (gateway/access/admission.h), record that before it gets another place. */
static int record_admission(struct change *change,
                            const struct object *object,
                            bool is_at_key)
{
    const struct object_admission *old = &object->admission;
    Gabion__S3__Annotation *annotation;
    struct fs_info info;
    int64_t arrived_ns = 0;
    int rc;

    if (!old->is_of_s3 || old->bucket_created_ns != 0 ||
        old->bucket_ino == change->bucket->info.ino) {
        return 0;
    }
    rc = is_at_key ? 0 : get_arrival(change, &arrived_ns);
    if (rc == 0) {
        rc = renew_annotation(change, object, &info, &annotation);
    }
    if (rc != 0) {
        return rc;
    }
    object_admit(&change->arena, change->bucket, annotation->object, old->mode,
                 old->uid);
    if (arrived_ns != 0 || info.arrived_ns != 0) {
        annotation->object->admission->bucket_created_ns = RECORD_NO_BUCKET;
    }
    return annotation_replace(change->store->client, &info, annotation,
                              info.mode);
}

int history_edit_update_copy(struct change *change, uint64_t ino)
{
    struct client *client = change->store->client;
    Gabion__S3__Annotation *annotation;
    struct version_gate gate;
    struct fs_info file, copy;
    mode_t mode;
    int rc = record_admission(change, change->current, false);

    if (rc == 0) {
        rc = get_gate(change, &gate);
    }
    if (rc == 0) {
        rc = renew_annotation(change, change->current, &file, &annotation);
    }
    if (rc != 0) {
        return rc;
    }
    rc = fs_whole_stat(client, ino, &copy);
    annotation_adopt(&change->arena, &copy);
    if (copy.is_retained && !file.is_retained) {
        return 0; /* a mount may have made the file, with any record */
    }
    annotation->object->content_version = copy.content_version;
    mode = file.mode;
    if (gate.is_closed) {
        /* A copy that has passed a gate names its readers in an ACL. */
        mode &= S_IRWXU | (copy.has_xattrs ? copy.mode & S_IRGRP : 0);
    }
    if (annotation->object->admission != nullptr) {
        annotation->object->admission->mode &= ~file.mode | mode;
    }
    return rc != 0 ? rc : annotation_replace(client, &copy, annotation, mode);
}

/* Whether only its directories may keep a file from other users. The rules of
 * S3 protect an upload, and the entry of an anchored file must be a link. */
static bool relies_on_gate(const struct object *object)
{
    const struct fs_info *file = &object->info;

    return (!object->admission.is_of_s3 || file->arrived_ns != 0) &&
           (file->mode & (S_IRWXG | S_IRWXO)) != 0 &&
           file->retention.anchor == 0;
}

int history_edit_is_private(const struct change *change, bool *ret_is)
{
    struct version_gate gate = { 0 };
    int rc = relies_on_gate(change->current) ? get_gate(change, &gate) : 0;

    *ret_is = gate.is_closed;
    return rc;
}

int history_edit_link(struct change *change,
                      const struct object *object,
                      struct fs_name name,
                      struct fs_condition condition,
                      bool is_at_key)
{
    struct version_gate gate = { 0 };
    bool is_copied = !is_at_key && object->info.is_retained &&
                     object->info.retention.anchor == 0;
    int rc = history_edit_record_version(change, object);

    if (rc == 0) {
        rc = record_admission(change, object, is_at_key);
    }
    if (rc == 0) {
        rc = follow_directory(change, &object->info);
    }
    if (rc == 0 && !is_at_key && relies_on_gate(object)) {
        rc = get_gate(change, &gate);
    }
    is_copied |= gate.is_closed;
    if (rc == 0 && !is_copied) {
        rc = (is_at_key ? fs_whole_relink : fs_whole_link)(
            change->store->client, &object->info, name, condition);
    }
    return rc == -EXDEV || (rc == 0 && is_copied)
               ? copy_file(change, object, &gate, name, condition)
               : rc;
}

int history_edit_restore(struct change *change,
                         const struct history_entry *entry)
{
    const struct fs_info *file = &entry->object.info;
    struct fs_name name;
    int rc = change_make_name(change, file->uid, file->gid, &name);

    if (rc == 0 && file->is_retained) {
        rc = retention_pin(change, change->key, name.parent);
    }

    return rc != 0 ? rc
                   : history_edit_link(change, &entry->object, name,
                                       change_unchanged(change), true);
}
