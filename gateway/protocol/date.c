/* The program never calls setlocale(3), so the names of days and months in
 * strftime(3) and strptime(3) are English. */
#include "gateway/protocol/date.h"

#include <ctype.h>
#include <string.h>
#include <time.h>

#include "common/text/time_text.h"
#include "common/timespec.h"

char *date_format_http(struct arena *arena, int64_t time_ns)
{
    return arena_strdup(arena, time_text("%a, %d %b %Y %H:%M:%S GMT",
                                         timespec_of_ns(time_ns).tv_sec)
                                   .text);
}

char *date_format_iso(struct arena *arena, int64_t time_ns)
{
    return date_format_iso_ms(arena, timespec_of_ns(time_ns).tv_sec * MS_PER_S);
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

        if (end != nullptr && *end == '\0') {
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

/* Parse all but the zone, and return that, or NULL if `text` is invalid. */
static const char *parse_iso_fields(const char *text,
                                    struct tm *fields,
                                    int *ret_ms)
{
    const char *end = nullptr;

    *ret_ms = 0;
    if (has_shape(text, "00000000T000000Z")) {
        end = strptime(text, "%Y%m%dT%H%M%S", fields);
    } else if (has_shape(text, "0000-00-00T00:00:00")) {
        end = strptime(text, "%Y-%m-%dT%H:%M:%S", fields);
    }
    if (end != nullptr && has_shape(end, ".0")) {
        for (int weight = 100; has_shape(++end, "0"); weight /= 10) {
            *ret_ms += (*end - '0') * weight;
        }
    }
    return end;
}

bool date_parse_iso(const char *text, int64_t *ret_time_s)
{
    struct tm fields = { 0 };
    int ms;
    const char *zone = parse_iso_fields(text, &fields, &ms);

    return zone != nullptr && strcmp(zone, "Z") == 0 &&
           join(fields, ret_time_s);
}

char *date_format_iso_ms(struct arena *arena, int64_t time_ms)
{
    return arena_printf(arena, "%s.%03dZ",
                        time_text("%Y-%m-%dT%H:%M:%S", time_ms / MS_PER_S).text,
                        (int)(time_ms % MS_PER_S));
}

bool date_parse_iso_ms(const char *text, int64_t *ret_time_ms)
{
    struct tm fields = { 0 };
    int64_t time_s;
    int ms;
    const char *zone = parse_iso_fields(text, &fields, &ms);
    const char *end = zone != nullptr ? strptime(zone, "%z", &fields) : nullptr;

    if (end == nullptr || *end != '\0' || !join(fields, &time_s)) {
        return false;
    }
    *ret_time_ms = time_s * MS_PER_S + ms;
    return true;
}
