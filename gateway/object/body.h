/* The body of PutObject, PostObject and UploadPart. */
#pragma once

#include <stdint.h>

#include "gateway/store/put.h"

/* The largest object or part that one request may upload. */
constexpr uint64_t BODY_SIZE_MAX = UINT64_C(5) << 30;

/* After payload_begin(): pass the whole body to put_write(), and record its MD5
 * and checksum in `put->record`. Of `put`, only `draft` and `record` are used.
 * Errors: those of payload_read() and put_write() */
MUST_CHECK enum s3_error body_receive(struct s3_request *request,
                                      struct put *put);
