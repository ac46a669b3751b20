/* CompleteMultipartUpload.
 *
 * Under the upload's lock, the handler builds a nameless file that shares the
 * extents of the parts, commits it to the key, and ends the upload. A gateway
 * that is killed before the commit has changed nothing. After the commit, the
 * object carries the id of the upload. A repeated request recognizes it by
 * that, ends the upload if it is still open, and gets the same response. */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "common/log.h"

#include "gateway/access/access.h"
#include "gateway/auth/payload.h"
#include "gateway/bucket/page.h"
#include "gateway/multipart/handlers.h"
#include "gateway/multipart/manifest.h"
#include "gateway/multipart/totals.h"
#include "gateway/object/expiration.h"
#include "gateway/object/metadata.h"
#include "gateway/protocol/reply.h"
#include "gateway/store/content.h"

/* The number of parts to append between two calls of s3_keep_alive(). */
constexpr unsigned N_PARTS_PER_STEP = 256;

/* How often the parts are read while they are being replaced. */
constexpr unsigned ATTEMPTS_MAX = 4;

struct completion {
    struct s3_request *request; /* borrowed */
    struct upload_id id;
    struct manifest manifest;
    uint8_t md5[DIGEST_MD5_SIZE]; /* of the manifest */
    struct object object;         /* the result */
};

static bool has_bytes(ProtobufCBinaryData field, const void *data, size_t size)
{
    return field.len == size && memcmp(field.data, data, size) == 0;
}

/* Find the object that an earlier request has made of the same parts.
 * Errors: S3_NO_SUCH_UPLOAD the key has no such object */
static enum s3_error find_earlier_result(struct completion *completion)
{
    struct s3_request *request = completion->request;
    struct object_name name = { .bucket = request->bucket,
                                .key = request->key };
    const Gabion__S3__Content *content;
    enum s3_error error = object_stat(request, name, &completion->object);

    if (error != S3_OK) {
        return error == S3_NO_SUCH_KEY ? S3_NO_SUCH_UPLOAD : error;
    }
    content = completion->object.content;
    if (!has_bytes(content->upload_id, completion->id.bytes, UPLOAD_ID_SIZE) ||
        !has_bytes(content->md5, completion->md5, DIGEST_MD5_SIZE)) {
        return S3_NO_SUCH_UPLOAD;
    }
    return S3_OK;
}

static Gabion__S3__Content *describe_content(struct completion *completion,
                                             const struct part_list *list,
                                             const struct s3_checksum *checksum)
{
    struct arena *arena = completion->request->arena;
    Gabion__S3__Content *content = annotation_new_object(arena)->content;
    struct content_part *parts =
        ARENA_NEW(arena, struct content_part, list->n_parts);

    for (size_t i = 0; i < list->n_parts; i++) {
        parts[i].size = list->parts[i].size;
        parts[i].checksum = list->parts[i].checksum;
    }
    content_set_md5(arena, content, completion->md5);
    content_set_checksum(arena, content, checksum);
    content_set_parts(arena, content, parts, (uint32_t)list->n_parts);
    content->upload_id =
        (ProtobufCBinaryData){ UPLOAD_ID_SIZE, completion->id.bytes };
    return content;
}

/* Errors: -ESTALE a part has been replaced since it was listed */
static int append_parts(struct s3_request *request,
                        struct fs_draft *draft,
                        const struct part_list *list)
{
    struct fs_range *ranges =
        ARENA_NEW(request->arena, struct fs_range, list->n_parts);
    int rc = 0;

    for (size_t i = 0; i < list->n_parts; i++) {
        ranges[i] = (struct fs_range){
            .ino = list->parts[i].ino,
            .content_version = list->parts[i].content_version,
            .length = list->parts[i].size,
        };
    }
    for (size_t i = 0; rc == 0 && i < list->n_parts; i += N_PARTS_PER_STEP) {
        s3_keep_alive(request);
        rc = fs_draft_append(draft, ranges + i,
                             MIN(list->n_parts - i, N_PARTS_PER_STEP));
    }
    return rc;
}

/* Check the parts, and put the object together in `put`.
 * Errors: S3_OPERATION_ABORTED a part was replaced meanwhile */
static enum s3_error assemble(struct completion *completion,
                              const struct upload *upload,
                              struct put *put)
{
    struct s3_request *request = completion->request;
    struct s3_checksum checksum;
    struct part_list list;
    int rc = part_read_list(request->arena, request->store->client, upload, 0,
                            PART_NUMBER_MAX, &list);
    enum s3_error error = upload_error(request, rc);

    if (error == S3_OK) {
        error = manifest_select(request, &completion->manifest, &list);
    }
    if (error == S3_OK) {
        error = totals_check(request, upload, &list, &checksum);
    }
    if (error == S3_OK) {
        error = upload_begin_object(request, upload, put);
    }
    if (error != S3_OK) {
        return error;
    }
    put->record->content = describe_content(completion, &list, &checksum);
    metadata_reply_encryption(request, fs_draft_policy(put->draft));
    rc = append_parts(request, put->draft, &list);
    return rc == -ESTALE ? S3_OPERATION_ABORTED : upload_error(request, rc);
}

static enum s3_error make_object(struct completion *completion,
                                 const struct upload *upload)
{
    struct s3_request *request = completion->request;
    uint64_t version = metadata_announce_version(request);
    enum s3_error error = S3_OPERATION_ABORTED;

    for (unsigned i = 0; error == S3_OPERATION_ABORTED && i < ATTEMPTS_MAX;
         i++) {
        Gabion__S3__Object record = *upload->record->object;
        struct put put = {
            .key = request->key,
            .condition = metadata_parse_condition(request),
            .record = &record,
            .announced_version = version,
            .mode = upload->record->mode,
            .uid = upload->info.uid,
            .gid = upload->info.gid,
            .upload = upload->info.ino,
            .retention = { .mode = upload->record->lock_mode,
                           .hold = upload->record->legal_hold,
                           .until_ms = upload->record->lock_until_ms },
        };

        error = assemble(completion, upload, &put);
        if (error == S3_OK) {
            return access_commit(request, &put, &completion->object);
        }
    }
    return error;
}

static enum s3_error complete(struct completion *completion)
{
    struct s3_request *request = completion->request;
    struct fs_mutex *mutex;
    struct upload upload;
    enum s3_error error = upload_find_and_lock(request, &upload, &mutex);
    int rc = 0;

    if (error != S3_OK) {
        return error == S3_NO_SUCH_UPLOAD ? find_earlier_result(completion)
                                          : error;
    }
    error = find_earlier_result(completion);
    if (error == S3_NO_SUCH_UPLOAD) {
        error = make_object(completion, &upload);
        metadata_withdraw_version(request);
    }
    if (error == S3_OK) {
        expiration_reply(request, &completion->object, upload.record->object);
        rc = upload_end(request->store->client, &upload);
    }
    fs_whole_unlock(mutex);
    if (error == S3_OK && rc == 0) {
        upload_prune(request);
    }
    if (rc != 0 && rc != -ENOENT) {
        log_warn("cannot end a completed upload request=%s error=\"%s\"",
                 request->id, err_text(rc));
    }
    return error;
}

static const char *object_url(const struct s3_request *request)
{
    const char *host = http_header(request->http, "host");

    if (host == nullptr) {
        return request->http->path;
    }
    return arena_printf(request->arena, "%s://%s%s",
                        request->is_secure ? "https" : "http", host,
                        request->http->path);
}

static enum s3_error reply(struct s3_request *request,
                           const struct object *object)
{
    struct xml_writer xml;

    metadata_reply_new_version(request, object);
    xml_begin(&xml, request->arena, "CompleteMultipartUploadResult");
    xml_add(&xml, "Location", object_url(request));
    xml_add(&xml, "Bucket", request->bucket->name);
    xml_add(&xml, "Key", request->key);
    xml_add(&xml, "ETag", object->etag);
    metadata_write_checksum(&xml, &object->checksum);
    xml_add(&xml, "ChecksumType", metadata_checksum_type(&object->checksum));
    return s3_reply_xml(request, &xml);
}

enum s3_error handle_complete_multipart_upload(struct s3_request *request)
{
    struct completion completion = { .request = request };
    const struct xml_node *root;
    enum s3_error error;
    int rc;

    if (!upload_id_parse(page_param(request, "uploadId"), &completion.id)) {
        return S3_NO_SUCH_UPLOAD;
    }
    error = payload_read_xml(request, "CompleteMultipartUpload", &root);
    if (error == S3_OK) {
        error = manifest_parse(request, root, &completion.manifest);
    }
    if (error != S3_OK) {
        return error;
    }
    rc = manifest_md5(&completion.manifest, completion.md5);
    error = rc == 0 ? complete(&completion) : s3_fail_errno(request, rc);
    return error == S3_OK ? reply(request, &completion.object) : error;
}
