/* The entry is always a copy. A hard link would change with the file. */
#include "client/version/version_copy.h"

#include <assert.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/memory/arena.h"
#include "common/object/policy.h"

#include "client/annotation/history_position.h"
#include "client/annotation/scratch_name.h"
#include "client/annotation/version_id.h"
#include "client/version/entry_walk.h"
#include "client/whole/whole_impl.h"

constexpr int DIRECTORY_MODE = 0700;

/* A file that changes during so many attempts has a writer, whose open has kept
 * the last complete version. */
constexpr unsigned ATTEMPTS_MAX = 3;

/* Programs remove a scratch file soon after its last change or rename. */
constexpr int64_t SCRATCH_AGE_MAX_NS = 10000000000;

/* A file as a version of the key. The pointers are in an arena. */
struct version {
    Gabion__S3__Annotation *annotation; /* has an `object` */
    uint64_t id;
    uint64_t file_id; /* tells null versions apart */
    bool is_recorded; /* by a gateway, for the present bytes */
};

/* One attempt. */
struct copy {
    struct client *client;         /* borrowed */
    const struct version_key *key; /* borrowed */
    struct arena arena;
    struct fs_info file; /* owned: the key's current file */
    struct version version;

    uint64_t directory;        /* of the key's entries */
    char prefix[NAME_MAX + 1]; /* of their names */
    struct fs_info newest;     /* `ino` is 0 if there is none; no annotation */
    uint64_t highest;          /* its position */
    struct fs_info former;     /* likewise: an entry of this version */
    uint64_t former_position;
};

static struct version identify(struct copy *copy,
                               const struct fs_info *info,
                               enum object_place place)
{
    const struct record_bytes bytes = { info->ino, info->content_version };
    Gabion__S3__Annotation *annotation =
        arena_unpack(&copy->arena, &gabion__s3__annotation__descriptor,
                     info->annotation.data, info->annotation.size);
    bool has_record = annotation != nullptr && annotation->object != nullptr;
    struct object_claim claim;

    if (!has_record) {
        annotation = ARENA_NEW(&copy->arena, Gabion__S3__Annotation, 1);
        gabion__s3__annotation__init(annotation);
        annotation->format = 1;
        annotation->object = ARENA_NEW(&copy->arena, Gabion__S3__Object, 1);
        gabion__s3__object__init(annotation->object);
    }
    claim = version_id_claim(annotation->object, bytes, info->mode);
    return (struct version){
        .annotation = annotation,
        .id = version_id_at(&claim, copy->key->text, place),
        .file_id = claim.is_intact && annotation->object->original_ino != 0
                       ? annotation->object->original_ino
                       : info->ino,
        .is_recorded = has_record && claim.is_intact,
    };
}

/* Whether the file has only passed through a scratch name. It may have the
 * record of another key, as with rsync -X. */
static bool is_scratch(const struct copy *copy, enum version_fate fate)
{
    const char *key = copy->key->text;
    const enum scratch_kind kind = scratch_name_kind(key);
    const int64_t now_ns = clock_real_ns();
    bool is_removed = fate == VERSION_REMOVED || fate == VERSION_SWEPT;
    bool is_young = copy->file.ctime_ns > now_ns - SCRATCH_AGE_MAX_NS &&
                    copy->file.ctime_ns < now_ns + SCRATCH_AGE_MAX_NS;

    return ((is_removed && kind == SCRATCH_LIKELY && is_young) ||
            (fate == VERSION_MOVED && kind != SCRATCH_NONE)) &&
           copy->version.annotation->object->key_hash !=
               version_id_hash_key(key);
}

/* The shard refuses to change a retained file. As at Amazon, a write replaces
 * the null version while versioning is suspended, and a mount's file stands for
 * that version then. */
static bool is_worth_keeping(const struct copy *copy, enum version_fate fate)
{
    const struct version *version = &copy->version;

    if (!S_ISREG(copy->file.mode) || copy->file.is_retained ||
        is_scratch(copy, fate)) {
        return false;
    }
    if (version->is_recorded) {
        return !copy->key->is_suspended || version->id != 0;
    }
    return !copy->key->is_suspended && copy->file.size > 0 &&
           fate != VERSION_MOVED;
}

/* ------------------------------------------------------------- the history */

/* Replace `copy->directory` by its subdirectory. */
static int enter(struct copy *copy, const char *name, bool creates)
{
    const struct fs_name entry = { copy->directory, name };
    struct fs_info parent;
    int rc = fs_whole_find_directory(copy->client, entry, &copy->directory);

    if (rc != -ENOENT || !creates) {
        return rc;
    }
    rc = fs_whole_stat(copy->client, entry.parent, &parent);
    if (rc == 0) {
        const struct fs_properties properties = { .mode = DIRECTORY_MODE,
                                                  .uid = parent.uid,
                                                  .gid = parent.gid };
        const struct fs_placement placement = { ino_slot(entry.parent),
                                                parent.policy };

        rc = fs_whole_mkdir(copy->client, entry, &properties, &placement,
                            nullptr);
    }
    fs_info_clear(&parent);
    return rc == 0 || rc == -EEXIST
               ? fs_whole_find_directory(copy->client, entry, &copy->directory)
               : rc;
}

/* Set `directory` and `prefix`. Errors: -ENOENT the bucket has no history */
static int find_place(struct copy *copy, bool creates_history)
{
    char path[HISTORY_NAME_SIZE];
    char *rest = path;
    int rc;

    copy->directory = copy->key->bucket;
    rc = enter(copy, HISTORY_PARENT, creates_history);
    rc = rc != 0 ? rc : enter(copy, HISTORY_DIRECTORY, creates_history);
    history_name_path(copy->key->text, 0, path);
    while (rc == 0 && strchr(rest, '/') != nullptr) {
        rc = enter(copy, strsep(&rest, "/"), true);
    }
    (void)snprintf(copy->prefix, sizeof copy->prefix, "%.*s",
                   (int)(strlen(rest) - HISTORY_POSITION_DIGITS), rest);
    return rc;
}

static struct fs_name name_at(struct copy *copy, uint64_t position)
{
    char path[HISTORY_NAME_SIZE];

    history_name_path(copy->key->text, position, path);
    return (struct fs_name){
        copy->directory,
        arena_printf(&copy->arena, "%s%s", copy->prefix,
                     path + strlen(path) - HISTORY_POSITION_DIGITS),
    };
}

/* The copies of a squashed client have no record. */
static bool is_same_version(struct copy *copy, const struct fs_info *entry)
{
    const struct version version = identify(copy, entry, OBJECT_IN_HISTORY);

    if (entry->annotation.size == 0 && copy->client->is_squashed) {
        return entry->size == copy->file.size &&
               entry->mtime_ns == copy->file.mtime_ns;
    }
    return entry->ino == copy->file.ino ||
           (version.id == copy->version.id &&
            version.file_id == copy->version.file_id);
}

/* Returns whether an older entry may still be that of the version. Bytes that
 * were written at the key's path can have only the newest one. */
static bool note_entry(struct copy *copy, const struct fs_list_entry *entry)
{
    const char *digits = entry->name + strlen(copy->prefix);
    const uint64_t position = ~(uint64_t)strtoull(digits, nullptr, 16);
    struct fs_info info = entry->info;

    if (!S_ISREG(info.mode) ||
        strcmp(entry->name, name_at(copy, position).name) != 0) {
        return true;
    }
    info.annotation = (struct fs_annotation){ 0 };
    if (copy->newest.ino == 0) {
        copy->newest = info;
        copy->highest = position;
    }
    if (is_same_version(copy, &entry->info)) {
        copy->former = info;
        copy->former_position = position;
        return false;
    }
    return position > version_id_lowest_position(copy->version.id) &&
           (copy->version.is_recorded || copy->file.arrived_ns != 0);
}

static int visit_entry(void *copy, const struct fs_list_entry *entry)
{
    return note_entry(copy, entry) ? 0 : ENTRY_WALK_STOP;
}

static int read_entries(struct copy *copy)
{
    const struct fs_list_query query = { .directory = copy->directory,
                                         .prefix = copy->prefix,
                                         .limit = 1 };

    return entry_walk(copy->client, query, visit_entry, copy);
}

/* ---------------------------------------------------------------- the copy */

/* If only its arrival shows that an upload may be of another bucket
 * (gateway/access/admission.h), record that: the copy has never moved. */
static void record_arrival(struct copy *copy, Gabion__S3__Object *record)
{
    if ((copy->file.arrived_ns == 0 && !copy->key->has_moved) ||
        (record->admission == nullptr && record->acl == nullptr &&
         record->n_headers == 0)) {
        return;
    }
    if (record->admission == nullptr) {
        record->admission = ARENA_NEW(&copy->arena, Gabion__S3__Admission, 1);
        gabion__s3__admission__init(record->admission);
    }
    if (record->admission->bucket_created_ns == 0 &&
        record->admission->bucket_ino != copy->key->bucket) {
        record->admission->bucket_created_ns = RECORD_NO_BUCKET;
    }
}

/* Nodes refuse annotations from a squashed client, so its copy gets a new id.
 */
static struct fs_annotation encode_record(struct copy *copy)
{
    const Gabion__S3__Annotation *annotation = copy->version.annotation;
    Gabion__S3__Object *record = annotation->object;
    uint8_t *data;

    if (copy->client->is_squashed) {
        return (struct fs_annotation){ 0 };
    }
    record_arrival(copy, record);
    record_renew(record, (struct record_bytes){ copy->file.ino,
                                                copy->file.content_version });
    record->content_version = FS_CONTENT_PUBLISHED;
    record->version = copy->version.id;
    record->key_hash = version_id_hash_key(copy->key->text);
    record->is_delete_marker = false;
    data = arena_reserve(&copy->arena,
                         gabion__s3__annotation__get_packed_size(annotation));
    return (struct fs_annotation){ data, gabion__s3__annotation__pack(
                                             annotation, data) };
}

/* The copy is encrypted if the file, its directory or the history is. */
static int choose_policy(const struct copy *copy, struct fs_draft *draft)
{
    uint32_t policy = copy->file.policy;
    Gabion__Attr parent;
    int rc = fs_attr_pending(copy->client, copy->key->name.parent, &parent);

    if (rc == 0 && !policy_is_encrypted(policy) &&
        (policy_is_encrypted(parent.policy) ||
         policy_is_encrypted(fs_draft_policy(draft)))) {
        policy = fs_whole_encrypted_policy(copy->client, policy);
    }
    return rc == 0 && policy != 0 ? fs_draft_set_policy(draft, policy) : rc;
}

static int set_mtime(const struct copy *copy, uint64_t ino)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;
    Gabion__Op op = session_op(&body.base);

    body.ino = ino;
    body.valid = SET_ATTR_MTIME;
    body.mtime_ns = copy->file.mtime_ns;
    return whole_submit(copy->client, on_inode(ino), &op, nullptr);
}

static void pass_gate(struct copy *copy, struct fs_properties *properties)
{
    const struct version_inode file = { copy->file.mode, copy->file.uid,
                                        copy->file.gid,
                                        properties->acl.size > 0 };
    const struct version_permissions narrowed =
        version_gate_pass(&copy->key->gate, &copy->arena, file,
                          copy->version.annotation->object->admission);

    properties->mode = narrowed.mode;
    properties->acl = (struct fs_acl){ narrowed.acl, narrowed.acl_size };
}

static int publish(struct copy *copy, uint64_t position)
{
    const struct fs_info *file = &copy->file;
    const struct fs_range all = { file->ino, file->content_version, 0,
                                  file->size };
    struct fs_properties properties = { .mode = file->mode & ACCESSPERMS,
                                        .uid = file->uid,
                                        .gid = file->gid };
    struct fs_draft *draft = nullptr;
    struct fs_info entry;
    int rc =
        fs_whole_get_acl(copy->client, file, FS_ACL_ACCESS, &properties.acl);

    arena_defer(&copy->arena, free, properties.acl.data);
    if (copy->key->gate.is_closed) {
        pass_gate(copy, &properties);
    }
    properties.annotation = encode_record(copy);
    if (properties.annotation.size == 0) {
        properties.mode |= VERSION_ID_UNRECORDED;
    }
    rc = rc != 0 ? rc : fs_draft_new(copy->client, copy->directory, &draft);
    if (rc == 0) {
        fs_draft_set_slot(draft, ino_slot(file->ino));
        rc = choose_policy(copy, draft);
    }
    rc = rc != 0 ? rc : fs_draft_append(draft, &all, 1);
    if (rc == 0) {
        rc = fs_draft_publish(draft, name_at(copy, position),
                              (struct fs_condition){ .kind = FS_IF_ANY },
                              &properties, &entry);
    }
    fs_draft_free(draft);
    return rc != 0 ? rc : set_mtime(copy, entry.ino);
}

/* Make the copy the newest entry, and the only one of its version. An earlier
 * entry may be a hard link of the file, or have outdated tags and grants. */
static int add_entry(struct copy *copy)
{
    const struct fs_info *former = &copy->former;
    bool replaces = former->ino != 0 && former->ino == copy->newest.ino;
    const uint64_t position =
        replaces ? copy->highest
                 : history_position_above(copy->highest, copy->version.id,
                                          copy->version.file_id);
    struct inode_change unlinked = { 0 };
    int rc;

    assert(!former->is_retained);
    if (former->ino != 0) {
        inode_change_begin(copy->client->inodes, former->ino, &unlinked);
    }
    rc = publish(copy, position);
    if (rc == 0 && former->ino != 0 && !replaces) {
        rc = fs_whole_remove(copy->client, name_at(copy, copy->former_position),
                             (struct fs_condition){ .kind = FS_IF_ANY },
                             nullptr);
    }
    inode_change_end(&unlinked, nullptr);
    return rc;
}

static int add_charged(struct copy *copy, enum version_fate fate)
{
    const struct fs_growth growth = { .directory = copy->directory,
                                      .uid = copy->file.uid,
                                      .gid = copy->file.gid,
                                      .size = copy->file.size };
    bool has_copy = copy->former.ino != 0 && copy->former.ino != copy->file.ino;
    bool grows = fate == VERSION_EDITED || fate == VERSION_MOVED;
    struct quota_charge *charge = nullptr;
    int rc = grows && !has_copy
                 ? fs_whole_charge(copy->client, &growth, &charge)
                 : 0;

    rc = rc != 0 ? rc : add_entry(copy);
    fs_whole_end_charge(charge);
    return rc;
}

/* The key has lost `ino`. Errors: -ESTALE a gateway has linked it into the
 * history, where it must not change */
static int check_replaced(struct copy *copy, uint64_t ino)
{
    int rc = find_place(copy, false);

    copy->version.id = UINT64_MAX >> 1; /* read only the newest entry */
    rc = rc != 0 ? rc : read_entries(copy);
    return rc == 0 && copy->newest.ino == ino ? -ESTALE
           : rc == -ENOENT                    ? 0
                                              : rc;
}

/* The entry is a hard link of a file that is about to change. */
static int detach_entry(struct copy *copy)
{
    const struct fs_name name = copy->key->name;
    int rc;

    copy->version = identify(copy, &copy->file, OBJECT_IN_HISTORY);
    if (copy->file.is_retained ||
        copy->version.annotation->object->is_delete_marker) {
        return 0;
    }
    copy->directory = name.parent;
    (void)snprintf(copy->prefix, sizeof copy->prefix, "%.*s",
                   (int)(strlen(name.name) - HISTORY_POSITION_DIGITS),
                   name.name);
    copy->former.ino = copy->newest.ino = copy->file.ino;
    copy->highest = copy->key->position;
    rc = add_charged(copy, VERSION_EDITED);
    return rc == -ESTALE || rc == -ENOENT ? -EAGAIN : rc;
}

/* The client cannot reach the history. Only the record shows whether the file
 * is a version: it has an id, and the hash of a key that begins above.
 * Errors: -EPERM it is one */
static int check_unseen(struct copy *copy)
{
    const struct version_key *key = copy->key;
    const struct version version = identify(copy, &copy->file, OBJECT_CURRENT);
    const Gabion__S3__Object *record = version.annotation->object;

    if (!S_ISREG(copy->file.mode) || !version.is_recorded ||
        record->version == 0) {
        return 0;
    }
    for (size_t i = 0; i < key->unseen_length; i++) {
        if (key->text[i] == '/' &&
            record->key_hash == version_id_hash_key(key->text + i + 1)) {
            return -EPERM;
        }
    }
    return 0;
}

/* Errors: -EAGAIN another client has interfered */
static int attempt(struct copy *copy, uint64_t ino, enum version_fate fate)
{
    const enum version_place place = copy->key->place;
    int rc = fs_whole_lookup(copy->client, copy->key->name, &copy->file);

    if (rc != 0 && rc != -ENOENT) {
        return rc;
    }
    if (ino != 0 && ino != copy->file.ino) {
        return place == VERSION_AT_KEY ? check_replaced(copy, ino) : 0;
    }
    if (place != VERSION_AT_KEY) {
        return place == VERSION_UNSEEN ? check_unseen(copy)
                                       : detach_entry(copy);
    }
    copy->version = identify(copy, &copy->file, OBJECT_CURRENT);
    if (!is_worth_keeping(copy, fate)) {
        return 0;
    }
    rc = find_place(copy, fate != VERSION_SWEPT);
    if (rc == -ENOENT && fate == VERSION_SWEPT) {
        return 0;
    }
    rc = rc != 0 ? rc : read_entries(copy);
    if (rc == 0 && !copy->former.is_retained) {
        rc = add_charged(copy, fate);
    }
    return rc == -ESTALE || rc == -ENOENT ? -EAGAIN : rc;
}

int version_copy(struct client *client,
                 const struct version_key *key,
                 uint64_t ino,
                 enum version_fate fate,
                 struct fs_mutex **ret_mutex)
{
    int rc = 0;

    assert(key->place != VERSION_INDEX);
    assert(key->place != VERSION_IN_HISTORY || ino != 0);
    *ret_mutex = nullptr;
    if (meta_client_is_mirrored(client->meta, key->name.parent)) {
        return 0;
    }
    if (key->place != VERSION_UNSEEN) {
        rc = fs_whole_lock(client, key->bucket, version_id_hash_key(key->text),
                           true, ret_mutex);
    }
    if (rc != 0) {
        return rc;
    }
    rc = -EAGAIN;
    for (unsigned i = 0; i < ATTEMPTS_MAX && rc == -EAGAIN; i++) {
        struct copy copy = { .client = client, .key = key };

        rc = attempt(&copy, ino, fate);
        fs_info_clear(&copy.file);
        arena_close(&copy.arena);
    }
    return rc == -EAGAIN ? 0 : rc;
}
