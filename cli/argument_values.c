#include "cli/argument_values.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "common/config.h"
#include "common/object/policy.h"

int argument_add_seeds(struct tree_call *call,
                       const char *what,
                       const char *list,
                       struct errmsg *msg)
{
    struct errmsg why = { "" };
    int rc = config_parse_addresses(list, &call->seeds, &call->n_seeds, &why);

    if (rc != 0) {
        errmsg_set(msg, "%s: %s", what, why.text);
    }
    return rc;
}

int argument_parse_seconds(const char *what,
                           const char *text,
                           uint32_t max_s,
                           uint32_t *ret_seconds,
                           struct errmsg *msg)
{
    if (config_parse_seconds(text, 1, max_s, ret_seconds) != 0) {
        errmsg_set(msg,
                   "invalid %s '%s': expected a time from 1s to %s, such as "
                   "30min or 2h",
                   what, text, config_print_seconds(max_s).text);
        return -EINVAL;
    }
    return 0;
}

bool argument_is_date(const char *text, int64_t *ret_time_s)
{
    static const char *const formats[] = { "%F", "%FT%T", "%FT%TZ", "%F %T",
                                           "%F %T UTC" };

    for (size_t i = 0; i < sizeof formats / sizeof *formats; i++) {
        struct tm date = { 0 };
        const char *end = strptime(text, formats[i], &date);
        int day = date.tm_mday;

        *ret_time_s = timegm(&date);
        if (end != nullptr && *end == '\0' && date.tm_mday == day) {
            return true;
        }
    }
    return false;
}

int argument_parse_number(const char *what,
                          const char *text,
                          uint32_t min,
                          uint32_t max,
                          uint32_t *ret_number,
                          struct errmsg *msg)
{
    uint64_t number;

    if (config_parse_uint(text, min, max, &number) != 0) {
        errmsg_set(msg,
                   "invalid %s '%s': expected a number from %" PRIu32
                   " to %" PRIu32,
                   what, text, min, max);
        return -EINVAL;
    }
    *ret_number = (uint32_t)number;
    return 0;
}

int argument_check_policy(struct tree_call *,
                          const char *text,
                          struct errmsg *msg)
{
    uint32_t suffixes;
    uint32_t k;
    uint32_t m;

    return policy_parse_full(text, &k, &m, &suffixes, msg);
}

int argument_parse_zone(const char *what,
                        const char *text,
                        struct zone *ret_zone,
                        struct errmsg *msg)
{
    struct errmsg why = { "" };
    int rc = zone_parse(text, ret_zone, &why);

    if (rc != 0) {
        errmsg_set(msg, "%s %s", what, why.text);
    }
    return rc;
}

char *argument_clean_token(struct arena *arena, const char *text)
{
    char *token = arena_alloc(arena, strlen(text) + 1);

    for (size_t n = 0; config_trim(&text, SIZE_MAX) > 0; text++) {
        if (strchr("\"'`", *text) == nullptr) {
            token[n++] = *text;
        }
    }
    return token;
}

int argument_refuse(const char *reason, struct errmsg *msg)
{
    errmsg_set(msg, "%s", reason);
    return -EINVAL;
}

int argument_missing(const char *what, struct errmsg *msg)
{
    errmsg_set(msg, "missing argument: %s", what);
    return -EINVAL;
}
