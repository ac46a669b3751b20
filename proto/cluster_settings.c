#include "proto/cluster_settings.h"

#include <errno.h>
#include <stdio.h>

#include "common/object/policy.h"
#include "common/suggestion.h"

#define SECONDS_MAX 100000000u

/* A lower limit would not let one block through in a repair request's time. */
#define REPAIR_LIMIT_MIN (UINT64_C(1) << 20)
#define REPAIR_LIMIT_MAX (UINT64_C(1) << 40)

static const char *const names[] = {
    [GABION__SETTING__SETTING_POLICY] = "policy",
    [GABION__SETTING__SETTING_DEAD_AFTER] = "dead_after",
    [GABION__SETTING__SETTING_SCRUB_PERIOD] = "scrub_period",
    [GABION__SETTING__SETTING_REPAIR_LIMIT] = "repair_limit",
    [GABION__SETTING__SETTING_ORPHAN_AFTER] = "orphan_after",
    [GABION__SETTING__SETTING_REWRITE_AFTER] = "rewrite_after",
};

const char *cluster_setting_name(Gabion__Setting setting)
{
    return names[setting];
}

int cluster_setting_find(const char *name,
                         Gabion__Setting *ret_setting,
                         struct errmsg *msg)
{
    static const char *const fixed[] = { "id", "unit", "min_write", "shards",
                                         "replicas" };
    struct suggestion near = { .word = name };

    for (int i = CLUSTER_SETTING_FIRST; i <= CLUSTER_SETTING_LAST; i++) {
        if (config_is_same_key(name, names[i])) {
            *ret_setting = (Gabion__Setting)i;
            return 0;
        }
        suggestion_offer(&near, names[i]);
    }
    for (size_t i = 0; i < sizeof fixed / sizeof *fixed; i++) {
        if (config_is_same_key(name, fixed[i])) {
            errmsg_set(msg,
                       "'%s' can be set only before the cluster is created",
                       name);
            return -EINVAL;
        }
    }
    errmsg_set(msg, "unknown setting '%s'%s: see gabion config --help", name,
               near.text);
    return -EINVAL;
}

static int parse_policy(const char *text,
                        uint64_t *ret_value,
                        struct errmsg *msg)
{
    uint32_t k;
    uint32_t m;
    int rc = policy_parse(text, &k, &m, msg);

    if (rc == 0) {
        *ret_value = policy_pack(k, m);
    }
    return rc;
}

static int parse_limit(const char *text,
                       uint64_t *ret_value,
                       struct errmsg *msg)
{
    if (config_parse_rate(text, ret_value) != 0 ||
        !cluster_setting_is_valid(GABION__SETTING__SETTING_REPAIR_LIMIT,
                                  *ret_value)) {
        errmsg_set(msg,
                   "'%s' is not a rate in bytes from 1MiB/s to 1TiB/s, or "
                   "'unlimited'",
                   text);
        return -EINVAL;
    }
    return 0;
}

static int parse_period(const char *text,
                        uint64_t *ret_value,
                        struct errmsg *msg)
{
    uint32_t seconds = 0;

    if (!config_is_off(text) &&
        config_parse_seconds(text, 0, SECONDS_MAX, &seconds) != 0) {
        errmsg_set(msg,
                   "'%s' is not a time such as 600s, 10min or 14d, in whole "
                   "seconds up to %u, or 'never'",
                   text, SECONDS_MAX);
        return -EINVAL;
    }
    *ret_value = seconds;
    return 0;
}

int cluster_setting_parse(Gabion__Setting setting,
                          const char *text,
                          uint64_t *ret_value,
                          struct errmsg *msg)
{
    switch (setting) {
    case GABION__SETTING__SETTING_POLICY:
        return parse_policy(text, ret_value, msg);
    case GABION__SETTING__SETTING_REPAIR_LIMIT:
        return parse_limit(text, ret_value, msg);
    default:
        return parse_period(text, ret_value, msg);
    }
}

struct config_text cluster_setting_print(Gabion__Setting setting,
                                         uint64_t value)
{
    struct config_text printed = { "unlimited" };

    if (setting == GABION__SETTING__SETTING_POLICY) {
        policy_print_full((uint32_t)value, printed.text);
    } else if (setting != GABION__SETTING__SETTING_REPAIR_LIMIT) {
        printed = value != 0 ? config_print_seconds(value)
                             : (struct config_text){ "never" };
    } else if (value != 0) {
        (void)snprintf(printed.text, sizeof printed.text, "%.32s/s",
                       config_print_size(value).text);
    }
    return printed;
}

bool cluster_setting_is_valid(Gabion__Setting setting, uint64_t value)
{
    switch (setting) {
    case GABION__SETTING__SETTING_POLICY:
        return value != 0 && value <= UINT32_MAX &&
               policy_is_valid((uint32_t)value) &&
               (value & (POLICY_ENCRYPTED | POLICY_COMPRESSED)) == 0;
    case GABION__SETTING__SETTING_REPAIR_LIMIT:
        return value == 0 ||
               (value >= REPAIR_LIMIT_MIN && value <= REPAIR_LIMIT_MAX);
    default:
        return setting >= CLUSTER_SETTING_FIRST &&
               setting <= CLUSTER_SETTING_LAST && value <= SECONDS_MAX;
    }
}

uint64_t cluster_setting_get(const struct cluster_map *map,
                             Gabion__Setting setting)
{
    switch (setting) {
    case GABION__SETTING__SETTING_POLICY:
        return policy_pack(map->policy.k, map->policy.m);
    case GABION__SETTING__SETTING_DEAD_AFTER:
        return map->dead_after_s;
    case GABION__SETTING__SETTING_SCRUB_PERIOD:
        return map->scrub_period_s;
    case GABION__SETTING__SETTING_REPAIR_LIMIT:
        return map->repair_bytes_per_s;
    case GABION__SETTING__SETTING_ORPHAN_AFTER:
        return map->orphan_after_s;
    default:
        return map->rewrite_after_s;
    }
}
