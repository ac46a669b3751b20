/* UploadPart and UploadPartCopy. */
#include <inttypes.h>
#include <string.h>

#include "common/bounds.h"

#include "gateway/auth/payload.h"
#include "gateway/bucket/page.h"
#include "gateway/http/text.h"
#include "gateway/multipart/handlers.h"
#include "gateway/multipart/part.h"
#include "gateway/object/body.h"
#include "gateway/object/copy_source.h"
#include "gateway/object/metadata.h"
#include "gateway/protocol/encoding.h"
#include "gateway/protocol/reply.h"

/* A part that is being written. */
struct incoming_part {
    struct upload upload;
    uint32_t number;
    struct put put; /* without a key */
};

static enum s3_error begin_part(struct s3_request *request,
                                struct incoming_part *ret_part)
{
    uint64_t number;
    enum s3_error error;

    *ret_part = (struct incoming_part){
        .put.record = annotation_new_object(request->arena),
    };
    if (!decimal_parse(page_param(request, "partNumber"), PART_NUMBER_MAX,
                       &number) ||
        number == 0) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "The part number must be from 1 to %u.",
                       PART_NUMBER_MAX);
    }
    ret_part->number = (uint32_t)number;
    error = upload_find(request, &ret_part->upload);
    if (error != S3_OK) {
        return error;
    }
    error = upload_begin_part(request, &ret_part->upload, &ret_part->put);
    if (error == S3_OK) {
        metadata_reply_encryption(request,
                                  fs_draft_policy(ret_part->put.draft));
    }
    return error;
}

enum s3_error handle_upload_part(struct s3_request *request)
{
    struct incoming_part incoming;
    struct part part;
    enum s3_error error = begin_part(request, &incoming);

    if (error == S3_OK) {
        error =
            payload_begin(request, upload_checksum_algorithm(&incoming.upload),
                          BODY_SIZE_MAX);
    }
    if (error == S3_OK) {
        error = body_receive(request, &incoming.put);
    }
    if (error == S3_OK) {
        error = part_publish(request, &incoming.upload, incoming.number,
                             &incoming.put, &part);
    }
    if (error != S3_OK) {
        return error;
    }
    http_set_header(request->http, "ETag", part_etag(request->arena, &part));
    metadata_reply_checksum(request, &part.checksum);
    return s3_reply_empty(request, 200);
}

/* Parse "bytes=FIRST-LAST". */
static bool parse_range(struct arena *arena,
                        const char *text,
                        struct range *ret_range)
{
    static const char unit[] = "bytes=";
    const char *dash = strchr(text, '-');
    uint64_t first;
    uint64_t last;

    if (!text_starts_with(text, unit) || dash == nullptr) {
        return false;
    }
    text += strlen(unit);
    if (!decimal_parse(arena_copy(arena, text, (size_t)(dash - text)),
                       INT64_MAX, &first) ||
        !decimal_parse(dash + 1, INT64_MAX, &last) || last < first) {
        return false;
    }
    *ret_range = (struct range){ first, last - first + 1 };
    return true;
}

static enum s3_error choose_range(struct s3_request *request,
                                  uint64_t size,
                                  struct range *ret_range)
{
    const char *text = s3_header(request, "x-amz-copy-source-range");

    *ret_range = (struct range){ 0, size };
    if (text != nullptr && !parse_range(request->arena, text, ret_range)) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "x-amz-copy-source-range must have the form "
                       "bytes=FIRST-LAST, not '%s'.",
                       text);
    }
    if (!bounds_contain(size, ret_range->offset, ret_range->length)) {
        return s3_fail(request, S3_INVALID_RANGE,
                       "The range '%s' exceeds the source of %" PRIu64
                       " bytes.",
                       text, size);
    }
    return ret_range->length <= BODY_SIZE_MAX ? S3_OK : S3_ENTITY_TOO_LARGE;
}

static enum s3_error copy_bytes(struct s3_request *request,
                                struct incoming_part *incoming)
{
    struct copy_source source;
    struct range range;
    enum s3_error error = copy_source_open(request, &source);

    if (error == S3_OK) {
        error = choose_range(request, source.object.size, &range);
    }
    if (error == S3_OK) {
        error = copy_source_digest(request, &source, range,
                                   upload_checksum_algorithm(&incoming->upload),
                                   incoming->put.record->content);
    }
    if (error == S3_OK) {
        error =
            copy_source_append(request, &source, range, incoming->put.draft);
    }
    return error;
}

enum s3_error handle_upload_part_copy(struct s3_request *request)
{
    struct incoming_part incoming;
    struct part part;
    struct xml_writer xml;
    enum s3_error error = begin_part(request, &incoming);

    if (error == S3_OK) {
        error = copy_bytes(request, &incoming);
    }
    if (error == S3_OK) {
        error = part_publish(request, &incoming.upload, incoming.number,
                             &incoming.put, &part);
    }
    if (error != S3_OK) {
        return error;
    }
    xml_begin(&xml, request->arena, "CopyPartResult");
    xml_add_date(&xml, "LastModified", part.mtime_ns);
    xml_add(&xml, "ETag", part_etag(request->arena, &part));
    metadata_write_checksum(&xml, &part.checksum);
    return s3_reply_xml(request, &xml);
}
