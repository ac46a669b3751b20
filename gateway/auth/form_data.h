/* A streaming parser for the multipart/form-data (RFC 7578) of a browser
 * upload: some fields, followed by the field called "file". As in S3, whatever
 * follows the file is ignored.
 *
 * The post processor of libmicrohttpd cannot replace it. That drops names
 * without quotes, and all fields if a parameter follows the boundary. */
#pragma once

#include <stddef.h>

#include "common/err.h"

#include "gateway/auth/body_source.h"

/* Limits of all that precedes the file's bytes. */
constexpr unsigned FORM_DATA_PREFIX_SIZE_MAX = 64u << 10;
constexpr unsigned FORM_DATA_FIELDS_MAX = 256;

/* Everything is in the request's arena. */
struct form_data {
    /* Names are in lower case, and unique. There is room for
     * FORM_DATA_FIELDS_MAX + 1, so that the caller can add one. */
    struct http_header *fields;
    size_t n_fields;
    const char *filename;     /* without directories; may be empty */
    struct body_source *file; /* fails if the body ends within the file */
};

/* Read `body` up to the bytes of the file. `content_type` is the request's
 * header, or NULL.
 *
 * Errors: S3_PRECONDITION_FAILED the body is not a form;
 * S3_MALFORMED_POST_REQUEST; S3_INVALID_ARGUMENT a field is repeated, or there
 * is no file; S3_MAX_POST_PRE_DATA_LENGTH_EXCEEDED */
MUST_CHECK enum s3_error form_data_parse(struct body_source *body,
                                         const char *content_type,
                                         struct form_data *ret_form);
