/* The user metadata in which sync tools expect the MD5 of an object whose ETag
 * is none. Without it, they take two files of one size for equal.
 *
 * An ETag cannot become the MD5, because a listing cannot read every file, and
 * an ETag must not change while the bytes stay. The tools send a HEAD for such
 * an object. Only their requests cause a file to be read. */
#pragma once

#include "gateway/store/object.h"

/* Whether the request is a HeadObject of such a tool. */
bool md5_header_is_wanted(const struct s3_request *request);

/* If so, set its header for an object of object_open() that has no MD5.
 * Errors: S3_SLOW_DOWN the file is being changed, or is so large that another
 *         request must continue; those of s3_fail_errno() */
MUST_CHECK enum s3_error md5_header_reply(struct s3_request *request,
                                          const struct object *object);
