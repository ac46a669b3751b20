#include "cluster/map/cluster_settings.h"

#include <assert.h>
#include <errno.h>

#include "common/feature.h"
#include "common/object/policy.h"
#include "common/suggestion.h"

/* The only setting that is not one integer of the map. */
constexpr int POLICY = GABION__SETTING__SETTING_POLICY;

struct row {
    struct setting setting;
    uint32_t level;                /* the feature level that a change needs */
    struct setting_member encoded; /* in Gabion__ClusterMap */
};

static int set_policy(const struct setting_input *input)
{
    struct cluster_map *map = input->target;

    return policy_parse(input->text, &map->policy.k, &map->policy.m,
                        input->msg);
}

/* clang-format off */
#define SETTING_TARGET struct cluster_map

/* `id` is a value of the schema's enum Setting. `field` has the same name in
 * the map and in its message. */
#define ROW(id, level, key, field, kind, low, high, preset, text)              \
    [GABION__SETTING__##id - CLUSTER_SETTING_FIRST] = {                        \
        SETTING_NUMBER(key, field, kind, low, high, preset, text), (level),    \
        SETTING_INTEGER(Gabion__ClusterMap, field, high) }

/* The default of a new setting must be stored as 0. Existing maps have that
 * value, and all releases must compute the same map from a cluster.conf. */
static const struct row rows[] = {
    { SETTING_OTHER("policy", set_policy, "POLICY", "ec:4+2",
        "how new data is stored unless its file has a policy: ec:K+M for K "
        "data and M parity blocks, or copies:N. Existing data stays as it is: "
        "gabion policy -R converts it"),
      .level = FEATURE_LEVEL_FLOOR },
    ROW(SETTING_DEAD_AFTER, FEATURE_LEVEL_FLOOR, "dead_after",
        dead_after_s, setting_period, 0, SETTING_PERIOD_MAX, "10min",
        "how long a node may be unreachable before it is declared dead and "
        "its data is rebuilt on other nodes"),
    ROW(SETTING_SCRUB_PERIOD, FEATURE_LEVEL_FLOOR, "scrub_period",
        scrub_period_s, setting_period, 0, SETTING_PERIOD_MAX, "14d",
        "the time in which each node verifies all its blocks and databases"),
    /* A lower limit would not let one block through in a request's time. */
    ROW(SETTING_REPAIR_LIMIT, FEATURE_LEVEL_FLOOR, "repair_limit",
        repair_bytes_per_s, setting_rate, 1 << 20, 1ULL << 40, "unlimited",
        "how fast each node may receive blocks in a repair or rebalance"),
    ROW(SETTING_ORPHAN_AFTER, FEATURE_LEVEL_FLOOR, "orphan_after",
        orphan_after_s, setting_period, 0, SETTING_PERIOD_MAX, "1h",
        "the age at which blocks that were never committed are deleted"),
    ROW(SETTING_REWRITE_AFTER, FEATURE_LEVEL_FLOOR, "rewrite_after",
        rewrite_after_s, setting_period, 0, SETTING_PERIOD_MAX, "10min",
        "the idle time after which a small file is packed and a fragmented one "
        "is rewritten. A busy file is defragmented this often. 'never' also "
        "stops the compaction of mostly overwritten objects, but not the "
        "conversion to a new policy"),
    ROW(SETTING_MANUAL_SHARDS, FEATURE_LEVEL_FLOOR, "manual_shards",
        manual_shards, setting_bool, 0, 1, "no",
        "whether only gabion shards moves metadata slots. Otherwise the "
        "cluster also moves those of an overloaded shard"),
    ROW(SETTING_MIN_NINES, FEATURE_LEVEL_FLOOR, "min_nines",
        min_nines, setting_count, 0, 30, "0",
        "gabion status warns if the estimated durability has fewer nines. "
        "gabion durability --nines sets this, and chooses the policy"),
    ROW(SETTING_STRICT_POLICY, FEATURE_LEVEL_FLOOR, "strict_policy",
        strict_policy, setting_bool, 0, 1, "no",
        "whether writes fail while too few nodes are up for their policy. "
        "Otherwise they use a narrower code, and the data is converted when "
        "the nodes have returned"),
};
/* clang-format on */

static_assert(sizeof rows / sizeof *rows == CLUSTER_SETTING_LAST,
              "each value of enum Setting needs a row");

const struct setting_table cluster_settings =
    SETTING_TABLE("cluster", SETTING_STYLE_KEY, rows);

static bool is_known(Gabion__Setting setting)
{
    return setting >= CLUSTER_SETTING_FIRST && setting <= CLUSTER_SETTING_LAST;
}

static const struct row *row_of(Gabion__Setting setting)
{
    assert(is_known(setting));
    return &rows[setting - CLUSTER_SETTING_FIRST];
}

const char *cluster_setting_name(Gabion__Setting setting)
{
    return row_of(setting)->setting.name;
}

int cluster_setting_find(const char *name,
                         Gabion__Setting *ret_setting,
                         struct errmsg *msg)
{
    struct suggestion near = { .word = name };
    const struct row *row =
        (const struct row *)setting_find(&cluster_settings, name, &near);

    if (row != nullptr) {
        *ret_setting = (Gabion__Setting)(row - rows + CLUSTER_SETTING_FIRST);
        return 0;
    }
    if (setting_find(&cluster_fixed_settings, name, nullptr) != nullptr) {
        errmsg_set(msg, "'%s' can be set only before the cluster is created",
                   name);
    } else {
        errmsg_set(msg, "unknown setting '%s'%s: see gabion config --help",
                   name, near.text);
    }
    return -EINVAL;
}

int cluster_setting_parse(Gabion__Setting setting,
                          const char *text,
                          uint64_t *ret_value,
                          struct errmsg *msg)
{
    struct cluster_map map = { 0 };
    int rc = setting_set(&row_of(setting)->setting, SETTING_STYLE_KEY, &map,
                         text, msg);

    if (rc == 0) {
        *ret_value = cluster_setting_get(&map, setting);
    }
    return rc;
}

struct config_text cluster_setting_print(Gabion__Setting setting,
                                         uint64_t value)
{
    const struct setting_type *type = row_of(setting)->setting.type;
    struct config_text printed;

    if (setting == POLICY) {
        char text[POLICY_TEXT_SIZE];

        policy_print(policy_k((uint32_t)value), policy_m((uint32_t)value),
                     text);
        (void)snprintf(printed.text, sizeof printed.text, "%.*s",
                       (int)sizeof printed.text - 1, text);
    } else if (value == 0 && type->off != nullptr) {
        (void)snprintf(printed.text, sizeof printed.text, "%s", type->off);
    } else {
        printed = type->print(value);
    }
    return printed;
}

bool cluster_setting_is_valid(Gabion__Setting setting,
                              uint64_t value,
                              uint32_t level)
{
    if (!is_known(setting) || level < row_of(setting)->level) {
        return false;
    }
    if (setting == POLICY) {
        return value != 0 && value <= UINT32_MAX &&
               policy_is_valid((uint32_t)value) &&
               value == policy_pack(policy_k((uint32_t)value),
                                    policy_m((uint32_t)value));
    }
    return setting_is_in_range(&row_of(setting)->setting, value);
}

uint64_t cluster_setting_get(const struct cluster_map *map,
                             Gabion__Setting setting)
{
    return setting == POLICY
               ? policy_pack(map->policy.k, map->policy.m)
               : setting_load(map, row_of(setting)->setting.member);
}

bool cluster_setting_change(Gabion__ClusterMap *message,
                            Gabion__Setting setting,
                            uint64_t value)
{
    uint64_t old = setting_load(message, row_of(setting)->encoded);

    setting_store(message, row_of(setting)->encoded, value);
    return value != old;
}

void cluster_settings_encode(const struct cluster_map *map,
                             Gabion__ClusterMap *message)
{
    for (Gabion__Setting i = POLICY + 1; i <= CLUSTER_SETTING_LAST; i++) {
        setting_store(message, row_of(i)->encoded, cluster_setting_get(map, i));
    }
}

void cluster_settings_decode(const Gabion__ClusterMap *message,
                             struct cluster_map *map)
{
    for (Gabion__Setting i = POLICY + 1; i <= CLUSTER_SETTING_LAST; i++) {
        setting_store(map, row_of(i)->setting.member,
                      setting_load(message, row_of(i)->encoded));
    }
}
