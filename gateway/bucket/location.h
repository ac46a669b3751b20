/* The region of a bucket. It is only a label, which has no effect on where data
 * is stored: the LocationConstraint that the bucket was created with, or else
 * the region of the gateway. */
#pragma once

#include "gateway/store/bucket.h"

/* The region that S3 reports as an empty LocationConstraint. */
#define LOCATION_DEFAULT "us-east-1"

/* Read the CreateBucketConfiguration in the body of CreateBucket, if there is
 * one, into `settings`. A gateway in the default region accepts any region, and
 * other gateways only their own.
 * Errors: S3_MALFORMED_XML, S3_INVALID_LOCATION_CONSTRAINT, S3_INVALID_TAG,
 * S3_NOT_IMPLEMENTED */
MUST_CHECK enum s3_error location_read(struct s3_request *request,
                                       Gabion__S3__Bucket *settings);

const char *location_region(const struct s3_request *request,
                            const struct bucket *bucket);
