/* The names of the operations of Amazon S3 that the gateway lacks. */
#pragma once

#include "gateway/protocol/request.h"

/* The name of the operation, such as "GetBucketWebsite", for a request that
 * routing has left as S3_OP_UNKNOWN. Returns NULL if Amazon S3 has none either.
 */
const char *unimplemented_name(const struct s3_request *request);
