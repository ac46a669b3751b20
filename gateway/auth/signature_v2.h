/* AWS Signature Version 2: an HMAC-SHA1 of the method, a few headers, the path
 * and the subresources. It does not cover the body or other query parameters.
 * boto3 presigns URLs with it by default. */
#pragma once

#include "gateway/auth/signature.h"

/* The start of the Authorization header. */
#define SIGNATURE_V2_PREFIX "AWS "

/* Parse the signature at `place` and check its time.
 * Errors: S3_ACCESS_DENIED, S3_INVALID_ARGUMENT, S3_REQUEST_TIME_TOO_SKEWED */
MUST_CHECK enum s3_error signature_v2_parse(struct s3_request *request,
                                            enum signature_place place,
                                            struct signature *ret_signature);

/* Errors: S3_SIGNATURE_DOES_NOT_MATCH */
MUST_CHECK enum s3_error signature_v2_verify(struct s3_request *request,
                                             const struct signature *signature,
                                             const char *secret);
