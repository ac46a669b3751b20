/* Validation of UTF-8 (RFC 3629). */
#pragma once

#include <stddef.h>

/* The size in bytes of the character that `text` starts with, or 0 if that is
 * not valid UTF-8 or is the end of the string. */
size_t utf8_char_size(const char *text);

bool utf8_is_valid(const char *text);

/* Replace each byte that is not part of a valid character with '?'. */
void utf8_replace_invalid(char *text);
