#include "gateway/auth/payload.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "common/encoding.h"

#include "gateway/auth/body_source.h"
#include "gateway/auth/digest_lane.h"
#include "gateway/auth/users.h"
#include "gateway/http/text.h"
#include "gateway/protocol/xml_schema.h"

/* The CRC32 of no bytes. The JavaScript SDK puts it into every presigned URL,
 * because it has no body when it signs. */
#define PLACEHOLDER_CRC32 "AAAAAA=="

struct payload {
    struct body_source *source; /* borrowed */
    uint64_t size_max;
    enum s3_error too_large; /* the error beyond size_max */
    bool is_begun;
    bool is_done; /* the end has been reached and verified */

    /* What the client has declared. */
    const uint8_t *sha256; /* borrowed; NULL: none */
    bool has_md5;
    uint8_t md5[DIGEST_MD5_SIZE];
    struct s3_checksum checksum; /* from a header or the trailer */
    enum s3_checksum_algorithm trailer_algorithm;

    /* What is being computed. The digests are owned, and NULL if not needed. */
    struct digest *sha256_state;
    struct digest *md5_state;
    struct digest_lane
        *md5_lane; /* owned; NULL: this thread computes the MD5 */
    struct s3_checksum_state checksum_state;
    struct payload_summary summary;
};

void payload_attach(struct s3_request *request,
                    struct body_source *source,
                    const uint8_t *sha256)
{
    request->payload = ARENA_NEW(request->arena, struct payload, 1);
    request->payload->source = source;
    request->payload->sha256 = sha256;
}

uint64_t payload_size(const struct s3_request *request)
{
    return request->payload->source->size;
}

const struct payload_summary *payload_summary(const struct s3_request *request)
{
    assert(request->payload->is_done);
    return &request->payload->summary;
}

/* ------------------------------------------------- what the client declares */

static enum s3_error parse_md5(struct s3_request *request)
{
    struct payload *payload = request->payload;
    const char *text = s3_header(request, "content-md5");
    size_t size;

    payload->has_md5 = text != nullptr;
    if (text != nullptr && (encoding_from_base64(text, sizeof payload->md5,
                                                 payload->md5, &size) != 0 ||
                            size != sizeof payload->md5)) {
        return S3_INVALID_DIGEST;
    }
    return S3_OK;
}

/* Set the expected checksum. */
static enum s3_error parse_checksum(struct s3_request *request,
                                    enum s3_checksum_algorithm algorithm,
                                    const char *text)
{
    struct s3_checksum *checksum = &request->payload->checksum;

    if (s3_checksum_parse(algorithm, text, checksum) != 0 ||
        checksum->n_parts != 0) {
        return s3_fail(request, S3_BAD_DIGEST, "The value of %s is invalid.",
                       s3_checksum_header(algorithm));
    }
    return S3_OK;
}

/* Add an algorithm that the client has named as `name` to the choice so far. A
 * body has only one checksum. */
static enum s3_error choose(struct s3_request *request,
                            enum s3_checksum_algorithm named,
                            const char *name,
                            enum s3_checksum_algorithm *algorithm)
{
    if (named == S3_CHECKSUM_NONE) {
        return s3_fail(request, S3_INVALID_REQUEST,
                       "The checksum '%s' is not supported: use CRC32, CRC32C, "
                       "CRC64NVME, SHA1, SHA256 or SHA512.",
                       name);
    }
    if (*algorithm != S3_CHECKSUM_NONE && *algorithm != named) {
        return s3_fail(request, S3_INVALID_REQUEST,
                       "Expected a %s checksum only, but got %s.",
                       s3_checksum_name(*algorithm), s3_checksum_name(named));
    }
    *algorithm = named;
    return S3_OK;
}

/* Whether one of `request->headers` gives the value of a checksum. */
static bool is_checksum_value(const struct http_header *header)
{
    size_t length = strlen(S3_CHECKSUM_HEADER_PREFIX);

    return strncmp(header->name, S3_CHECKSUM_HEADER_PREFIX, length) == 0 &&
           strcmp(header->name + length, "mode") != 0 &&
           strcmp(header->name + length, "type") != 0;
}

static enum s3_error take_checksum_value(struct s3_request *request,
                                         const struct http_header *header,
                                         enum s3_checksum_algorithm *algorithm)
{
    const struct s3_checksum earlier = request->payload->checksum;
    const char *param = s3_param(request, header->name);
    enum s3_error error = choose(request, s3_checksum_by_header(header->name),
                                 header->name, algorithm);

    if (error != S3_OK ||
        (param != nullptr && strcmp(param, PLACEHOLDER_CRC32) == 0 &&
         strcmp(header->value, param) == 0)) {
        return error;
    }
    error = parse_checksum(request, *algorithm, header->value);
    if (error == S3_OK && earlier.algorithm != S3_CHECKSUM_NONE &&
        !s3_checksum_is_equal(&earlier, &request->payload->checksum)) {
        return s3_fail(request, S3_INVALID_REQUEST,
                       "%s has two different values.", header->name);
    }
    return error;
}

/* Find the client's checksum, and update `*algorithm` to the one to compute. */
static enum s3_error find_checksum(struct s3_request *request,
                                   enum s3_checksum_algorithm *algorithm)
{
    enum s3_error error = S3_OK;

    if (request->operation == S3_OP_COMPLETE_MULTIPART_UPLOAD) {
        return S3_OK;
    }
    for (size_t i = 0; i < request->n_headers && error == S3_OK; i++) {
        const struct http_header *header = &request->headers[i];

        if (strcmp(header->name, "x-amz-sdk-checksum-algorithm") == 0 ||
            strcmp(header->name, "x-amz-checksum-algorithm") == 0) {
            error = choose(request, s3_checksum_by_name(header->value),
                           header->value, algorithm);
        } else if (strcmp(header->name, "x-amz-trailer") == 0) {
            error = choose(request, s3_checksum_by_header(header->value),
                           header->value, algorithm);
            request->payload->trailer_algorithm = *algorithm;
        } else if (is_checksum_value(header)) {
            error = take_checksum_value(request, header, algorithm);
        }
    }
    if (error == S3_OK &&
        request->payload->trailer_algorithm != S3_CHECKSUM_NONE &&
        request->payload->checksum.algorithm != S3_CHECKSUM_NONE) {
        return s3_fail(request, S3_INVALID_REQUEST,
                       "The checksum is both in a header and in the trailer.");
    }
    return error;
}

/* ------------------------------------------------------------ the beginning */

static void close_payload(void *object)
{
    struct payload *payload = object;

    digest_lane_free(payload->md5_lane);
    digest_free(payload->sha256_state);
    digest_free(payload->md5_state);
    s3_checksum_close(&payload->checksum_state);
}

static enum s3_error fail_too_large(struct s3_request *request)
{
    return s3_fail(request, request->payload->too_large,
                   "The body is larger than the maximum of %" PRIu64 " bytes.",
                   request->payload->size_max);
}

/* The caller has set the maximum size. */
static enum s3_error begin(struct s3_request *request,
                           enum s3_checksum_algorithm algorithm,
                           bool needs_md5)
{
    struct payload *payload = request->payload;
    uint64_t size = payload->source->size;
    enum s3_error error = parse_md5(request);
    int rc;

    assert(!payload->is_begun);
    if (error == S3_OK) {
        error = find_checksum(request, &algorithm);
    }
    if (error != S3_OK) {
        return error;
    }
    if (size != HTTP_SIZE_UNKNOWN && size > payload->size_max) {
        return fail_too_large(request);
    }
    payload->is_begun = true;
    arena_defer(request->arena, close_payload, payload);
    rc = s3_checksum_init(&payload->checksum_state, algorithm);
    if (rc == 0 && (needs_md5 || payload->has_md5)) {
        rc = digest_new(DIGEST_MD5, &payload->md5_state);
    }
    if (rc == 0 && payload->sha256 != nullptr) {
        rc = digest_new(DIGEST_SHA256, &payload->sha256_state);
    }
    return s3_fail_errno(request, rc);
}

enum s3_error payload_begin(struct s3_request *request,
                            enum s3_checksum_algorithm algorithm,
                            uint64_t size_max)
{
    if (request->http->body_size == 0 &&
        http_header(request->http, "content-length") == nullptr) {
        return S3_MISSING_CONTENT_LENGTH;
    }
    request->payload->size_max = size_max;
    request->payload->too_large = S3_ENTITY_TOO_LARGE;
    return begin(request, algorithm, true);
}

/* ------------------------------------------------------------------ the end */

static enum s3_error take_trailer(struct s3_request *request)
{
    const struct http_header *trailer = &request->payload->source->trailer;
    enum s3_checksum_algorithm algorithm = request->payload->trailer_algorithm;

    if (algorithm == S3_CHECKSUM_NONE && trailer->name == nullptr) {
        return S3_OK;
    }
    if (algorithm == S3_CHECKSUM_NONE || trailer->name == nullptr ||
        s3_checksum_by_header(trailer->name) != algorithm) {
        return s3_fail(
            request, S3_MALFORMED_TRAILER,
            "The trailer is not the one that x-amz-trailer announces.");
    }
    return parse_checksum(request, algorithm, trailer->value);
}

static enum s3_error verify_digests(struct s3_request *request)
{
    struct payload *payload = request->payload;
    struct payload_summary *summary = &payload->summary;
    uint8_t sha256[DIGEST_SHA256_SIZE] = { 0 };
    int rc = s3_checksum_finish(&payload->checksum_state, &summary->checksum);

    digest_lane_free(payload->md5_lane);
    payload->md5_lane = nullptr;
    if (rc == 0 && payload->md5_state != nullptr) {
        rc = digest_finish(payload->md5_state, summary->md5);
    }
    if (rc == 0 && payload->sha256_state != nullptr) {
        rc = digest_finish(payload->sha256_state, sha256);
    }
    if (rc != 0) {
        return s3_fail_errno(request, rc);
    }
    if (payload->sha256 != nullptr &&
        memcmp(payload->sha256, sha256, sizeof sha256) != 0) {
        return S3_X_AMZ_CONTENT_SHA256_MISMATCH;
    }
    if (payload->has_md5 &&
        memcmp(payload->md5, summary->md5, sizeof payload->md5) != 0) {
        return s3_fail(request, S3_BAD_DIGEST,
                       "The Content-MD5 does not match the body.");
    }
    if (payload->checksum.algorithm != S3_CHECKSUM_NONE &&
        !s3_checksum_is_equal(&payload->checksum, &summary->checksum)) {
        return s3_fail(request, S3_BAD_DIGEST,
                       "The %s checksum does not match the body.",
                       s3_checksum_name(payload->checksum.algorithm));
    }
    return S3_OK;
}

static enum s3_error fail_wrong_size(struct s3_request *request)
{
    return s3_fail(request, S3_INCOMPLETE_BODY,
                   "The body does not have the declared size of %" PRIu64
                   " bytes.",
                   payload_size(request));
}

static enum s3_error end(struct s3_request *request)
{
    struct payload *payload = request->payload;
    uint64_t size = payload->source->size;
    enum s3_error error;

    if (size != HTTP_SIZE_UNKNOWN && size != payload->summary.size) {
        return fail_wrong_size(request);
    }
    error = take_trailer(request);
    if (error == S3_OK) {
        error = verify_digests(request);
    }
    if (error != S3_OK) {
        /* If Content-Length was too small, the rest of the body would be taken
         * for the start of the client's retry. */
        http_set_header(request->http, "Connection", "close");
    }
    payload->is_done = error == S3_OK;
    return error;
}

/* ------------------------------------------------------------------ reading */

/* A body of unknown size must first prove to be long. */
static void update_md5(struct payload *payload, const void *data, size_t size)
{
    uint64_t total = payload->source->size;
    uint64_t expected = total != HTTP_SIZE_UNKNOWN
                            ? total - payload->summary.size
                            : payload->summary.size;

    if (payload->md5_lane == nullptr && expected >= DIGEST_LANE_SIZE_MIN) {
        payload->md5_lane = digest_lane_new(payload->md5_state);
    }
    if (payload->md5_lane != nullptr) {
        digest_lane_update(payload->md5_lane, data, size);
    } else {
        digest_update(payload->md5_state, data, size);
    }
}

enum s3_error payload_read(struct s3_request *request,
                           size_t size_max,
                           const void **ret_data,
                           size_t *ret_size)
{
    struct payload *payload = request->payload;
    enum s3_error error;

    assert(payload->is_begun && size_max > 0);
    if (payload->is_done) {
        *ret_size = 0;
        return S3_OK;
    }
    error =
        payload->source->read(payload->source, size_max, ret_data, ret_size);
    if (error != S3_OK) {
        return error;
    }
    if (*ret_size == 0) {
        return end(request);
    }
    payload->summary.size += *ret_size;
    if (payload->summary.size > payload->source->size) {
        return fail_wrong_size(request);
    }
    if (payload->summary.size > payload->size_max) {
        return fail_too_large(request);
    }
    if (payload->md5_state != nullptr) {
        update_md5(payload, *ret_data, *ret_size);
    }
    if (payload->sha256_state != nullptr) {
        digest_update(payload->sha256_state, *ret_data, *ret_size);
    }
    s3_checksum_update(&payload->checksum_state, *ret_data, *ret_size);
    return users_pace(request, USERS_UPLOAD, *ret_size);
}

enum s3_error payload_read_all(struct s3_request *request,
                               size_t size_max,
                               const char **ret_data,
                               size_t *ret_size)
{
    struct text text = { .arena = request->arena };
    enum s3_error error;

    request->payload->size_max = size_max;
    request->payload->too_large = S3_MAX_MESSAGE_LENGTH_EXCEEDED;
    error = begin(request, S3_CHECKSUM_NONE, false);
    while (error == S3_OK && !request->payload->is_done) {
        const void *data;
        size_t size;

        error = payload_read(request, size_max + 1, &data, &size);
        if (error == S3_OK && size > 0) {
            text_add_bytes(&text, data, size);
        }
    }
    *ret_data = text_get(&text);
    *ret_size = text.size;
    return error;
}

enum s3_error payload_read_xml(struct s3_request *request,
                               const char *root_name,
                               const struct xml_node **ret_root)
{
    const char *data;
    size_t size;
    enum s3_error error = payload_read_all(request, XML_SIZE_MAX, &data, &size);

    if (error != S3_OK) {
        return error;
    }
    *ret_root = xml_parse(request->arena, data, size, root_name);
    return xml_schema_check(request, *ret_root);
}
