/* The body of a request, decoded and verified.
 *
 * The reader removes aws-chunked framing, and checks whatever the client has
 * declared: the size, the signed SHA-256, chunk signatures, Content-MD5 and an
 * x-amz-checksum-* header or trailer. Most of that can be checked only at the
 * end. A handler must therefore not act on the bytes, or publish them, until
 * payload_read() has reported the end without an error.
 *
 * The x-amz-checksum-* headers of CompleteMultipartUpload describe the object
 * and not the body, so they are left to the handler.
 *
 * Each function that reads can fail with S3_BAD_DIGEST, S3_INVALID_DIGEST,
 * S3_INCOMPLETE_BODY, S3_SIGNATURE_DOES_NOT_MATCH and the like. After an error
 * the handler must not read again. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/crypto/digest.h"
#include "common/err.h"

#include "gateway/auth/s3_checksum.h"
#include "gateway/protocol/request.h"
#include "gateway/protocol/xml_reader.h"

struct body_source;

/* What was computed from the decoded body. */
struct payload_summary {
    uint64_t size;
    uint8_t md5[DIGEST_MD5_SIZE];
    struct s3_checksum checksum; /* S3_CHECKSUM_NONE if none was requested */
};

/* The decoded size that the client has declared, or HTTP_SIZE_UNKNOWN. */
uint64_t payload_size(const struct s3_request *request);

/* Prepare to read the bytes of an object or a part. This checks the headers
 * and reads nothing, so a refusal costs the client no upload. Call it once,
 * before payload_read().
 *
 * `algorithm` is a checksum to compute even if the client sends none, or
 * S3_CHECKSUM_NONE. A client that sends a different one is refused.
 *
 * Errors: S3_MISSING_CONTENT_LENGTH, S3_INVALID_DIGEST, S3_INVALID_REQUEST;
 * S3_ENTITY_TOO_LARGE beyond `size_max`, also from payload_read() */
MUST_CHECK enum s3_error payload_begin(struct s3_request *request,
                                       enum s3_checksum_algorithm algorithm,
                                       uint64_t size_max);

/* Wait for the next piece, of 1 to `size_max` bytes, and lend it until the next
 * call. `*ret_size` is 0 when the whole body has been read and verified. */
MUST_CHECK enum s3_error payload_read(struct s3_request *request,
                                      size_t size_max,
                                      const void **ret_data,
                                      size_t *ret_size);

/* Valid once payload_read() has reported the end. */
const struct payload_summary *payload_summary(const struct s3_request *request);

/* Read and verify a small body, without payload_begin(). `*ret_data` is in the
 * arena and is followed by a NUL.
 * Errors: S3_MAX_MESSAGE_LENGTH_EXCEEDED beyond `size_max` */
MUST_CHECK enum s3_error payload_read_all(struct s3_request *request,
                                          size_t size_max,
                                          const char **ret_data,
                                          size_t *ret_size);

/* Read the body with payload_read_all(), parse it, and check its elements with
 * xml_schema_check().
 * Errors: S3_MALFORMED_XML, also for an empty body */
MUST_CHECK enum s3_error payload_read_xml(struct s3_request *request,
                                          const char *root_name,
                                          const struct xml_node **ret_root);

/* For authentication: make `source` the payload of the request. `sha256` is the
 * digest that the body must have, or NULL. Both are borrowed. */
void payload_attach(struct s3_request *request,
                    struct body_source *source,
                    const uint8_t *sha256);
