/* The source of CopyObject and UploadPartCopy. */
#pragma once

#include <stdint.h>

#include "gateway/object/range.h"
#include "gateway/store/object.h"

struct copy_source {
    struct object_name name;
    struct object object; /* open */
};

/* Open and authorize the object that x-amz-copy-source names, test the
 * x-amz-copy-source-if-* conditions, and set x-amz-copy-source-version-id.
 *
 * Errors: S3_INVALID_ARGUMENT, S3_NO_SUCH_BUCKET, S3_PRECONDITION_FAILED; those
 * of access_open_object(); S3_INVALID_REQUEST the version is a delete marker */
MUST_CHECK enum s3_error copy_source_open(struct s3_request *request,
                                          struct copy_source *ret_source);

/* Append bytes of the source to a draft, sharing extents where that is
 * possible. Keeps the client waiting with s3_keep_alive().
 * Errors: S3_OPERATION_ABORTED a mount has changed the source meanwhile */
MUST_CHECK enum s3_error copy_source_append(struct s3_request *request,
                                            const struct copy_source *source,
                                            struct range range,
                                            struct fs_draft *draft);

/* Read bytes of the source, and record their MD5 and their checksum of
 * `algorithm`, which may be S3_CHECKSUM_NONE, in `content`.
 * Errors: those of copy_source_append() */
MUST_CHECK enum s3_error copy_source_digest(
    struct s3_request *request,
    const struct copy_source *source,
    struct range range,
    enum s3_checksum_algorithm algorithm,
    Gabion__S3__Content *content);
