#include "ctl/server/key_merge.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/crypto/cipher.h"

constexpr int N_DIGITS = 64;

static_assert(N_DIGITS == 2 * CIPHER_KEY_SIZE);

/* The pointers are borrowed from the text. */
struct line {
    const char *start, *end; /* without the newline */
    unsigned long number;
    const char *digits;
    bool is_retired;
};

/* Find the next key from `*rest` on, and advance past its line. */
static bool next_key(const char **rest, struct line *ret_line)
{
    while (**rest != '\0') {
        struct line line = { .start = *rest, .end = strchrnul(*rest, '\n') };
        char *after;

        *rest = line.end + (*line.end != '\0');
        line.is_retired = line.start[strspn(line.start, " \t")] == '#';
        line.number =
            strtoul(line.start + strspn(line.start, "# \t"), &after, 10);
        line.digits = after + strspn(after, " \t");
        if (line.number != 0 && line.digits < line.end &&
            strspn(line.digits, "0123456789abcdefABCDEF") == N_DIGITS) {
            *ret_line = line;
            return true;
        }
    }
    return false;
}

static bool has_key(const char *text, const struct line *key)
{
    struct line line;

    while (next_key(&text, &line)) {
        if (line.number == key->number &&
            strncasecmp(line.digits, key->digits, N_DIGITS) == 0) {
            return true;
        }
    }
    return false;
}

static bool find_used(const char *text,
                      unsigned long number,
                      struct line *ret_line)
{
    while (next_key(&text, ret_line)) {
        if (ret_line->number == number && !ret_line->is_retired) {
            return true;
        }
    }
    return false;
}

bool key_merge_has_all(const char *text, const char *other)
{
    struct line key;

    while (next_key(&other, &key)) {
        if (!has_key(text, &key)) {
            return false;
        }
    }
    return true;
}

/* `key` takes the place of `rival`, because the order of the lines matters. */
static const char *displace(const char *text,
                            const struct line *rival,
                            const struct line *key,
                            struct arena *arena)
{
    (void)fprintf(
        stderr,
        "warning: data.key has had another key %lu, which data may "
        "need, so the new one has become a comment: give it an unused "
        "number, or make the old one a comment instead\n",
        key->number);
    return arena_printf(arena, "%.*s# %lu %.*s\n%lu %.*s%s",
                        (int)(rival->start - text), text, rival->number,
                        N_DIGITS, rival->digits, key->number, N_DIGITS,
                        key->digits, rival->end);
}

const char *key_merge(const char *text,
                      const char *other,
                      bool other_prevails,
                      struct arena *arena)
{
    const char *rest = other;
    const char *added = "";
    struct line key;

    if (!key_merge_has_all(text, other) && key_merge_has_all(other, text)) {
        return other;
    }
    while (next_key(&rest, &key)) {
        struct line rival;
        bool has_rival = !key.is_retired && find_used(text, key.number, &rival);

        if (has_key(text, &key)) {
            continue;
        }
        if (has_rival && other_prevails) {
            text = displace(text, &rival, &key, arena);
        } else {
            added = arena_printf(arena, "%s%s%lu %.*s\n", added,
                                 has_rival || key.is_retired ? "# " : "",
                                 key.number, N_DIGITS, key.digits);
        }
    }
    text = arena_printf(arena, "%s%s", added, text);
    assert(key_merge_has_all(text, other));
    return text;
}
