/* Text encodings of the S3 protocol: percent-encoding, UTF-8 and decimal
 * numbers. See common/encoding.h for hexadecimal and base64. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "gateway/http/arena.h"

/* Percent-encode all but the unreserved characters of RFC 3986, with upper-case
 * digits, as Signature V4 requires. url_encode_path() also keeps '/'. */
char *url_encode(struct arena *arena, const char *text);
char *url_encode_path(struct arena *arena, const char *text);

/* Decode `size` percent-encoded bytes. url_decode_query() also turns '+' into a
 * space. Both return NULL for a malformed escape or a NUL. */
char *url_decode(struct arena *arena, const char *text, size_t size);
char *url_decode_query(struct arena *arena, const char *text, size_t size);

/* The size in bytes of the character that `text` starts with, or 0 if that is
 * not valid UTF-8 or is the end of the string. */
size_t utf8_char_size(const char *text);

bool utf8_is_valid(const char *text);

/* Parse a string of decimal digits. Returns false if it is empty, contains
 * anything else or exceeds `max`. */
bool decimal_parse(const char *text, uint64_t max, uint64_t *ret_number);
