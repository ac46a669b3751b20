/* The policy of a browser upload: a signed JSON document that states until when
 * the form is valid, and which values its fields may have.
 *
 *     { "expiration": "2030-01-01T00:00:00Z",
 *       "conditions": [ { "bucket": "photos" },
 *                       [ "eq", "$acl", "private" ],
 *                       [ "starts-with", "$key", "ann/" ],
 *                       [ "content-length-range", 1, 1048576 ] ] }
 */
#pragma once

#include <stdint.h>

#include "common/err.h"

#include "gateway/protocol/request.h"

/* The sizes that the policy allows for the file, inclusive. */
struct post_policy_range {
    uint64_t size_min, size_max;
};

/* Check a form against the policy `base64`. The fields are `request->headers`,
 * but "bucket" and "key" stand for the request's bucket and key. Those two and
 * every field must be subject to a condition, except for the signature, the
 * policy itself, x-amz-checksum-* and x-ignore-*.
 *
 * Errors: S3_INVALID_POLICY_DOCUMENT; S3_ACCESS_DENIED the policy has expired
 * or does not allow the form */
MUST_CHECK enum s3_error post_policy_check(struct s3_request *request,
                                           const char *base64,
                                           struct post_policy_range *ret_range);
