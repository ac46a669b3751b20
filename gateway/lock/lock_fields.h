/* The lock of a version in headers and in XML. */
#pragma once

#include "gateway/protocol/request.h"
#include "gateway/store/put.h"

/* Parse a retain-until date, which must be in the future.
 * Errors: S3_INVALID_ARGUMENT */
MUST_CHECK enum s3_error lock_fields_parse_date(struct s3_request *request,
                                                const char *text,
                                                int64_t *ret_until_ms);

/* Errors: S3_INVALID_REQUEST the request's bucket does not have object lock */
MUST_CHECK enum s3_error lock_fields_check_bucket(struct s3_request *request);

/* Set `put->retention` and `request->lock` from the headers
 * x-amz-object-lock-*. access_new_object() then authorizes them.
 * Errors: S3_INVALID_ARGUMENT, S3_INVALID_REQUEST */
MUST_CHECK enum s3_error lock_fields_parse_put(struct s3_request *request,
                                               struct put *put);

/* Whether the request asks to bypass the governance mode of this version, and
 * its user may. */
bool lock_fields_bypasses(struct s3_request *request, struct object_name name);

/* Set those headers x-amz-object-lock-* that the user may read. */
void lock_fields_reply(struct s3_request *request, const struct object *object);
