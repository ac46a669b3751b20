/* The characters that a terminal obeys instead of showing them. */
#pragma once

#include <stddef.h>

/* The size in bytes of the control character that `text` starts with, or 0 if
 * it starts with none. U+0080 to U+009F count, in UTF-8. */
static inline size_t control_char_size(const char *text)
{
    const unsigned char *bytes = (const unsigned char *)text;

    if (bytes[0] == 0xc2) {
        return bytes[1] >= 0x80 && bytes[1] < 0xa0 ? 2 : 0;
    }
    return (bytes[0] != 0 && bytes[0] < ' ') || bytes[0] == 0x7f;
}
