/* Conditions on reading an object (RFC 9110, section 13). Pure. */
#pragma once

#include "gateway/store/object.h"

/* Test If-Match, If-Unmodified-Since, If-None-Match and If-Modified-Since. The
 * names of these headers start with `prefix`. A date counts only if it is valid
 * and the corresponding condition on the ETag is absent.
 * Errors: S3_PRECONDITION_FAILED, S3_NOT_MODIFIED */
MUST_CHECK enum s3_error precondition_check(struct s3_request *request,
                                            const char *prefix,
                                            const struct object *object);

/* Whether a Range header applies: If-Range is absent or matches the object. */
bool precondition_allows_range(const struct s3_request *request,
                               const struct object *object);
