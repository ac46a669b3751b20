/* The types of common/config/setting.h. */
#include <inttypes.h>
#include <string.h>

#include "common/config/setting.h"
#include "common/log.h"

static int parse_count(const char *text, uint64_t *ret_value)
{
    return config_parse_uint(text, 0, UINT64_MAX, ret_value);
}

static struct config_text print_count(uint64_t value)
{
    struct config_text count;

    (void)snprintf(count.text, sizeof count.text, "%" PRIu64, value);
    return count;
}

const struct setting_type setting_count = { "N",         "number",
                                            "",          parse_count,
                                            print_count, .max = UINT64_MAX };

/* "128M" rather than "128MiB". */
static struct config_text print_size(uint64_t bytes)
{
    struct config_text size = config_print_size(bytes);

    size.text[strcspn(size.text, "i")] = '\0';
    return size;
}

const struct setting_type setting_size = { "SIZE",     "size",
                                           "",         config_parse_size,
                                           print_size, .max = UINT64_MAX };

static struct config_text print_rate(uint64_t bytes_per_s)
{
    struct config_text rate;

    (void)snprintf(rate.text, sizeof rate.text, "%.32s/s",
                   config_print_size(bytes_per_s).text);
    return rate;
}

const struct setting_type setting_rate = {
    .syntax = "RATE",
    .noun = "rate in bytes",
    .hint = ", or 'unlimited'",
    .parse = config_parse_rate,
    .print = print_rate,
    .max = UINT64_MAX,
    .off = "unlimited",
};

static int parse_time(const char *text, uint64_t *ret_ms)
{
    return config_parse_duration(text, (int64_t *)ret_ms);
}

static struct config_text print_time(uint64_t ms)
{
    struct config_text time;

    (void)snprintf(time.text, sizeof time.text, "%" PRIu64 "ms", ms);
    return ms % 1000 == 0 ? config_print_seconds(ms / 1000) : time;
}

const struct setting_type setting_time = {
    .syntax = "TIME",
    .noun = "time",
    .hint = ", such as 30s",
    .parse = parse_time,
    .print = print_time,
    .max = SETTING_TIME_MAX,
};

static int parse_period(const char *text, uint64_t *ret_seconds)
{
    uint32_t seconds = 0;
    int rc = config_is_off(text)
                 ? 0
                 : config_parse_seconds(text, 0, UINT32_MAX, &seconds);

    *ret_seconds = seconds;
    return rc;
}

const struct setting_type setting_period = {
    .syntax = "TIME",
    .noun = "time",
    .hint = " such as 600s, 10min or 14d, in whole seconds up to 100000000, "
            "or 'never'",
    .parse = parse_period,
    .print = config_print_seconds,
    .max = SETTING_PERIOD_MAX,
    .off = "never",
};

static int parse_bool(const char *text, uint64_t *ret_value)
{
    bool is_on = false;
    int rc = config_parse_bool(text, &is_on);

    *ret_value = is_on;
    return rc;
}

static struct config_text print_bool(uint64_t value)
{
    static const struct config_text texts[] = { { "no" }, { "yes" } };

    return texts[value != 0];
}

const struct setting_type setting_bool = {
    .syntax = "yes|no",
    .noun = "boolean",
    .hint = "; use yes or no",
    .parse = parse_bool,
    .print = print_bool,
    .max = 1,
    .is_flag = true,
};

static int parse_log_level(const char *text, uint64_t *ret_value)
{
    enum log_level level = LOG_INFO;
    int rc = log_level_parse(text, &level);

    *ret_value = level;
    return rc;
}

const struct setting_type setting_log_level = {
    .syntax = "LEVEL",
    .noun = "log level",
    .hint = "; use error, warn, info or debug",
    .parse = parse_log_level,
};
