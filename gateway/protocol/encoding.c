#include "gateway/protocol/encoding.h"

#include <ctype.h>
#include <stdckdint.h>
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
                                                                 : nullptr;
}

char *url_decode(struct arena *arena, const char *text, size_t size)
{
    return decode(arena, text, size, '+');
}

char *url_decode_query(struct arena *arena, const char *text, size_t size)
{
    return decode(arena, text, size, ' ');
}

bool decimal_parse(const char *text, uint64_t max, uint64_t *ret_number)
{
    uint64_t number = 0;

    do {
        if (!isdigit((unsigned char)*text) || ckd_mul(&number, number, 10u) ||
            ckd_add(&number, number, (unsigned)(*text - '0')) || number > max) {
            return false;
        }
    } while (*++text != '\0');
    *ret_number = number;
    return true;
}
