#include "gateway/auth/auth.h"

#include <string.h>

#include "common/encoding.h"

#include "gateway/auth/aws_chunked.h"
#include "gateway/auth/payload.h"
#include "gateway/auth/post_form.h"
#include "gateway/auth/signature_v2.h"
#include "gateway/auth/signature_v4.h"
#include "gateway/auth/users.h"
#include "gateway/http/text.h"
#include "gateway/protocol/encoding.h"

/* The values of x-amz-content-sha256 that announce aws-chunked. */
#define SIGNED_CHUNKS         "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
#define SIGNED_CHUNKS_TRAILER SIGNED_CHUNKS "-TRAILER"
#define UNSIGNED_CHUNKS       "STREAMING-UNSIGNED-PAYLOAD-TRAILER"

/* How a request is signed. */
struct scheme {
    enum {
        ANONYMOUS,
        VERSION_2,
        VERSION_4
    } version;
    enum signature_place place;
};

/* ------------------------------------------------------------ the signature */

static enum s3_error detect_scheme(struct s3_request *request,
                                   struct scheme *ret_scheme)
{
    const char *header = http_header(request->http, "authorization");
    bool is_query_v2 = s3_param(request, "AWSAccessKeyId") != nullptr ||
                       s3_param(request, "Signature") != nullptr;
    bool is_query_v4 = s3_param(request, "X-Amz-Algorithm") != nullptr ||
                       s3_param(request, "X-Amz-Signature") != nullptr;

    if ((header != nullptr) + is_query_v2 + is_query_v4 > 1) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "A request may have only one signature: in the "
                       "Authorization header or in the query.");
    }
    *ret_scheme =
        (struct scheme){ ANONYMOUS, header != nullptr ? SIGNATURE_IN_HEADER
                                                      : SIGNATURE_IN_QUERY };
    if (header == nullptr) {
        if (is_query_v2 || is_query_v4) {
            ret_scheme->version = is_query_v2 ? VERSION_2 : VERSION_4;
        }
    } else if (text_starts_with(header, SIGNATURE_V2_PREFIX)) {
        ret_scheme->version = VERSION_2;
    } else if (text_starts_with(header, SIGNATURE_V4_ALGORITHM)) {
        ret_scheme->version = VERSION_4;
    } else {
        return s3_fail(
            request, header[0] == '\0' ? S3_ACCESS_DENIED : S3_INVALID_ARGUMENT,
            "The Authorization header must begin with AWS "
            "or " SIGNATURE_V4_ALGORITHM ".");
    }
    return S3_OK;
}

static struct scheme detect_form_scheme(const struct s3_request *request)
{
    struct scheme scheme = { ANONYMOUS, SIGNATURE_IN_FORM };

    if (s3_header(request, "x-amz-credential") != nullptr ||
        s3_header(request, "x-amz-signature") != nullptr) {
        scheme.version = VERSION_4;
    } else if (s3_header(request, "awsaccesskeyid") != nullptr ||
               s3_header(request, "signature") != nullptr) {
        scheme.version = VERSION_2;
    }
    return scheme;
}

/* Verify the signature and set `request->user`. `*ret_signature` is not set for
 * an anonymous request. */
static enum s3_error verify(struct s3_request *request,
                            struct scheme scheme,
                            const char *region,
                            struct signature *ret_signature)
{
    const char *token = s3_header(request, "x-amz-security-token");
    bool is_v4 = scheme.version == VERSION_4;
    char secret[ACCESS_KEY_SECRET_SIZE];
    const struct user *user;
    enum s3_error error;

    if (scheme.version == ANONYMOUS) {
        return S3_OK;
    }
    error =
        is_v4 ? signature_v4_parse(request, scheme.place, region, ret_signature)
              : signature_v2_parse(request, scheme.place, ret_signature);
    if (error == S3_OK) {
        error =
            users_find_key(request, ret_signature->access_key, &user, secret);
    }
    if (error != S3_OK) {
        return error;
    }
    error = is_v4 ? signature_v4_verify(request, ret_signature, secret)
                  : signature_v2_verify(request, ret_signature, secret);
    explicit_bzero(secret, sizeof secret);
    if (error != S3_OK) {
        return error;
    }
    if (token != nullptr && token[0] != '\0' && user->session_name == nullptr) {
        return s3_fail(request, S3_INVALID_TOKEN,
                       "This access key is not a temporary one: unset "
                       "AWS_SESSION_TOKEN.");
    }
    request->user = user;
    request->signature_version = is_v4 ? SIGNATURE_V4_ALGORITHM : "AWS";
    request->signed_at_s = ret_signature->time_s;
    return S3_OK;
}

/* ----------------------------------------------------------------- the body */

/* Whether the headers show aws-chunked although x-amz-content-sha256 does not,
 * as when botocore sends a trailer anonymously or with Signature V2.
 * Content-Encoding alone is no evidence: users can set it freely. */
static bool implies_chunks(const struct http_request *http)
{
    const char *encoding = http_header(http, "content-encoding");

    return encoding != nullptr && strstr(encoding, "aws-chunked") != nullptr &&
           (http_header(http, "x-amz-trailer") != nullptr ||
            http_header(http, "x-amz-decoded-content-length") != nullptr);
}

static enum s3_error attach_chunks(struct s3_request *request,
                                   const struct signature *signature)
{
    const char *length = s3_header(request, "x-amz-decoded-content-length");
    uint64_t size = HTTP_SIZE_UNKNOWN;

    if (length != nullptr && !decimal_parse(length, INT64_MAX, &size)) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "x-amz-decoded-content-length must be a number.");
    }
    payload_attach(request,
                   aws_chunked_open(body_source_http(request), size, signature),
                   nullptr);
    return S3_OK;
}

/* `signature` is a verified Signature V4, or NULL. */
static enum s3_error attach_body(struct s3_request *request,
                                 const struct signature *signature)
{
    const char *hash = s3_header(request, "x-amz-content-sha256");
    uint8_t *sha256 = nullptr;

    if (hash == nullptr || strcmp(hash, SIGNATURE_V4_UNSIGNED) == 0) {
        if (implies_chunks(request->http)) {
            return attach_chunks(request, nullptr);
        }
    } else if (strcmp(hash, UNSIGNED_CHUNKS) == 0) {
        return attach_chunks(request, nullptr);
    } else if (strcmp(hash, SIGNED_CHUNKS) == 0 ||
               strcmp(hash, SIGNED_CHUNKS_TRAILER) == 0) {
        return signature != nullptr
                   ? attach_chunks(request, signature)
                   : s3_fail(request, S3_INVALID_REQUEST,
                             "Signed chunks need Signature Version 4.");
    } else {
        sha256 = arena_alloc(request->arena, DIGEST_SHA256_SIZE);
        if (encoding_from_hex(hash, DIGEST_SHA256_SIZE, sha256) != 0) {
            return s3_fail(request, S3_INVALID_ARGUMENT,
                           "x-amz-content-sha256 must be a SHA-256 "
                           "digest, " SIGNATURE_V4_UNSIGNED ", " UNSIGNED_CHUNKS
                           ", " SIGNED_CHUNKS " or " SIGNED_CHUNKS_TRAILER ".");
        }
    }
    payload_attach(request, body_source_http(request), sha256);
    return S3_OK;
}

/* ----------------------------------------------------------------- requests */

static enum s3_error authenticate_form(struct s3_request *request,
                                       const char *region)
{
    struct signature signature;
    struct form_data form;
    enum s3_error error = post_form_read(request, &form);

    if (error == S3_OK) {
        error =
            verify(request, detect_form_scheme(request), region, &signature);
    }
    return error == S3_OK ? post_form_accept(request, &form) : error;
}

enum s3_error auth_request(struct s3_request *request, const char *region)
{
    struct scheme scheme = { 0 };
    struct signature signature;
    enum s3_error error;

    if (request->operation == S3_OP_POST_OBJECT) {
        return authenticate_form(request, region);
    }
    error = detect_scheme(request, &scheme);
    if (error == S3_OK) {
        error = verify(request, scheme, region, &signature);
    }
    if (error != S3_OK) {
        return error;
    }
    return attach_body(request,
                       scheme.version == VERSION_4 ? &signature : nullptr);
}

enum s3_error auth_sts_request(struct s3_request *request,
                               const char *body,
                               size_t size)
{
    uint8_t sha256[DIGEST_SHA256_SIZE];
    char *hex = arena_alloc(request->arena, ENCODING_HEX_SIZE(sizeof sha256));
    struct scheme scheme = { 0 };
    struct signature signature;
    enum s3_error error = detect_scheme(request, &scheme);

    if (error != S3_OK) {
        return error;
    }
    if (scheme.version != VERSION_4 || scheme.place != SIGNATURE_IN_HEADER) {
        return s3_fail(request, S3_ACCESS_DENIED,
                       "AssumeRole needs an Authorization header with "
                       "Signature Version 4.");
    }
    error = s3_fail_errno(request,
                          digest_compute(DIGEST_SHA256, body, size, sha256));
    if (error != S3_OK) {
        return error;
    }
    encoding_to_hex(sha256, sizeof sha256, hex);
    request->body_sha256 = hex;
    return verify(request, scheme, nullptr, &signature);
}
