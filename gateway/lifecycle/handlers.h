/* The operations on the lifecycle rules of a bucket. */
#pragma once

#include "gateway/protocol/request.h"

s3_handler handle_get_bucket_lifecycle;
s3_handler handle_put_bucket_lifecycle;
s3_handler handle_delete_bucket_lifecycle;
