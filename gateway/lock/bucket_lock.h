/* Object lock as a setting of a bucket. Once enabled, it stays enabled. */
#pragma once

#include "gateway/protocol/request.h"
#include "gateway/store/annotation.h"

/* The longest default retention. */
constexpr unsigned BUCKET_LOCK_YEARS_MAX = 100;
constexpr unsigned BUCKET_LOCK_DAYS_MAX = 36500;

/* Enable object lock and versioning in the settings of a new bucket, if the
 * request asks for that. Errors: S3_INVALID_ARGUMENT */
MUST_CHECK enum s3_error bucket_lock_parse_new(struct s3_request *request,
                                               Gabion__S3__Bucket *settings);
