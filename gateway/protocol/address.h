/* What a request addresses: its bucket, key and query parameters. */
#pragma once

#include "gateway/protocol/request.h"

/* Set `bucket_name`, `key`, `is_virtual_host`, `params` and `headers`. For
 * `domain`, see s3_route().
 * Errors: S3_INVALID_URI, S3_INVALID_BUCKET_NAME, S3_KEY_TOO_LONG,
 * S3_INVALID_ARGUMENT */
MUST_CHECK enum s3_error address_parse(struct s3_request *request,
                                       const char *domain);
