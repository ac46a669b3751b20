/* The buckets of other users that ListBuckets shows. */
#pragma once

#include "gateway/protocol/request.h"
#include "gateway/store/bucket.h"

/* Whether the request's user may list the bucket or get its location, by a rule
 * that is not for the public. Otherwise each public bucket would appear in the
 * listings of all users, and in their copies of the whole server. */
bool sharing_includes(const struct s3_request *request,
                      const struct bucket *bucket);
