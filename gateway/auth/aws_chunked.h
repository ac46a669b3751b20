/* The aws-chunked encoding of a body:
 *
 *     SIZE[;chunk-signature=SIGNATURE] CRLF DATA CRLF     (repeated)
 *     0[;chunk-signature=SIGNATURE] CRLF
 *     [x-amz-checksum-NAME:VALUE CRLF [x-amz-trailer-signature:SIGNATURE CRLF]]
 *     CRLF
 *
 * SIZE is hexadecimal. Chunks may have any size, because they are not buffered:
 * a chunk's signature is verified after its bytes have been passed on. */
#pragma once

#include <stdint.h>

#include "gateway/auth/body_source.h"
#include "gateway/auth/signature.h"

/* Return a source, in the request's arena, that decodes `encoded`. `size` is
 * the declared size of the decoded bytes, which is not checked here.
 * `signature` is the request's verified Signature V4, which is copied, or NULL
 * if the chunks are not signed.
 *
 * Errors of reading: S3_INCOMPLETE_BODY, S3_MALFORMED_TRAILER,
 * S3_SIGNATURE_DOES_NOT_MATCH */
struct body_source *aws_chunked_open(struct body_source *encoded,
                                     uint64_t size,
                                     const struct signature *signature);
