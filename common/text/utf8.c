#include "common/text/utf8.h"

#include <stdint.h>

size_t utf8_char_size(const char *text)
{
    /* The smallest code point that needs each size. */
    static const uint32_t minimum[] = { 0, 0, 0x80, 0x800, 0x10000 };
    const unsigned char *bytes = (const unsigned char *)text;
    size_t size;
    uint32_t code;

    if (bytes[0] < 0x80) {
        return bytes[0] != 0;
    }
    if (bytes[0] < 0xc0 || bytes[0] >= 0xf8) {
        return 0;
    }
    size = 2u + (bytes[0] >= 0xe0) + (bytes[0] >= 0xf0);
    code = bytes[0] & (0x7fu >> size);
    for (size_t i = 1; i < size; i++) {
        if ((bytes[i] & 0xc0) != 0x80) {
            return 0;
        }
        code = code << 6 | (bytes[i] & 0x3f);
    }
    if (code < minimum[size] || code > 0x10ffff ||
        (code >= 0xd800 && code <= 0xdfff)) {
        return 0;
    }
    return size;
}

bool utf8_is_valid(const char *text)
{
    size_t size;

    while ((size = utf8_char_size(text)) > 0) {
        text += size;
    }
    return *text == '\0';
}

void utf8_replace_invalid(char *text)
{
    while (*text != '\0') {
        size_t size = utf8_char_size(text);

        if (size == 0) {
            *text++ = '?';
        }
        text += size;
    }
}
