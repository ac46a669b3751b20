#include "gateway/protocol/encoding.h"

#include <ctype.h>
#include <string.h>

#include "common/encoding.h"

static char *encode(struct arena *arena, const char *text, bool keeps_slashes)
{
    char *encoded = arena_reserve(arena, 3 * strlen(text) + 1);

    encoding_to_percent(text, keeps_slashes, encoded);
    return encoded;
}

char *url_encode(struct arena *arena, const char *text)
{
    return encode(arena, text, false);
}

char *url_encode_path(struct arena *arena, const char *text)
{
    return encode(arena, text, true);
}

/* `plus` is what a '+' stands for. */
static char *decode(struct arena *arena,
                    const char *text,
                    size_t size,
                    char plus)
{
    char *decoded = arena_reserve(arena, size + 1);

    return encoding_from_percent(text, size, plus, decoded) == 0 ? decoded
                                                                 : NULL;
}

char *url_decode(struct arena *arena, const char *text, size_t size)
{
    return decode(arena, text, size, '+');
}

char *url_decode_query(struct arena *arena, const char *text, size_t size)
{
    return decode(arena, text, size, ' ');
}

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

bool decimal_parse(const char *text, uint64_t max, uint64_t *ret_number)
{
    uint64_t number = 0;

    do {
        if (!isdigit((unsigned char)*text) ||
            __builtin_mul_overflow(number, 10u, &number) ||
            __builtin_add_overflow(number, (unsigned)(*text - '0'), &number) ||
            number > max) {
            return false;
        }
    } while (*++text != '\0');
    *ret_number = number;
    return true;
}
