/* Text encodings of the S3 protocol: percent-encoding and decimal
 * numbers. See common/encoding.h for hexadecimal and base64. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/memory/arena.h"
#include "common/text/utf8.h"

/* Percent-encode all but the unreserved characters of RFC 3986, with upper-case
 * digits, as Signature V4 requires. url_encode_path() also keeps '/'. */
char *url_encode(struct arena *arena, const char *text);
char *url_encode_path(struct arena *arena, const char *text);

/* Decode `size` percent-encoded bytes. url_decode_query() also turns '+' into a
 * space. Both return NULL for a malformed escape or a NUL. */
char *url_decode(struct arena *arena, const char *text, size_t size);
char *url_decode_query(struct arena *arena, const char *text, size_t size);

/* Parse a string of decimal digits. Returns false if it is empty, contains
 * anything else or exceeds `max`. */
bool decimal_parse(const char *text, uint64_t max, uint64_t *ret_number);
