/* CreateMultipartUpload and AbortMultipartUpload. */
#include "gateway/multipart/handlers.h"
#include "gateway/multipart/upload.h"
#include "gateway/object/expiration.h"
#include "gateway/object/metadata.h"
#include "gateway/protocol/reply.h"
#include "gateway/store/key.h"

/* Record which checksum the parts and the object will have. */
static enum s3_error parse_checksum(struct s3_request *request,
                                    Gabion__S3__Content *content)
{
    const char *name = s3_header(request, "x-amz-checksum-algorithm");
    const char *type_name = s3_header(request, "x-amz-checksum-type");
    enum s3_checksum_algorithm algorithm;
    enum s3_checksum_type type;

    if (name == nullptr) {
        return type_name == nullptr
                   ? S3_OK
                   : s3_fail(request, S3_INVALID_REQUEST,
                             "x-amz-checksum-type needs a checksum algorithm.");
    }
    algorithm = s3_checksum_by_name(name);
    if (algorithm == S3_CHECKSUM_NONE) {
        return s3_fail(request, S3_INVALID_REQUEST,
                       "The checksum algorithm '%s' is not supported.", name);
    }
    if (s3_checksum_choose_type(algorithm, type_name, &type) != 0) {
        return s3_fail(request, S3_INVALID_REQUEST,
                       "The checksum type '%s' cannot be used with %s.",
                       type_name, name);
    }
    content->checksum_algorithm = algorithm;
    content->checksum_type = type;
    return S3_OK;
}

static enum s3_error reply_created(struct s3_request *request,
                                   const Gabion__S3__Content *content,
                                   struct upload_id id)
{
    char text[UPLOAD_ID_TEXT_SIZE];
    struct xml_writer xml;

    if (content->checksum_algorithm != S3_CHECKSUM_NONE) {
        http_set_header(request->http, "x-amz-checksum-algorithm",
                        s3_checksum_name(content->checksum_algorithm));
        http_set_header(request->http, "x-amz-checksum-type",
                        s3_checksum_type_name(content->checksum_type));
    }
    expiration_reply_upload(request, request->time_ns);
    upload_id_format(id, text);
    xml_begin(&xml, request->arena, "InitiateMultipartUploadResult");
    xml_add(&xml, "Bucket", request->bucket->name);
    xml_add(&xml, "Key", request->key);
    xml_add(&xml, "UploadId", text);
    return s3_reply_xml(request, &xml);
}

enum s3_error handle_create_multipart_upload(struct s3_request *request)
{
    struct upload_id id;
    struct put put;
    enum s3_error error = metadata_parse(request, &put);

    if (error != S3_OK) {
        return error;
    }
    if (key_is_folder(request->key)) {
        return s3_fail(
            request, S3_INVALID_OBJECT_NAME,
            "A key that ends in a slash cannot be uploaded in parts.");
    }
    error = parse_checksum(request, put.record->content);
    if (error == S3_OK) {
        error = upload_create(request, &put, &id);
    }
    return error == S3_OK ? reply_created(request, put.record->content, id)
                          : error;
}

enum s3_error handle_abort_multipart_upload(struct s3_request *request)
{
    struct fs_mutex *mutex;
    struct upload upload;
    enum s3_error error = upload_find_and_lock(request, &upload, &mutex);

    if (error != S3_OK) {
        return error;
    }
    error = upload_error(request, upload_end(request->store->client, &upload));
    fs_whole_unlock(mutex);
    if (error != S3_OK) {
        return error;
    }
    upload_prune(request);
    return s3_reply_empty(request, 204);
}
