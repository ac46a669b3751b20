#include "gateway/multipart/upload.h"

#include <errno.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "common/log.h"
#include "common/object/policy.h"
#include "common/random.h"

#include "gateway/access/access.h"
#include "gateway/auth/users.h"
#include "gateway/bucket/page.h"
#include "gateway/bucket/upload_dirs.h"
#include "gateway/object/metadata.h"
#include "gateway/object/storage_class.h"
#include "gateway/store/prefix_load.h"
#include "gateway/store/protection.h"
#include "gateway/store/tree.h"

int upload_from_entry(struct arena *arena,
                      uint64_t directory,
                      const struct fs_list_entry *entry,
                      struct upload *ret_upload)
{
    struct fs_annotation *bytes = &ret_upload->info.annotation;
    Gabion__S3__Annotation *annotation;
    int rc;

    *ret_upload = (struct upload){
        .name = { directory, arena_strdup(arena, entry->name) },
        .info = entry->info,
    };
    bytes->data =
        bytes->size > 0
            ? (const uint8_t *)arena_copy(arena, bytes->data, bytes->size)
            : nullptr;
    if (!upload_name_parse(entry->name, &ret_upload->id) ||
        !S_ISDIR(entry->info.mode)) {
        return -ENOENT;
    }
    rc = annotation_decode(arena, *bytes, &annotation);
    if (rc == 0) {
        ret_upload->record = annotation->upload;
    }
    return rc;
}

int upload_read(struct arena *arena,
                struct client *client,
                struct fs_name name,
                struct upload *ret_upload)
{
    struct fs_list_entry entry = { .name = name.name };
    int rc = fs_whole_lookup(client, name, &entry.info);

    *ret_upload = (struct upload){ .name = name };
    if (rc == 0) {
        rc = upload_from_entry(arena, name.parent, &entry, ret_upload);
    }
    fs_info_clear(&entry.info);
    return rc;
}

int upload_lock(struct arena *arena,
                struct client *client,
                struct upload *upload,
                struct fs_mutex **ret_mutex)
{
    int rc = fs_whole_lock(client, upload->info.ino, 0, true, ret_mutex);

    if (rc != 0) {
        return rc;
    }
    rc = upload_read(arena, client, upload->name, upload);
    if (rc != 0) {
        fs_whole_unlock(*ret_mutex);
    }
    return rc;
}

int upload_end(struct client *client, const struct upload *upload)
{
    struct fs_annotate change = { .expected = upload->info.annotation };
    int rc = 0;

    if (upload->record != nullptr) {
        rc = fs_whole_annotate(client, upload->info.ino, &change);
    }
    if (rc != 0) {
        return rc == FS_CONDITION_FAILED ? -ENOENT : rc;
    }
    rc = upload_dirs_remove(client, upload->name, upload->info.ino);
    if (rc != 0) {
        log_warn("cannot remove the parts of an upload name=%s error=\"%s\"",
                 upload->name.name, err_text(rc));
    }
    return 0;
}

void upload_prune(const struct s3_request *request)
{
    bucket_prune_reserved(request->store, request->bucket->info.ino,
                          UPLOAD_DIRS_NAME);
}

/* Get the directory of the request's key, or if that does not exist yet, the
 * ancestor whose policy it will have. Its `policy` is that for the object,
 * which `encrypts` or the bucket may demand to be encrypted.
 * Errors: -ENOENT the bucket is gone */
static int stat_key_directory(const struct s3_request *request,
                              const Gabion__S3__Object *record,
                              bool encrypts,
                              struct fs_info *ret_info)
{
    struct tree tree = { request->store->client, request->bucket->info.ino };
    int rc = tree_stat_nearest(tree, request->key, ret_info);

    if (rc == 0 && record->storage_class != STORAGE_CLASS_STANDARD) {
        ret_info->policy = policy_cold(ret_info->policy);
    }
    if (encrypts || request->bucket->settings->encrypts) {
        ret_info->policy =
            fs_whole_encrypted_policy(tree.client, ret_info->policy);
    }
    return rc;
}

static struct fs_annotation encode_record(const struct s3_request *request,
                                          const struct put *put)
{
    Gabion__S3__Annotation annotation = *annotation_new(request->arena);
    Gabion__S3__Upload record;

    gabion__s3__upload__init(&record);
    record.key = arena_strdup(request->arena, put->key);
    record.object = put->record;
    record.initiator = request->user != nullptr ? request->user->id : 0;
    record.initiated_ns = request->time_ns;
    record.mode = put->mode;
    record.lock_mode = put->retention.mode;
    record.lock_until_ms = put->retention.until_ms;
    record.legal_hold = put->retention.hold;
    annotation.upload = &record;
    return annotation_encode(request->arena, &annotation);
}

static int make_directory(struct s3_request *request,
                          const struct put *put,
                          struct upload_id id)
{
    struct upload_name text = upload_name_of(put->key, id);
    struct fs_name name = { .name = text.text };
    struct fs_properties properties = {
        .mode = 0700,
        .uid = put->uid,
        .gid = put->gid,
        .annotation = encode_record(request, put),
    };
    struct fs_placement placement = { 0 };
    uint64_t nearest;
    struct fs_info directory;
    int rc =
        stat_key_directory(request, put->record, put->encrypts, &directory);

    if (rc == 0) {
        rc = put_find_slot(request, put->key, &nearest, &placement.slot);
        rc = rc == -ENOTDIR ? 0 : rc; /* only the completion fails for that */
    }
    if (rc == 0) {
        rc = bucket_make_reserved(request->store, request->bucket,
                                  UPLOAD_DIRS_NAME, &name.parent);
    }
    if (rc != 0) {
        return rc;
    }
    metadata_reply_encryption(request, directory.policy);
    placement.policy = directory.policy;
    return fs_whole_mkdir(request->store->client, name, &properties, &placement,
                          nullptr);
}

enum s3_error upload_create(struct s3_request *request,
                            const struct put *put,
                            struct upload_id *ret_id)
{
    int rc = -ENOENT;

    *ret_id = upload_id_new(request->time_ns, random_id());

    /* Either directory on the way may be removed for being empty. */
    for (unsigned i = 0; rc == -ENOENT && i < STORE_ATTEMPTS_MAX; i++) {
        rc = make_directory(request, put, *ret_id);
    }
    return rc == -ENOENT ? S3_NO_SUCH_BUCKET : s3_fail_errno(request, rc);
}

enum s3_error upload_error(struct s3_request *request, int rc)
{
    return rc == -ENOENT ? S3_NO_SUCH_UPLOAD : s3_fail_errno(request, rc);
}

enum s3_error upload_find(struct s3_request *request, struct upload *ret_upload)
{
    struct upload_name text;
    struct fs_name name;
    struct upload_id id;
    int rc;

    if (!upload_id_parse(page_param(request, "uploadId"), &id)) {
        return S3_NO_SUCH_UPLOAD;
    }
    text = upload_name_of(request->key, id);
    name = (struct fs_name){ .name = text.text };
    rc = bucket_find_reserved(request->store, request->bucket->info.ino,
                              UPLOAD_DIRS_NAME, &name.parent);
    if (rc == 0) {
        rc = upload_read(request->arena, request->store->client, name,
                         ret_upload);
    }
    if (rc != 0) {
        return upload_error(request, rc);
    }
    /* The name contains only the start of the key. */
    if (ret_upload->record == nullptr ||
        strcmp(ret_upload->record->key, request->key) != 0) {
        return S3_NO_SUCH_UPLOAD;
    }
    return access_check_upload(request, ret_upload->record->initiator);
}

enum s3_error upload_find_and_lock(struct s3_request *request,
                                   struct upload *ret_upload,
                                   struct fs_mutex **ret_mutex)
{
    enum s3_error error = upload_find(request, ret_upload);
    int rc;

    if (error != S3_OK) {
        return error;
    }
    rc = upload_lock(request->arena, request->store->client, ret_upload,
                     ret_mutex);
    if (rc == 0 && ret_upload->record == nullptr) {
        fs_whole_unlock(*ret_mutex);
        return S3_NO_SUCH_UPLOAD;
    }
    return upload_error(request, rc);
}

static void free_draft(void *draft)
{
    fs_draft_free(draft);
}

enum s3_error upload_begin_part(struct s3_request *request,
                                const struct upload *upload,
                                struct put *put)
{
    struct client *client = request->store->client;
    struct fs_info directory;
    int rc =
        stat_key_directory(request, upload->record->object,
                           protection_is_encrypted(&upload->info), &directory);

    prefix_load_add(request->store->prefixes, request->bucket->info.ino,
                    request->key);
    put->upload = upload->info.ino;
    put->slot = ino_slot(upload->info.ino);
    put->uid = upload->info.uid;
    put->gid = upload->info.gid;
    if (rc == 0) {
        rc = fs_draft_new(client, upload->info.ino, &put->draft);
    }
    if (rc != 0) {
        return upload_error(request, rc);
    }
    arena_defer(request->arena, free_draft, put->draft);
    if (protection_is_encrypted(&directory)) {
        rc = protection_encrypt_draft(client, put->draft);
    }
    return upload_error(request, rc);
}

enum s3_error upload_begin_object(struct s3_request *request,
                                  const struct upload *upload,
                                  struct put *put)
{
    struct fs_info directory;
    enum s3_error error;
    int rc =
        stat_key_directory(request, upload->record->object,
                           protection_is_encrypted(&upload->info), &directory);

    if (rc != 0) {
        return upload_error(request, rc);
    }
    put->encrypts = protection_is_encrypted(&directory);
    if (ino_realm(directory.ino) != ino_realm(upload->info.ino) ||
        directory.policy != upload->info.policy) {
        return put_begin(request, put);
    }
    error = upload_begin_part(request, upload, put);
    return error != S3_OK ? error
                          : s3_fail_errno(request, put_follow_class(put));
}

enum s3_checksum_algorithm upload_checksum_algorithm(
    const struct upload *upload)
{
    return upload->record->object->content->checksum_algorithm;
}

enum s3_checksum_type upload_checksum_type(const struct upload *upload)
{
    return upload->record->object->content->checksum_type;
}

void upload_add_xml(struct xml_writer *xml,
                    struct s3_request *request,
                    const struct upload *upload)
{
    const Gabion__S3__Upload *record = upload->record;
    enum s3_checksum_algorithm algorithm = upload_checksum_algorithm(upload);

    access_write_owner(xml, "Initiator",
                       access_owner_name(request, record->initiator));
    access_write_owner(xml, "Owner",
                       access_owner_name(request, record->object->acl->owner));
    xml_add(xml, "StorageClass",
            storage_class_name(record->object->storage_class));
    if (algorithm != S3_CHECKSUM_NONE) {
        xml_add(xml, "ChecksumAlgorithm", s3_checksum_name(algorithm));
        xml_add(xml, "ChecksumType",
                s3_checksum_type_name(upload_checksum_type(upload)));
    }
}
