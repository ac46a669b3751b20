/* The operations of object lock. */
#pragma once

#include "gateway/protocol/request.h"
#include "gateway/store/bucket.h"

s3_handler handle_get_object_lock_configuration;
s3_handler handle_get_object_retention;
s3_handler handle_put_object_retention;
s3_handler handle_get_object_legal_hold;
s3_handler handle_put_object_legal_hold;

/* Serve PutObjectLockConfiguration. If the bucket had no default retention,
 * `mark` may change the new settings before they are stored. */
enum s3_error put_object_lock_configuration(struct s3_request *request,
                                            bucket_edit_cb *mark);
