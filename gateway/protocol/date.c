/* The program never calls setlocale(3), so the names of days and months in
 * strftime(3) and strptime(3) are English. */
#include "gateway/protocol/date.h"

#include <ctype.h>
#include <string.h>
#include <time.h>

#define DATE_SIZE 32

static struct tm split(int64_t time_ns)
{
    time_t seconds = time_ns / NS_PER_S - (time_ns % NS_PER_S < 0);
    struct tm utc = { 0 };

    (void)gmtime_r(&seconds, &utc);
    return utc;
}

char *date_format_http(struct arena *arena, int64_t time_ns)
{
    struct tm utc = split(time_ns);
    char *text = arena_alloc(arena, DATE_SIZE);

    (void)strftime(text, DATE_SIZE, "%a, %d %b %Y %H:%M:%S GMT", &utc);
    return text;
}

char *date_format_iso(struct arena *arena, int64_t time_ns)
{
    struct tm utc = split(time_ns);
    char *text = arena_alloc(arena, DATE_SIZE);

    (void)strftime(text, DATE_SIZE, "%Y-%m-%dT%H:%M:%S.000Z", &utc);
    return text;
}

/* Returns false for a day that the month does not have. */
static bool join(struct tm fields, int64_t *ret_time_s)
{
    const struct tm given = fields;
    int64_t time_s;

    fields.tm_sec = 0; /* a leap second would change the day */
    time_s = timegm(&fields);
    if (fields.tm_mday != given.tm_mday) {
        return false;
    }
    *ret_time_s = time_s + given.tm_sec - given.tm_gmtoff;
    return true;
}

bool date_parse_http(const char *text, int64_t *ret_time_s)
{
    static const char *const formats[] = {
        "%a, %d %b %Y %H:%M:%S GMT", "%a, %d %b %Y %H:%M:%S UTC",
        "%a, %d %b %Y %H:%M:%S %z",  "%A, %d-%b-%y %H:%M:%S GMT",
        "%a %b %d %H:%M:%S %Y",
    };

    for (size_t i = 0; i < sizeof formats / sizeof *formats; i++) {
        struct tm fields = { 0 };
        const char *end = strptime(text, formats[i], &fields);

        if (end != NULL && *end == '\0') {
            return join(fields, ret_time_s);
        }
    }
    return false;
}

/* Whether `text` starts with `shape`, in which '0' stands for any digit.
 * strptime(3) alone also accepts spaces and shorter numbers. */
static bool has_shape(const char *text, const char *shape)
{
    for (; *shape != '\0'; shape++, text++) {
        if (*shape == '0' ? !isdigit((unsigned char)*text) : *text != *shape) {
            return false;
        }
    }
    return true;
}

bool date_parse_iso(const char *text, int64_t *ret_time_s)
{
    struct tm fields = { 0 };
    const char *end = NULL;

    if (has_shape(text, "00000000T000000Z")) {
        end = strptime(text, "%Y%m%dT%H%M%S", &fields);
    } else if (has_shape(text, "0000-00-00T00:00:00")) {
        end = strptime(text, "%Y-%m-%dT%H:%M:%S", &fields);
    }
    if (end != NULL && has_shape(end, ".0")) {
        end += 1 + strspn(end + 1, "0123456789");
    }
    return end != NULL && strcmp(end, "Z") == 0 && join(fields, ret_time_s);
}
