#include "gateway/store/object.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/encoding.h"
#include "common/mix64.h"
#include "common/random.h"

#include "client/annotation/history_name.h"
#include "client/annotation/record.h"
#include "gateway/store/content.h"
#include "gateway/store/history.h"
#include "gateway/store/key.h"
#include "gateway/store/tree.h"

/* The range of the random part of a version id: a millisecond. */
constexpr unsigned VERSION_JITTER = 1u << 20;

static const Gabion__S3__Content no_content = GABION__S3__CONTENT__INIT;

/* ------------------------------------------------------------- description */

static void format_etag(const Gabion__S3__Content *content,
                        struct record_bytes origin,
                        char ret_etag[OBJECT_ETAG_SIZE])
{
    char md5[ENCODING_HEX_SIZE(DIGEST_MD5_SIZE)];

    if (content->md5.len == 0) {
        /* Unique, because mix64() is a bijection. The suffix keeps clients from
         * taking it for an MD5. */
        uint64_t low = version_id_hash_origin(origin);
        uint64_t high = mix64(origin.ino ^ low);

        (void)snprintf(ret_etag, OBJECT_ETAG_SIZE,
                       "\"%016" PRIx64 "%016" PRIx64 "-1\"", high, low);
        return;
    }
    encoding_to_hex(content->md5.data, DIGEST_MD5_SIZE, md5);
    if (content->n_parts > 0) {
        (void)snprintf(ret_etag, OBJECT_ETAG_SIZE, "\"%s-%" PRIu32 "\"", md5,
                       content->n_parts);
    } else {
        (void)snprintf(ret_etag, OBJECT_ETAG_SIZE, "\"%s\"", md5);
    }
}

void object_format_version(uint64_t version,
                           char ret_version_id[OBJECT_VERSION_ID_SIZE])
{
    if (version == 0) {
        memcpy(ret_version_id, OBJECT_NULL_VERSION,
               sizeof(OBJECT_NULL_VERSION));
    } else {
        (void)snprintf(ret_version_id, OBJECT_VERSION_ID_SIZE, "%016" PRIx64,
                       version);
    }
}

bool object_parse_version(const char *version_id, uint64_t *ret_version)
{
    char canonical[OBJECT_VERSION_ID_SIZE];

    *ret_version = strtoull(version_id, nullptr, 16);
    object_format_version(*ret_version, canonical);
    return strcmp(version_id, canonical) == 0;
}

uint64_t object_new_version(uint64_t highest)
{
    uint64_t now_ns = (uint64_t)clock_real_ns();
    uint32_t random;

    random_fill(&random, sizeof random);
    return MAX(highest + 1, now_ns) + random % VERSION_JITTER;
}

static struct object_admission admission_of(const struct fs_info *info,
                                            const Gabion__S3__Object *record)
{
    const Gabion__S3__Admission *stored = record->admission;
    struct object_admission admission = {
        .is_of_s3 = stored != nullptr || record->n_headers > 0 ||
                    record->acl->explicit_grants || S_ISDIR(info->mode),
        .is_recorded = stored != nullptr,
        .mode = S_IRUSR,
        .uid = info->uid,
    };

    /* Without a stored mode, only a public grant shows what it was. With an
     * inherited POSIX ACL, the group class alone may have been able to read. */
    for (size_t i = 0; i < record->acl->n_grant; i++) {
        if (!info->has_xattrs || (info->mode & S_IRGRP) == 0) {
            admission.mode |=
                annotation_public_mode(record->acl->grant[i]) & S_IROTH;
        }
    }
    if (stored != nullptr) {
        admission.bucket_created_ns = stored->bucket_created_ns;
        admission.bucket_ino = stored->bucket_ino;
        admission.mode = stored->mode;
        admission.uid = stored->uid;
    }
    return admission;
}

void object_admit(struct arena *arena,
                  const struct bucket *bucket,
                  Gabion__S3__Object *record,
                  mode_t mode,
                  uid_t uid)
{
    Gabion__S3__Admission *admission =
        ARENA_NEW(arena, Gabion__S3__Admission, 1);

    gabion__s3__admission__init(admission);
    admission->bucket_created_ns = bucket_identity(bucket);
    admission->bucket_ino =
        admission->bucket_created_ns == 0 ? bucket->info.ino : 0;
    admission->mode = mode & ACCESSPERMS;
    admission->uid = uid;
    record->admission = admission;
}

void object_conceal_digests(struct object *object)
{
    const struct record_bytes file = { object->info.ino,
                                       object->info.content_version };

    format_etag(&no_content, file, object->etag);
    object->has_md5 = false;
    object->checksum = (struct s3_checksum){ 0 };
}

enum object_place object_place_in(const struct bucket *bucket)
{
    return bucket_has_versions(bucket) ? OBJECT_CURRENT : OBJECT_UNVERSIONED;
}

void object_identify(struct object *object,
                     const char *key,
                     enum object_place place)
{
    const struct object_claim *claim = &object->claim;

    object->version =
        S_ISDIR(object->info.mode) ? 0 : version_id_at(claim, key, place);
    object->is_delete_marker = claim->is_delete_marker && claim->is_intact &&
                               place == OBJECT_IN_HISTORY;
    object_format_version(object->version, object->version_id);
}

void object_describe_record(const struct fs_info *info,
                            const Gabion__S3__Object *record,
                            struct object *ret_object)
{
    const struct record_bytes file = { info->ino, info->content_version };
    const struct record_bytes origin = record_origin(record, file);
    const struct object_claim claim =
        version_id_claim(record, file, info->mode);
    const Gabion__S3__Content *content =
        claim.is_intact ? record->content : &no_content;
    bool is_folder = S_ISDIR(info->mode);

    *ret_object = (struct object){
        .size = is_folder ? record->folder_body.len : info->size,
        .mtime_ns = is_folder ? record->folder_mtime_ns : info->mtime_ns,
        .file_id = claim.is_intact && record->original_ino != 0
                       ? record->original_ino
                       : info->ino,
        .claim = claim,
        .admission = admission_of(info, record),
        .has_md5 = content->md5.len > 0,
        .owner = record->acl->owner,
        .storage_class = record->storage_class,
        .checksum = content_checksum(content),
        .info = *info,
    };
    ret_object->info.annotation = (struct fs_annotation){ 0 };
    format_etag(content, origin, ret_object->etag);
    object_identify(ret_object, "", OBJECT_UNVERSIONED);
}

/* Also gives a record to a file that a mount has created. */
static enum object_kind classify(struct arena *arena,
                                 const struct fs_info *info,
                                 Gabion__S3__Annotation *annotation)
{
    if (S_ISREG(info->mode)) {
        if (annotation->object == nullptr) {
            annotation->object = annotation_new_object(arena);
        }
        return OBJECT_FILE;
    }
    if (!S_ISDIR(info->mode)) {
        return OBJECT_NONE;
    }
    if (annotation->object != nullptr) {
        return OBJECT_FOLDER;
    }
    return annotation->is_implicit ? OBJECT_IMPLICIT_DIRECTORY
                                   : OBJECT_DIRECTORY;
}

enum object_kind object_describe(const struct fs_info *info,
                                 struct object *ret_object)
{
    Gabion__S3__Annotation *annotation;
    struct arena arena = { 0 };
    enum object_kind kind;

    if (annotation_decode(&arena, info->annotation, &annotation) != 0) {
        annotation = annotation_new(&arena);
    }
    kind = classify(&arena, info, annotation);
    if (kind == OBJECT_FILE || kind == OBJECT_FOLDER) {
        object_describe_record(info, annotation->object, ret_object);
    } else {
        *ret_object = (struct object){ .info = *info };
        ret_object->info.annotation = (struct fs_annotation){ 0 };
    }
    arena_close(&arena);
    return kind;
}

/* ------------------------------------------------------------------ lookup */

/* One lookup of an object, and its result. */
struct lookup {
    struct s3_request *request;
    struct object_name name;
    bool wants_reader;
    struct object *object;
    Gabion__S3__Annotation *annotation; /* contains `object->record` */
};

struct object_name object_name_of(const struct s3_request *request)
{
    return (struct object_name){
        .bucket = request->bucket,
        .key = request->key,
        .version_id = s3_param(request, "versionId"),
    };
}

enum s3_error object_check_name(struct s3_request *request,
                                struct object_name name,
                                uint64_t *ret_version)
{
    *ret_version = 0;
    if (name.version_id != nullptr &&
        !object_parse_version(name.version_id, ret_version)) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "Invalid version id specified");
    }
    return key_check(request, name.key);
}

static void close_reader(void *reader)
{
    fs_reader_close(reader);
}

/* Get the inode of a name, which is empty for the directory itself. Everything
 * is in the request's arena. `*ret_reader` is set if one is wanted. */
static int open_name(const struct lookup *lookup,
                     struct fs_name name,
                     struct fs_info *ret_info,
                     struct fs_reader **ret_reader)
{
    struct arena *arena = lookup->request->arena;
    struct client *client = lookup->request->store->client;
    int rc;

    if (name.name[0] == '\0' || !lookup->wants_reader) {
        rc = name.name[0] == '\0' ? fs_whole_stat(client, name.parent, ret_info)
                                  : fs_whole_lookup(client, name, ret_info);
        annotation_adopt(arena, ret_info);
        return rc;
    }
    rc = fs_reader_open(client, name, lookup->name.expected, ret_reader);
    if (rc == 0) {
        arena_defer(arena, close_reader, *ret_reader);
        *ret_info = *fs_reader_info(*ret_reader);
    }
    return rc;
}

/* Load the object at a path below `root`. Errors: -ENOENT */
static int load(struct lookup *lookup, uint64_t root, const char *path)
{
    struct arena *arena = lookup->request->arena;
    struct tree tree = { lookup->request->store->client, root };
    enum object_kind kind = key_is_folder(path) ? OBJECT_FOLDER : OBJECT_FILE;
    struct object *object = lookup->object;
    struct fs_reader *reader = nullptr;
    struct fs_info info = { 0 };
    struct fs_name name;
    int rc = tree_find_parent(tree, path, &name);

    if (rc == 0) {
        rc = open_name(lookup, name, &info, &reader);
    }
    if (rc == 0) {
        rc = annotation_decode(arena, info.annotation, &lookup->annotation);
    }
    if (rc != 0) {
        return rc == -ENOTDIR ? -ENOENT : rc;
    }
    if (classify(arena, &info, lookup->annotation) != kind) {
        return -ENOENT;
    }
    object_describe_record(&info, lookup->annotation->object, object);
    object->info = info;
    object->record = lookup->annotation->object;
    object->content = object->record->content;
    if (!object->claim.is_intact) {
        object->content = &no_content;
        record_drop_content_headers(object->record);
    }
    object_identify(object, lookup->name.key,
                    root == lookup->name.bucket->info.ino
                        ? object_place_in(lookup->name.bucket)
                        : OBJECT_IN_HISTORY);
    object->directory = root == lookup->name.bucket->info.ino ? name.parent : 0;
    object->reader = reader;
    return 0;
}

static int load_current(struct lookup *lookup)
{
    return load(lookup, lookup->name.bucket->info.ino, lookup->name.key);
}

static struct history_cursor *open_history(const struct lookup *lookup)
{
    return history_open_key(lookup->request->arena, lookup->request->store,
                            lookup->name.bucket, lookup->name.key);
}

static int load_entry(struct lookup *lookup, const struct history_entry *entry)
{
    char path[HISTORY_NAME_SIZE];
    uint64_t index;
    int rc = bucket_find_reserved(lookup->request->store,
                                  lookup->name.bucket->info.ino,
                                  HISTORY_DIRECTORY, &index);

    history_name_path(entry->key, entry->position, path);
    return rc != 0 ? rc : load(lookup, index, path);
}

/* Load the current file, or else the delete marker that has replaced it. */
static int load_latest(struct lookup *lookup)
{
    const struct history_entry *newest;
    int rc = load_current(lookup);

    if (rc != -ENOENT || !bucket_has_versions(lookup->name.bucket)) {
        return rc;
    }
    rc = history_next(open_history(lookup), &newest);
    if (rc != 0) {
        return rc;
    }
    return newest != nullptr && newest->object.is_delete_marker
               ? load_entry(lookup, newest)
               : -ENOENT;
}

static int load_version(struct lookup *lookup, uint64_t version)
{
    const struct history_entry *entry;
    int rc = load_current(lookup);

    if (rc == 0 ? lookup->object->version == version : rc != -ENOENT) {
        return rc;
    }
    rc = history_find(open_history(lookup), lookup->name.key, version,
                      rc == 0 ? lookup->object : nullptr, &entry);
    if (rc == 0) {
        rc = load_entry(lookup, entry);
    }
    if (rc == -ENOENT && version == 0) {
        /* A new null version may just have replaced the one in the history. */
        rc = load_current(lookup);
    }
    return rc == 0 && lookup->object->version != version ? -ENOENT : rc;
}

/* As load_version(). Root can give any version id to a file on a mount, so a
 * locked entry takes precedence over a file that is not locked. */
static int load_version_or_locked(struct lookup *lookup, uint64_t version)
{
    struct history_cursor *history;
    const struct history_entry *entry;
    int found_rc = load_version(lookup, version);
    int rc;

    if (lookup->name.bucket->settings->object_lock == nullptr ||
        (found_rc == 0 && lookup->object->info.is_retained)) {
        return found_rc;
    }
    history = open_history(lookup);
    while ((rc = history_next(history, &entry)) == 0 && entry != nullptr &&
           entry->position >= version_id_lowest_position(version)) {
        if (entry->object.version == version &&
            entry->object.info.is_retained) {
            return load_entry(lookup, entry);
        }
    }
    return rc != 0 ? rc : found_rc;
}

static enum s3_error look_up(struct lookup *lookup)
{
    bool is_latest = lookup->name.version_id == nullptr;
    uint64_t version;
    enum s3_error error =
        object_check_name(lookup->request, lookup->name, &version);
    int rc;

    *lookup->object = (struct object){ 0 };
    if (error != S3_OK) {
        return error;
    }
    rc = is_latest ? load_latest(lookup)
                   : load_version_or_locked(lookup, version);
    if (rc == 0 && lookup->object->is_delete_marker) {
        return is_latest ? S3_NO_SUCH_KEY : S3_METHOD_NOT_ALLOWED;
    }
    if (rc == 0) {
        return S3_OK;
    }
    *lookup->object = (struct object){ 0 };
    if (rc == -ENOENT) {
        return is_latest ? S3_NO_SUCH_KEY : S3_NO_SUCH_VERSION;
    }
    return s3_fail_errno(lookup->request, rc);
}

enum s3_error object_stat(struct s3_request *request,
                          struct object_name name,
                          struct object *ret_object)
{
    return look_up(&(struct lookup){
        .request = request,
        .name = name,
        .object = ret_object,
    });
}

enum s3_error object_open(struct s3_request *request,
                          struct object_name name,
                          struct object *ret_object)
{
    return look_up(&(struct lookup){
        .request = request,
        .name = name,
        .wants_reader = true,
        .object = ret_object,
    });
}

int object_read(const struct object *object,
                uint64_t offset,
                void *data,
                size_t size)
{
    if (size == 0) {
        return 0;
    }
    if (object->reader != nullptr) {
        return fs_reader_read(object->reader, offset, data, size);
    }
    if (offset > object->record->folder_body.len ||
        size > object->record->folder_body.len - offset) {
        return -EINVAL;
    }
    memcpy(data, object->record->folder_body.data + offset, size);
    return 0;
}

enum s3_error object_update(struct s3_request *request,
                            struct object_name name,
                            object_edit_cb *edit,
                            void *context,
                            struct object *ret_object)
{
    struct lookup lookup = {
        .request = request,
        .name = name,
        .object = ret_object,
    };

    for (unsigned i = 0; i < STORE_ATTEMPTS_MAX; i++) {
        enum s3_error error = look_up(&lookup);
        struct fs_info before = ret_object->info;
        int rc;

        if (error == S3_OK) {
            error = edit(request, ret_object, context);
        }
        if (error != S3_OK) {
            return error;
        }
        /* The mode of a directory governs other objects than its folder. */
        rc = annotation_replace(
            request->store->client, &before, lookup.annotation,
            S_ISDIR(before.mode) ? before.mode : ret_object->info.mode);
        if (!store_is_conflict(rc)) {
            return s3_fail_errno(request, rc);
        }
    }
    return S3_OPERATION_ABORTED;
}

enum s3_error object_make_cold(struct s3_request *request,
                               struct object_name name,
                               const struct object *object,
                               uint32_t storage_class)
{
    struct object now;
    struct lookup lookup = { .request = request, .name = name, .object = &now };
    enum s3_error error = look_up(&lookup);
    int rc;

    if (error != S3_OK) {
        return error;
    }
    if (now.info.ino != object->info.ino ||
        now.info.content_version != object->info.content_version) {
        return S3_PRECONDITION_FAILED;
    }
    assert(now.record != nullptr);
    now.record->storage_class = storage_class;
    rc = fs_whole_make_cold(
        request->store->client, &now.info,
        annotation_encode(request->arena, lookup.annotation));
    return store_is_conflict(rc) ? S3_PRECONDITION_FAILED
                                 : s3_fail_errno(request, rc);
}
