/* CopyObject. The copy shares the source's extents where it can, and inherits
 * its ETag, checksum and parts, so that no byte needs to be read. */
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/object/copy_source.h"
#include "gateway/object/expiration.h"
#include "gateway/object/handlers.h"
#include "gateway/object/metadata.h"
#include "gateway/object/tags.h"
#include "gateway/protocol/reply.h"

struct copy {
    struct copy_source source;
    struct put put;
    bool replaces_headers;
    bool replaces_tags;
    enum s3_checksum_algorithm algorithm; /* requested for the copy, or none */
};

static enum s3_error parse_directive(struct s3_request *request,
                                     const char *name,
                                     bool *ret_replaces)
{
    const char *directive = s3_header(request, name);

    *ret_replaces = directive != nullptr && strcmp(directive, "REPLACE") == 0;
    if (directive != nullptr && !*ret_replaces &&
        strcmp(directive, "COPY") != 0) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "%s must be COPY or REPLACE.", name);
    }
    return S3_OK;
}

static enum s3_error parse_options(struct s3_request *request,
                                   struct copy *copy)
{
    const char *algorithm = s3_header(request, "x-amz-checksum-algorithm");
    enum s3_error error = parse_directive(request, "x-amz-metadata-directive",
                                          &copy->replaces_headers);

    if (error == S3_OK) {
        error = parse_directive(request, "x-amz-tagging-directive",
                                &copy->replaces_tags);
    }
    if (error != S3_OK || algorithm == nullptr) {
        return error;
    }
    copy->algorithm = s3_checksum_by_name(algorithm);
    if (copy->algorithm == S3_CHECKSUM_NONE) {
        return s3_fail(request, S3_INVALID_REQUEST,
                       "\"%s\" is not a checksum algorithm.", algorithm);
    }
    return S3_OK;
}

/* Whether the request would replace an object by an identical one. */
static bool is_pointless(const struct s3_request *request,
                         const struct copy *copy)
{
    const struct object_name *source = &copy->source.name;

    return source->bucket->info.ino == request->bucket->info.ino &&
           strcmp(source->key, request->key) == 0 &&
           source->version_id == nullptr && !copy->replaces_headers &&
           !copy->replaces_tags && !fs_retention_is_set(&copy->put.retention) &&
           copy->algorithm == S3_CHECKSUM_NONE &&
           s3_header(request, "x-amz-storage-class") == nullptr &&
           !copy->put.encrypts;
}

/* Set the headers, tags and ACL of the copy. The ACL is never inherited. */
static enum s3_error describe_copy(struct s3_request *request,
                                   struct copy *copy)
{
    const Gabion__S3__Object *source = copy->source.object.record;
    Gabion__S3__Object *record = copy->put.record;
    struct tags tags = { source->tags, source->n_tags };
    enum s3_error error = S3_OK;

    if (is_pointless(request, copy)) {
        return s3_fail(request, S3_INVALID_REQUEST,
                       "An object can be copied to itself only to change its "
                       "metadata, tags, checksum or encryption.");
    }
    if (copy->replaces_headers) {
        error = metadata_parse_headers(request, record);
    } else {
        metadata_copy_headers(request->arena, &copy->source.object,
                              copy->source.name.key, record);
    }
    if (error == S3_OK && copy->replaces_tags) {
        error = tags_parse_header(request, &tags);
    }
    record->tags = tags.pairs;
    record->n_tags = tags.n_pairs;
    return error != S3_OK ? error : access_new_object(request, &copy->put);
}

static enum s3_error copy_into_folder(struct s3_request *request,
                                      struct copy *copy)
{
    /* One byte too many lets put_write() refuse a larger source. */
    uint8_t body[PUT_FOLDER_SIZE_MAX + 1];
    const struct object *source = &copy->source.object;
    size_t size = source->size < sizeof(body) ? source->size : sizeof(body);
    int rc = object_read(source, 0, body, size);

    return rc != 0 ? s3_fail_errno(request, rc)
                   : put_write(request, &copy->put, body, size);
}

static enum s3_error copy_content(struct s3_request *request, struct copy *copy)
{
    const struct object *source = &copy->source.object;
    Gabion__S3__Content *content = copy->put.record->content;
    struct range all = { 0, source->size };
    enum s3_error error =
        copy->put.draft != nullptr
            ? copy_source_append(request, &copy->source, all, copy->put.draft)
            : copy_into_folder(request, copy);

    if (error != S3_OK) {
        return error;
    }
    if (copy->algorithm != S3_CHECKSUM_NONE &&
        (copy->algorithm != source->checksum.algorithm ||
         source->checksum.n_parts > 0)) {
        return copy_source_digest(request, &copy->source, all, copy->algorithm,
                                  content);
    }
    *content = *source->content;
    content->upload_id = (ProtobufCBinaryData){ 0 };
    return S3_OK;
}

static enum s3_error reply(struct s3_request *request,
                           const struct object *object)
{
    struct xml_writer xml;

    metadata_reply_new_version(request, object);
    xml_begin(&xml, request->arena, "CopyObjectResult");
    xml_add_date(&xml, "LastModified", object->mtime_ns);
    xml_add(&xml, "ETag", object->etag);
    metadata_write_checksum(&xml, &object->checksum);
    xml_add(&xml, "ChecksumType", metadata_checksum_type(&object->checksum));
    return s3_reply_xml(request, &xml);
}

enum s3_error handle_copy_object(struct s3_request *request)
{
    struct copy copy = { 0 };
    struct object object;
    enum s3_error error = metadata_new_put(request, &copy.put);

    if (error == S3_OK) {
        error = parse_options(request, &copy);
    }
    if (error == S3_OK) {
        error = copy_source_open(request, &copy.source);
    }
    if (error == S3_OK) {
        error = describe_copy(request, &copy);
    }
    if (error == S3_OK) {
        error = put_begin(request, &copy.put);
    }
    if (error == S3_OK && copy.put.draft != nullptr) {
        metadata_reply_encryption(request, fs_draft_policy(copy.put.draft));
    }
    if (error == S3_OK) {
        copy.put.announced_version = metadata_announce_version(request);
        error = copy_content(request, &copy);
    }
    if (error == S3_OK) {
        error = access_commit(request, &copy.put, &object);
    }
    metadata_withdraw_version(request);
    if (error != S3_OK) {
        return error;
    }
    expiration_reply(request, &object, copy.put.record);
    return reply(request, &object);
}
