/* The operations on the notification rules of a bucket. */
#pragma once

#include "gateway/protocol/request.h"

s3_handler handle_get_bucket_notification;
s3_handler handle_put_bucket_notification;

/* DeleteBucket, which keeps the rules for the events that still wait. */
s3_handler handle_delete_bucket_with_events;

/* PutObjectLockConfiguration, which also covers mounts (default_lock.h). */
s3_handler handle_put_object_lock_with_mounts;
