/* What a request specifies about a new object, and the parts of a response that
 * describe an object. */
#pragma once

#include "gateway/protocol/xml_writer.h"
#include "gateway/store/put.h"

/* The limit for user metadata: values, and names without "x-amz-meta-". */
constexpr unsigned METADATA_USER_SIZE_MAX = 2048;

/* The limit for all stored headers. */
constexpr unsigned METADATA_SIZE_MAX = 8192;

/* The only algorithm of server-side encryption, and its header. */
#define METADATA_CIPHER        "AES256"
#define METADATA_CIPHER_HEADER "x-amz-server-side-encryption"

/* Whether a header in lower case is stored with an object although it is not
 * user metadata: Content-Type, Cache-Control and so on. */
bool metadata_is_standard_header(const char *name);

/* ---------------------------------------------------------------- requests */

/* The If-Match and If-None-Match of a request that writes an object. */
struct condition metadata_parse_condition(const struct s3_request *request);

/* Begin a put with the request's key, condition and encryption, and an empty
 * record. Errors: those of key_check() and protection_admit_encryption();
 * S3_INVALID_STORAGE_CLASS, S3_INVALID_ARGUMENT */
MUST_CHECK enum s3_error metadata_new_put(struct s3_request *request,
                                          struct put *ret_put);

/* Set `record->headers` to the standard headers and user metadata of the
 * request. Errors: S3_METADATA_TOO_LARGE, S3_INVALID_ARGUMENT */
MUST_CHECK enum s3_error metadata_parse_headers(struct s3_request *request,
                                                Gabion__S3__Object *record);

/* Set `record->headers` to those that a GET of the source would return. */
void metadata_copy_headers(struct arena *arena,
                           const struct object *source,
                           const char *source_key,
                           Gabion__S3__Object *record);

/* Describe the object that the request creates, with its headers, tags, ACL,
 * owner and condition, and authorize its creation.
 * Errors: those of metadata_new_put(), metadata_parse_headers(),
 * tags_parse_header() and access_new_object() */
MUST_CHECK enum s3_error metadata_parse(struct s3_request *request,
                                        struct put *ret_put);

/* --------------------------------------------------------------- responses */

/* Set the stored headers of the object at `request->key`. A file that a mount
 * has created gets the content type of its extension, and one that a mount has
 * written gets its mtime as user metadata. */
void metadata_reply_headers(struct s3_request *request,
                            const struct object *object);

/* Set the stored headers that belong in a response with status 304. */
void metadata_reply_cache_headers(struct s3_request *request,
                                  const struct object *object);

/* Set x-amz-version-id for an object of `request->bucket` that was read or
 * changed, if the bucket has ever had versioning. */
void metadata_reply_version(struct s3_request *request,
                            const struct object *object);

/* Set the encryption of a new object, and its version id unless that is null.
 */
void metadata_reply_new_version(struct s3_request *request,
                                const struct object *object);

/* Set x-amz-server-side-encryption if this storage policy encrypts. */
void metadata_reply_encryption(struct s3_request *request, uint32_t policy);

/* Set x-amz-version-id before the object exists, in case s3_keep_alive() sends
 * the headers early. Returns the value for `put.announced_version`. Once the
 * put has succeeded or failed, the caller withdraws the header. */
uint64_t metadata_announce_version(struct s3_request *request);
void metadata_withdraw_version(struct s3_request *request);

/* Set the headers for an `error` of object_stat(), and return that error. */
MUST_CHECK enum s3_error metadata_reply_missing(struct s3_request *request,
                                                const struct object *object,
                                                enum s3_error error);

/* Set the header x-amz-checksum-ALGORITHM, unless there is no checksum. */
void metadata_reply_checksum(struct s3_request *request,
                             const struct s3_checksum *checksum);

/* Set x-amz-checksum-type, unless the object has no checksum. */
void metadata_reply_checksum_type(struct s3_request *request,
                                  const struct object *object);

/* Add the element ChecksumALGORITHM, unless there is no checksum. */
void metadata_write_checksum(struct xml_writer *xml,
                             const struct s3_checksum *checksum);

/* Return "COMPOSITE" or "FULL_OBJECT", or NULL if there is no checksum. */
const char *metadata_checksum_type(const struct s3_checksum *checksum);
