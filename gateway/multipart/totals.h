/* The checksum and the size of a multipart object, which the headers of
 * CompleteMultipartUpload may state. Pure. */
#pragma once

#include "gateway/multipart/part.h"

/* Compute the object's checksum from its parts, and check it and the size
 * against the request. If the upload was created without a checksum algorithm,
 * the object has a checksum only if the request states one.
 * Errors: S3_BAD_DIGEST, S3_INVALID_REQUEST */
MUST_CHECK enum s3_error totals_check(struct s3_request *request,
                                      const struct upload *upload,
                                      const struct part_list *list,
                                      struct s3_checksum *ret_checksum);
