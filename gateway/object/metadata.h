/* What a request specifies about a new object, and the response headers that
 * describe an object. */
#pragma once

#include "gateway/store/put.h"

/* The limit for user metadata: the names without "x-amz-meta-", and the values.
 */
#define METADATA_USER_SIZE_MAX 2048u

/* The limit for all stored headers. */
#define METADATA_SIZE_MAX 8192u

/* Set `record->headers` from the request: Content-Type, Cache-Control and the
 * like, and x-amz-meta-*. Errors: S3_METADATA_TOO_LARGE, S3_INVALID_ARGUMENT */
MUST_CHECK enum s3_error metadata_parse_headers(struct s3_request *request,
                                                Gabion__S3__Object *record);

/* Refuse any storage class but STANDARD. Errors: S3_INVALID_STORAGE_CLASS */
MUST_CHECK enum s3_error metadata_check_storage_class(
    struct s3_request *request);

/* The If-Match and If-None-Match of a request that writes an object. */
struct condition metadata_parse_condition(const struct s3_request *request);

/* Describe the object that the request creates at `request->key`, with its
 * headers, tags, ACL, owner and condition, and authorize its creation.
 * Errors: those of the functions above, of key_check(), tags_parse_header() and
 * access_new_object() */
MUST_CHECK enum s3_error metadata_parse(struct s3_request *request,
                                        struct put *ret_put);

/* Set the stored headers of an object, with a default Content-Type. */
void metadata_reply_headers(struct s3_request *request,
                            const struct object *object);

/* Set x-amz-version-id for an object of `request->bucket` that was read or
 * changed, if the bucket has ever had versioning. */
void metadata_reply_version(struct s3_request *request,
                            const struct object *object);

/* Set x-amz-version-id for a new object, unless it is the null version. */
void metadata_reply_new_version(struct s3_request *request,
                                const struct object *object);

/* Set the headers for an `error` of object_stat(), and return that error. */
MUST_CHECK enum s3_error metadata_reply_missing(struct s3_request *request,
                                                const struct object *object,
                                                enum s3_error error);

/* Set x-amz-checksum-* for a checksum, unless there is none. */
void metadata_reply_checksum(struct s3_request *request,
                             const struct s3_checksum *checksum);

/* Return "COMPOSITE" or "FULL_OBJECT". */
const char *metadata_checksum_type(const struct s3_checksum *checksum);
