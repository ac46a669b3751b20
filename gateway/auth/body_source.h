/* A stream of body bytes. Sources are stacked: the HTTP body is at the bottom,
 * and a decoder is a source that reads from another one. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "gateway/protocol/request.h"

struct body_source {
    /* Wait for the next piece, of 1 to `size_max` bytes, and lend it until the
     * next call. `*ret_size` is 0 at the end. The caller does not call this
     * again after the end or an error. */
    enum s3_error (*read)(struct body_source *source,
                          size_t size_max,
                          const void **ret_data,
                          size_t *ret_size);

    struct s3_request *request; /* borrowed */
    uint64_t size; /* as the client has declared it, or HTTP_SIZE_UNKNOWN */

    /* A header that followed the bytes; set at the end. NULL members: none. */
    struct http_header trailer;
};

/* Return the HTTP body of a request as a source, in the request's arena. */
struct body_source *body_source_http(struct s3_request *request);
