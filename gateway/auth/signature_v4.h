/* AWS Signature Version 4: an HMAC-SHA256 of the canonical form of a request,
 * under a key that is derived from the secret key, the day and the region. */
#pragma once

#include "gateway/auth/signature.h"

/* The name of the algorithm, which also starts the Authorization header. */
#define SIGNATURE_V4_ALGORITHM "AWS4-HMAC-SHA256"

/* The value of x-amz-content-sha256 for a body that is not signed. */
#define SIGNATURE_V4_UNSIGNED "UNSIGNED-PAYLOAD"

/* The longest life of a presigned URL: a week. */
constexpr int SIGNATURE_V4_EXPIRES_S_MAX = 604800;

/* Parse the signature at `place` and check its time and scope. `region` is the
 * region that the scope must name; NULL: any.
 *
 * Errors: S3_ACCESS_DENIED, S3_REQUEST_TIME_TOO_SKEWED; if it is malformed,
 * S3_AUTHORIZATION_HEADER_MALFORMED, S3_AUTHORIZATION_QUERY_PARAMETERS or
 * S3_INVALID_ARGUMENT, depending on the place */
MUST_CHECK enum s3_error signature_v4_parse(struct s3_request *request,
                                            enum signature_place place,
                                            const char *region,
                                            struct signature *ret_signature);

/* Verify the signature and set `signature->key`. The body is covered only by
 * the value of x-amz-content-sha256, which the caller must check against it.
 *
 * Errors: S3_SIGNATURE_DOES_NOT_MATCH; S3_ACCESS_DENIED if Host or an x-amz-*
 * header is not signed; S3_INVALID_REQUEST without x-amz-content-sha256 */
MUST_CHECK enum s3_error signature_v4_verify(struct s3_request *request,
                                             struct signature *signature,
                                             const char *secret);

/* The parts of an aws-chunked body that have a signature of their own. */
enum signature_v4_link {
    SIGNATURE_V4_CHUNK,
    SIGNATURE_V4_TRAILER,
};

/* Verify the next signature of a chain that starts with the request's verified
 * `signature`. `previous` is the one before `provided`, and `sha256` the digest
 * of the signed bytes. This allocates nothing in the arena unless it fails.
 * Errors: S3_SIGNATURE_DOES_NOT_MATCH */
MUST_CHECK enum s3_error signature_v4_verify_link(
    struct s3_request *request,
    const struct signature *signature,
    enum signature_v4_link link,
    const uint8_t sha256[DIGEST_SHA256_SIZE],
    const char *previous,
    const char *provided);
