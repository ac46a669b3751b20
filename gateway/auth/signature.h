/* What the two versions of AWS signatures have in common.
 *
 * Verification has two steps. Parsing yields the access key and checks all that
 * needs no secret, including the time. The caller then finds the secret key and
 * has the signature compared. */
#pragma once

#include <stdint.h>

#include "common/crypto/digest.h"
#include "common/err.h"

#include "gateway/protocol/request.h"

/* How far the client's clock may differ from the gateway's. */
constexpr int SIGNATURE_SKEW_S_MAX = 900;

enum signature_place {
    SIGNATURE_IN_HEADER, /* Authorization */
    SIGNATURE_IN_QUERY,  /* a presigned URL */
    SIGNATURE_IN_FORM,   /* PostObject: the form's policy is signed */
};

/* Strings are borrowed from the request or are in its arena. */
struct signature {
    enum signature_place place;
    const char *access_key;
    const char *value; /* as sent */
    int64_t time_s;    /* of signing; 0 in URLs and forms of version 2 */

    /* Only for version 4. */
    const char *scope;               /* "20130524/us-east-1/s3/aws4_request" */
    const char *timestamp;           /* "20130524T000000Z" */
    const char *signed_headers;      /* "host;x-amz-date" */
    uint8_t key[DIGEST_SHA256_SIZE]; /* the signing key; set by verification */
};

/* Compare a signature from the client with the correct one. The time does not
 * depend on the bytes of either. */
bool signature_is_equal(const char *provided, const char *correct);

/* Check the time at which a request was signed.
 * Errors: S3_REQUEST_TIME_TOO_SKEWED */
MUST_CHECK enum s3_error signature_check_skew(struct s3_request *request,
                                              int64_t time_s);

/* Check the time at which a presigned URL expires. Errors: S3_ACCESS_DENIED */
MUST_CHECK enum s3_error signature_check_expiry(struct s3_request *request,
                                                int64_t expiry_s);

/* Return S3_SIGNATURE_DOES_NOT_MATCH, with the string that the gateway has
 * signed, so that the client's author can compare it. */
MUST_CHECK enum s3_error signature_fail(struct s3_request *request,
                                        const char *string_to_sign);
