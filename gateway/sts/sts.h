/* AssumeRole and AssumeRoleWithWebIdentity, of Amazon's Security Token Service.
 * Both issue a temporary key (gateway/auth/temporary_key.h). A role is a user:
 * the one that RoleArn names, which for AssumeRole must be the caller. */
#pragma once

#include "gateway/protocol/request.h"

constexpr unsigned STS_BODY_SIZE_MAX = 64u << 10;

/* The parameters of a request, in its arena. */
struct sts_call {
    const char *role;         /* RoleArn; "": none */
    const char *session_name; /* "-": none */
    const char *policy;       /* not checked yet; NULL: none */
    const char *token;        /* WebIdentityToken; may be NULL */
    uint64_t duration_s;
};

/* Parse the parameters in a form and in the query, and set the request's
 * operation. Unknown ones are ignored, unless they would narrow the key.
 * Errors: S3_INVALID_ACTION, S3_VALIDATION */
MUST_CHECK enum s3_error sts_parse(struct s3_request *request,
                                   const char *form,
                                   struct sts_call *ret_call);

/* Read and parse the body, and authenticate an AssumeRole. */
MUST_CHECK enum s3_error sts_admit(struct s3_request *request,
                                   struct sts_call *ret_call);

/* Carry out an admitted request, as an s3_handler does. */
MUST_CHECK enum s3_error sts_handle(struct s3_request *request,
                                    const struct sts_call *call);
