/* S3's storage classes. STANDARD is the policy of an object's directory, and
 * each of the others is the cold tier of that policy. Records store their
 * numbers, which rise in the order in which Amazon allows transitions. */
#pragma once

#include "gateway/store/object.h"

constexpr unsigned STORAGE_CLASS_STANDARD = 0;

const char *storage_class_name(uint32_t storage_class);

/* Whether the class is GLACIER or DEEP_ARCHIVE. */
bool storage_class_is_archive(uint32_t storage_class);

/* Parse the name of a class for `key`, or with NULL for the request's bucket.
 * Errors: S3_INVALID_STORAGE_CLASS it is unknown, or the directory has no cold
 * policy; those of s3_fail_errno() */
MUST_CHECK enum s3_error storage_class_parse(struct s3_request *request,
                                             const char *name,
                                             const char *key,
                                             uint32_t *ret_class);

/* Set the response headers for the object's class. */
void storage_class_reply(struct s3_request *request,
                         const struct object *object);
