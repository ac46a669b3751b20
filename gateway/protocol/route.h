/* Routing: from an HTTP request to a bucket, a key and an operation.
 *
 * A request is an operation only if all its query parameters that S3 gives a
 * meaning belong to that operation. So a subresource that is not implemented
 * never falls through to another operation: DELETE /bucket?lifecycle must not
 * delete the bucket. */
#pragma once

#include "gateway/protocol/request.h"

/* Fill in the members of the request that routing sets, from `request->http`.
 * A host of the form BUCKET.`domain` names the bucket; with any other host, or
 * if `domain` is NULL, the path does.
 *
 * Errors: S3_NOT_IMPLEMENTED, those of address_parse(); S3_BAD_REQUEST or
 * S3_REQUEST_HEADER_SECTION_TOO_LARGE for a flaw of HTTP */
MUST_CHECK enum s3_error s3_route(struct s3_request *request,
                                  const char *domain);

/* Refuse a request whose headers, x-amz-* query parameters or form fields
 * request a feature that the gateway lacks, such as KMS or object lock.
 * Errors: S3_NOT_IMPLEMENTED */
MUST_CHECK enum s3_error s3_refuse_unsupported(struct s3_request *request);
