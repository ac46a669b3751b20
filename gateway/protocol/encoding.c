#include "gateway/protocol/encoding.h"

#include <string.h>

#include "common/config.h"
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
    return config_parse_uint(text, 0, max, ret_number) == 0;
}
