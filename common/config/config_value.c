/* The value parsers of common/config.h. */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdckdint.h>
#include <stdio.h>
#include <string.h>

#include "common/config.h"

constexpr unsigned MILLION = 1000000;

constexpr uint64_t MINUTE_MS = 60000;
constexpr uint64_t HOUR_MS = 60 * MINUTE_MS;
constexpr uint64_t DAY_MS = 24 * HOUR_MS;

/* The part of a text that has not been parsed yet. */
struct cursor {
    const char *next; /* borrowed */
    const char *end;
};

/* ------------------------------------------------------------------- words */

/* The length of the white space character that the `length` bytes at `text`
 * begin with or, with `at_end`, end with; 0 if there is none. */
static size_t space_length(const char *text, size_t length, bool at_end)
{
    /* After ASCII: U+00A0, U+200B, U+202F and U+FEFF. The keys of stored
     * backups depend on this list (stream_file.c), so it must not change. */
    static const char *const spaces[] = {
        " ",        "\t",           "\r",           "\n",
        "\xc2\xa0", "\xe2\x80\x8b", "\xe2\x80\xaf", "\xef\xbb\xbf"
    };

    for (size_t i = 0; i < sizeof spaces / sizeof *spaces; i++) {
        size_t n = strlen(spaces[i]);

        if (n <= length &&
            memcmp(at_end ? text + length - n : text, spaces[i], n) == 0) {
            return n;
        }
    }
    return 0;
}

size_t config_trim(const char **text, size_t length)
{
    size_t n;

    length = strnlen(*text, length);
    while ((n = space_length(*text, length, false)) > 0) {
        *text += n;
        length -= n;
    }
    while ((n = space_length(*text, length, true)) > 0) {
        length -= n;
    }
    return length;
}

char *config_trim_in_place(char *text)
{
    const char *start = text;
    size_t length = config_trim(&start, SIZE_MAX);

    text += start - text;
    text[length] = '\0';
    return text;
}

static void skip_space(struct cursor *cursor)
{
    size_t length =
        config_trim(&cursor->next, (size_t)(cursor->end - cursor->next));

    cursor->end = cursor->next + length;
}

static struct cursor cursor_at(const char *text)
{
    struct cursor cursor = { text, text + strlen(text) };

    skip_space(&cursor);
    return cursor;
}

static bool is_rest(struct cursor cursor, const char *word)
{
    size_t length = (size_t)(cursor.end - cursor.next);

    return strlen(word) == length &&
           strncasecmp(cursor.next, word, length) == 0;
}

bool config_is_word(const char *text, const char *word)
{
    return is_rest(cursor_at(text), word);
}

static int fold_key(char c)
{
    return c == '-' ? '_' : tolower((unsigned char)c);
}

bool config_is_same_key(const char *a, const char *b)
{
    while (*a != '\0' && fold_key(*a) == fold_key(*b)) {
        a++;
        b++;
    }
    return *a == '\0' && *b == '\0';
}

int config_parse_bool(const char *text, bool *ret_value)
{
    static const char *const words[][2] = {
        { "no", "yes" }, { "false", "true" },       { "off", "on" },
        { "0", "1" },    { "disabled", "enabled" }, { "n", "y" },
    };

    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        if (config_is_word(text, words[i][0]) ||
            config_is_word(text, words[i][1])) {
            *ret_value = config_is_word(text, words[i][1]);
            return 0;
        }
    }
    return -EINVAL;
}

bool config_is_off(const char *text)
{
    bool is_on;

    return config_parse_bool(text, &is_on) == 0
               ? !is_on
               : config_is_word(text, "none") || config_is_word(text, "never");
}

/* ----------------------------------------------------------------- numbers */

struct decimal {
    uint64_t whole;
    uint32_t millionths;
};

static bool is_at_digit(const struct cursor *cursor)
{
    return cursor->next < cursor->end && isdigit((unsigned char)*cursor->next);
}

static int take_integer(struct cursor *cursor, uint64_t *ret_number)
{
    *ret_number = 0;
    if (!is_at_digit(cursor)) {
        return -EINVAL;
    }
    while (is_at_digit(cursor)) {
        if (ckd_mul(ret_number, *ret_number, 10U) ||
            ckd_add(ret_number, *ret_number,
                    (unsigned)(*cursor->next++ - '0'))) {
            return -ERANGE;
        }
    }
    return 0;
}

/* Take a number and the white space after it. */
static int take_decimal(struct cursor *cursor, struct decimal *ret_number)
{
    uint32_t place = MILLION;
    int rc = take_integer(cursor, &ret_number->whole);

    ret_number->millionths = 0;
    if (rc == 0 && cursor->next < cursor->end && *cursor->next == '.') {
        cursor->next++;
        while (is_at_digit(cursor) && place > 1) {
            place /= 10;
            ret_number->millionths += place * (uint32_t)(*cursor->next++ - '0');
        }
        rc = place == MILLION || is_at_digit(cursor) ? -EINVAL : 0;
    }
    skip_space(cursor);
    return rc;
}

/* Add `number` times `factor`, rounded down, to `*sum`. Errors: -ERANGE */
static int add_product(struct decimal number, uint64_t factor, uint64_t *sum)
{
    uint64_t fraction = factor / MILLION * number.millionths +
                        factor % MILLION * number.millionths / MILLION;
    uint64_t whole;

    return ckd_mul(&whole, number.whole, factor) || ckd_add(sum, *sum, whole) ||
                   ckd_add(sum, *sum, fraction)
               ? -ERANGE
               : 0;
}

int config_parse_uint(const char *text,
                      uint64_t min,
                      uint64_t max,
                      uint64_t *ret_number)
{
    struct cursor cursor = { text, text + strlen(text) };
    uint64_t number;
    int rc = take_integer(&cursor, &number);

    if (rc != 0) {
        return rc;
    }
    if (cursor.next != cursor.end) {
        return -EINVAL;
    }
    if (number < min || number > max) {
        return -ERANGE;
    }
    *ret_number = number;
    return 0;
}

int config_parse_percent(const char *text, uint32_t *ret_ppm)
{
    struct cursor cursor = cursor_at(text);
    struct decimal number;
    uint64_t ppm = 0;
    int rc = take_decimal(&cursor, &number);

    if (rc != 0 || !is_rest(cursor, "%")) {
        return rc != 0 ? rc : -EINVAL;
    }
    if (add_product(number, MILLION / 100, &ppm) != 0 || ppm > MILLION) {
        return -ERANGE;
    }
    *ret_ppm = (uint32_t)ppm;
    return 0;
}

/* ------------------------------------------------------------------- sizes */

static const char size_prefixes[] = "KMGTPE";

/* The bytes in the unit, or 0 if it is not a unit of size. */
static uint64_t size_factor(struct cursor unit)
{
    const char *prefix;

    if (is_rest(unit, "") || is_rest(unit, "B") || is_rest(unit, "bytes")) {
        return 1;
    }
    prefix = strchr(size_prefixes, toupper((unsigned char)*unit.next++));
    if (prefix == nullptr || !(is_rest(unit, "") || is_rest(unit, "B") ||
                               is_rest(unit, "i") || is_rest(unit, "iB"))) {
        return 0;
    }
    return UINT64_C(1) << 10 * (prefix - size_prefixes + 1);
}

static int parse_size(struct cursor cursor, uint64_t *ret_bytes)
{
    struct decimal number;
    uint64_t bytes = 0;
    int rc = take_decimal(&cursor, &number);

    if (rc == 0) {
        uint64_t factor = size_factor(cursor);

        rc = factor != 0 ? add_product(number, factor, &bytes) : -EINVAL;
    }
    if (rc == 0) {
        *ret_bytes = bytes;
    }
    return rc;
}

int config_parse_size(const char *text, uint64_t *ret_bytes)
{
    return parse_size(cursor_at(text), ret_bytes);
}

int config_parse_rate(const char *text, uint64_t *ret_bytes_per_s)
{
    struct cursor cursor = cursor_at(text);

    if (config_is_off(text) || is_rest(cursor, "unlimited")) {
        *ret_bytes_per_s = 0;
        return 0;
    }
    if (cursor.end - cursor.next > 2 &&
        strncasecmp(cursor.end - 2, "/s", 2) == 0) {
        cursor.end -= 2;
        /* In "100Mb/s" the lower-case b means bits. */
        if (cursor.end[-1] == 'b' && cursor.end - cursor.next > 1 &&
            isupper((unsigned char)cursor.end[-2])) {
            return -EINVAL;
        }
    }
    return parse_size(cursor, ret_bytes_per_s);
}

struct config_text config_print_size(uint64_t bytes)
{
    struct config_text size;
    size_t n = 0;

    for (; bytes != 0 && bytes % 1024 == 0; n++) {
        bytes /= 1024;
    }
    (void)snprintf(size.text, sizeof size.text, "%" PRIu64 "%.1s%s", bytes,
                   n > 0 ? size_prefixes + n - 1 : "", n > 0 ? "iB" : "");
    return size;
}

/* --------------------------------------------------------------- durations */

/* The first name of a unit is the one that is printed. */
static const struct {
    uint64_t ms;
    const char *names[6];
} time_units[] = {
    { 7 * DAY_MS, { "w", "week", "weeks" } },
    { DAY_MS, { "d", "day", "days" } },
    { HOUR_MS, { "h", "hr", "hrs", "hour", "hours" } },
    { MINUTE_MS, { "min", "m", "mins", "minute", "minutes" } },
    { 1000, { "s", "sec", "secs", "second", "seconds" } },
    { 1, { "ms", "msec", "millisecond", "milliseconds" } },
};

/* Take a unit of time and the white space after it. Returns its milliseconds,
 * or 0 if there is no such unit. */
static uint64_t take_time_unit(struct cursor *cursor)
{
    struct cursor unit = { cursor->next, cursor->next };

    while (unit.end < cursor->end && isalpha((unsigned char)*unit.end)) {
        unit.end++;
    }
    cursor->next = unit.end;
    skip_space(cursor);
    if (unit.end - unit.next == 1 && *unit.next == 'M') {
        return 0;
    }
    for (size_t i = 0; i < sizeof time_units / sizeof *time_units; i++) {
        for (const char *const *name = time_units[i].names; *name != nullptr;
             name++) {
            if (is_rest(unit, *name)) {
                return time_units[i].ms;
            }
        }
    }
    return 0;
}

/* In a sum such as "1h 30min", each part has a smaller unit than the last. */
int config_parse_duration(const char *text, int64_t *ret_ms)
{
    struct cursor cursor = cursor_at(text);
    uint64_t last_unit_ms = UINT64_MAX;
    uint64_t ms = 0;
    int rc;

    do {
        struct decimal number;
        uint64_t unit_ms;

        rc = take_decimal(&cursor, &number);
        if (rc != 0) {
            return rc;
        }
        unit_ms = cursor.next == cursor.end && last_unit_ms == UINT64_MAX
                      ? 1000
                      : take_time_unit(&cursor);
        rc = unit_ms == 0 || unit_ms >= last_unit_ms
                 ? -EINVAL
                 : add_product(number, unit_ms, &ms);
        last_unit_ms = unit_ms;
    } while (rc == 0 && cursor.next != cursor.end);
    if (rc == 0 && ms > CONFIG_DURATION_MS_MAX) {
        rc = -ERANGE;
    }
    if (rc == 0) {
        *ret_ms = (int64_t)ms;
    }
    return rc;
}

int config_parse_seconds(const char *text,
                         uint32_t min,
                         uint32_t max,
                         uint32_t *ret_seconds)
{
    int64_t ms;
    int rc = config_parse_duration(text, &ms);

    if (rc != 0) {
        return rc;
    }
    if (ms % 1000 != 0) {
        return -EINVAL;
    }
    if (ms / 1000 < min || ms / 1000 > max) {
        return -ERANGE;
    }
    *ret_seconds = (uint32_t)(ms / 1000);
    return 0;
}

struct config_text config_print_seconds(uint64_t seconds)
{
    struct config_text time = { "0s" };
    size_t length = 0;

    /* From days on: "14d" is clearer than "2w". */
    for (size_t i = 1; seconds > 0; i++) {
        uint64_t unit_s = time_units[i].ms / 1000;

        if (seconds >= unit_s) {
            length += (size_t)snprintf(
                time.text + length, sizeof time.text - length, "%" PRIu64 "%s",
                seconds / unit_s, time_units[i].names[0]);
            seconds %= unit_s;
        }
    }
    return time;
}
