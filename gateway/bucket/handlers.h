/* The operations on buckets, and the listings of their objects. Each is an
 * s3_handler for a request that has been authorized. */
#pragma once

#include "gateway/protocol/request.h"

s3_handler handle_list_buckets;
s3_handler handle_create_bucket;
s3_handler handle_head_bucket;
s3_handler handle_delete_bucket;
s3_handler handle_get_bucket_location;

s3_handler handle_get_bucket_tagging;
s3_handler handle_put_bucket_tagging;
s3_handler handle_delete_bucket_tagging;
s3_handler handle_get_bucket_encryption;
s3_handler handle_put_bucket_encryption;
s3_handler handle_delete_bucket_encryption;
s3_handler handle_get_bucket_versioning;
s3_handler handle_put_bucket_versioning;

s3_handler handle_list_objects;
s3_handler handle_list_objects_v2;
s3_handler handle_list_object_versions;
