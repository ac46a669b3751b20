/* Bytes as text: hexadecimal and base64 (RFC 4648, sections 8 and 4), and
 * percent-encoding (RFC 3986). */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

/* Buffer sizes for the encoding of `size` bytes, including the NUL. */
#define ENCODING_HEX_SIZE(size)     (2 * (size_t)(size) + 1)
#define ENCODING_BASE64_SIZE(size)  (((size_t)(size) + 2) / 3 * 4 + 1)
#define ENCODING_PERCENT_SIZE(size) (3 * (size_t)(size) + 1)

/* Write lower-case hexadecimal digits and a NUL. */
void encoding_to_hex(const void *data, size_t size, char *ret_text);

/* Decode `text`, which must consist of exactly 2 * `size` hexadecimal digits of
 * either case. Errors: -EINVAL */
MUST_CHECK int encoding_from_hex(const char *text,
                                 size_t size,
                                 uint8_t *ret_data);

/* Write padded base64 and a NUL. */
void encoding_to_base64(const void *data, size_t size, char *ret_text);

/* Decode padded base64 without white space into at most `capacity` bytes.
 *
 * Errors: -EINVAL  The text is not what encoding_to_base64() writes, or it
 *                  encodes more than `capacity` bytes. */
MUST_CHECK int encoding_from_base64(const char *text,
                                    size_t capacity,
                                    uint8_t *ret_data,
                                    size_t *ret_size);

/* Percent-encode all but the unreserved characters, with upper-case digits. */
void encoding_to_percent(const char *text, bool keeps_slashes, char *ret_text);

/* Decode `size` percent-encoded bytes, in which '+' stands for `plus`, to a
 * string of at most that length. `ret_text` may be `text`.
 * Errors: -EINVAL a malformed escape, or a NUL */
MUST_CHECK int encoding_from_percent(const char *text,
                                     size_t size,
                                     char plus,
                                     char *ret_text);
