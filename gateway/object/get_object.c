/* GetObject and HeadObject. Headers and bytes come from one open version. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "gateway/access/access.h"
#include "gateway/auth/users.h"
#include "gateway/lock/lock_fields.h"
#include "gateway/object/expiration.h"
#include "gateway/object/handlers.h"
#include "gateway/object/md5_header.h"
#include "gateway/object/metadata.h"
#include "gateway/object/precondition.h"
#include "gateway/object/range.h"
#include "gateway/object/storage_class.h"
#include "gateway/protocol/date.h"
#include "gateway/store/content.h"

/* Query parameters with this prefix replace a stored header. */
#define OVERRIDE_PREFIX "response-"

/* The versions that a request tries to read while a mount overwrites them. */
constexpr unsigned VERSIONS_MAX = 4;

/* The bytes of an object that a request selects. */
struct download {
    struct s3_request *request;
    struct object object;
    struct range range;
    bool is_partial;
    uint32_t n_parts;            /* of the object, if a part is selected */
    struct s3_checksum checksum; /* of the selected bytes, if known */
    enum s3_error error;         /* why the user may not continue */
    bool is_outdated;            /* before any byte was sent */
};

/* The header that a query parameter overrides, or NULL. */
static const char *overridden_header(const struct s3_param *param)
{
    size_t length = strlen(OVERRIDE_PREFIX);

    return strncmp(param->name, OVERRIDE_PREFIX, length) == 0 &&
                   metadata_is_standard_header(param->name + length)
               ? param->name + length
               : nullptr;
}

/* Otherwise any link could have a public object rendered as a web page. */
static enum s3_error check_overrides(struct s3_request *request)
{
    for (size_t i = 0; request->user == nullptr && i < request->n_params; i++) {
        if (overridden_header(&request->params[i]) != nullptr) {
            return s3_fail(request, S3_INVALID_REQUEST,
                           "An anonymous request cannot override response "
                           "headers.");
        }
    }
    return S3_OK;
}

static void apply_overrides(struct s3_request *request)
{
    for (size_t i = 0; i < request->n_params; i++) {
        const char *name = overridden_header(&request->params[i]);

        if (name != nullptr) {
            http_set_header(request->http, name, request->params[i].value);
        }
    }
}

/* An object that was not uploaded in parts has one part. */
static enum s3_error select_part(struct download *download)
{
    struct s3_request *request = download->request;
    const Gabion__S3__Content *content = download->object.content;
    struct content_part part;
    uint64_t number = 0;
    enum s3_error error =
        s3_param_number(request, "partNumber", CONTENT_PARTS_MAX, &number);

    if (error != S3_OK) {
        return error;
    }
    if (number == 0) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "Parts are numbered from 1.");
    }
    if (content_get_part(content, (uint32_t)number, &part)) {
        download->range = (struct range){ part.offset, part.size };
        download->checksum = part.checksum;
        download->n_parts = content->n_parts;
    } else if (number > 1) {
        return s3_fail(request, S3_INVALID_PART,
                       "The object has no part %" PRIu64 ".", number);
    }
    download->is_partial = download->range.length > 0;
    return S3_OK;
}

static enum s3_error select_range(struct download *download, const char *header)
{
    uint64_t size = download->object.size;
    enum range_result result = range_parse(header, size, &download->range);

    if (result == RANGE_UNSATISFIABLE) {
        http_set_headerf(download->request->http, "Content-Range",
                         "bytes */%" PRIu64, size);
        return S3_INVALID_RANGE;
    }
    download->is_partial = result == RANGE_VALID;
    if (download->range.length < size) {
        download->checksum = (struct s3_checksum){ 0 };
    }
    return S3_OK;
}

static enum s3_error select_bytes(struct download *download)
{
    struct s3_request *request = download->request;
    const char *range = s3_header(request, "range");

    download->range = (struct range){ 0, download->object.size };
    download->checksum = download->object.checksum;
    if (s3_param(request, "partNumber") != nullptr) {
        return range == nullptr
                   ? select_part(download)
                   : s3_fail(
                         request, S3_INVALID_REQUEST,
                         "A request cannot have both Range and partNumber.");
    }
    if (range != nullptr &&
        precondition_allows_range(request, &download->object)) {
        return select_range(download, range);
    }
    return S3_OK;
}

static void set_validators(struct s3_request *request,
                           const struct object *object)
{
    http_set_header(request->http, "ETag", object->etag);
    http_set_header(request->http, "Last-Modified",
                    date_format_http(request->arena, object->mtime_ns));
    metadata_reply_version(request, object);
}

static void set_headers(const struct download *download)
{
    struct s3_request *request = download->request;
    const struct object *object = &download->object;
    const char *checksum_mode = s3_header(request, "x-amz-checksum-mode");

    set_validators(request, object);
    metadata_reply_headers(request, object);
    lock_fields_reply(request, object);
    storage_class_reply(request, object);
    expiration_reply(request, object, object->record);
    metadata_reply_encryption(request, object->info.policy);
    apply_overrides(request);
    http_set_header(request->http, "Accept-Ranges", "bytes");
    if (download->is_partial) {
        http_set_headerf(
            request->http, "Content-Range",
            "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64, download->range.offset,
            download->range.offset + download->range.length - 1, object->size);
    }
    if (download->n_parts > 0) {
        http_set_headerf(request->http, "x-amz-mp-parts-count", "%" PRIu32,
                         download->n_parts);
    }
    if (object->record->n_tags > 0) {
        http_set_headerf(request->http, "x-amz-tagging-count", "%zu",
                         object->record->n_tags);
    }
    if (checksum_mode != nullptr && strcasecmp(checksum_mode, "ENABLED") == 0 &&
        download->checksum.algorithm != S3_CHECKSUM_NONE) {
        metadata_reply_checksum(request, &download->checksum);
        metadata_reply_checksum_type(request, object);
    }
}

/* The first call precedes the response, and settles its version. */
static int read_body(void *context, uint64_t offset, void *buffer, size_t size)
{
    struct download *download = context;
    int rc;

    download->error = users_pace(download->request, USERS_DOWNLOAD, size);
    if (download->error != S3_OK) {
        return -EACCES;
    }
    rc = object_read(&download->object, download->range.offset + offset, buffer,
                     size);
    download->is_outdated = offset == 0 && rc == -ESTALE;
    if (offset == 0 && rc == 0) {
        set_headers(download);
    }
    return rc;
}

static enum s3_error send_body(struct download *download)
{
    struct s3_request *request = download->request;
    int rc;

    if (download->object.reader != nullptr) {
        fs_reader_set_end(download->object.reader,
                          download->range.offset + download->range.length);
    }
    rc = http_respond_stream(request->http, download->is_partial ? 206 : 200,
                             download->range.length, read_body, download);
    if (download->error != S3_OK) {
        return download->error;
    }
    return download->is_outdated ? S3_SLOW_DOWN : s3_fail_errno(request, rc);
}

/* The range that the request selects, if that does not depend on the object. */
static struct fs_span expect_range(const struct s3_request *request)
{
    const char *header = s3_header(request, "range");
    struct range range;

    if (header == nullptr || s3_header(request, "if-range") != nullptr ||
        strstr(header, "=-") != nullptr ||
        range_parse(header, INT64_MAX, &range) != RANGE_VALID) {
        return FS_ANY_SPAN;
    }
    return (struct fs_span){ range.offset, range.length };
}

static enum s3_error send_version(struct download *download)
{
    struct s3_request *request = download->request;
    struct object *object = &download->object;
    struct object_name name = object_name_of(request);
    enum s3_error error = check_overrides(request);

    if (error != S3_OK) {
        return error;
    }
    name.expected = expect_range(request);
    error = request->operation == S3_OP_HEAD_OBJECT &&
                    !md5_header_is_wanted(request)
                ? access_stat_object(request, name, object)
                : access_open_object(request, name, object);
    if (error != S3_OK) {
        return metadata_reply_missing(request, object, error);
    }
    error = precondition_check(request, "", object);
    if (error == S3_NOT_MODIFIED) {
        set_validators(request, object);
        metadata_reply_cache_headers(request, object);
        /* Content-Length must be that of a 200 (RFC 9110, 8.6). */
        (void)http_respond_stream(request->http, 304, object->size, nullptr,
                                  nullptr);
    }
    if (error == S3_OK) {
        error = select_bytes(download);
    }
    if (error == S3_OK) {
        error = md5_header_reply(request, object);
    }
    if (error != S3_OK) {
        return error;
    }
    if (request->operation == S3_OP_HEAD_OBJECT ||
        download->range.length == 0) {
        set_headers(download);
    }
    return send_body(download);
}

enum s3_error handle_get_object(struct s3_request *request)
{
    for (unsigned i = 1;; i++) {
        struct download download = { .request = request };
        enum s3_error error = send_version(&download);

        if (!download.is_outdated || i == VERSIONS_MAX) {
            return error;
        }
    }
}
