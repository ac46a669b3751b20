/* The settings of a cluster that can change while it runs, as text and in the
 * cluster map. cluster.conf and `gabion config` share their names and values.
 */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/config/setting.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"

/* The settings are numbered without gaps. */
constexpr int CLUSTER_SETTING_FIRST = GABION__SETTING__SETTING_POLICY;
constexpr int CLUSTER_SETTING_LAST = GABION__SETTING__SETTING_END - 1;

/* The longest maintenance of a node: 30 days. */
constexpr unsigned CLUSTER_MAINTENANCE_S_MAX = 2592000;

/* These settings, whose target is a struct cluster_map. */
extern const struct setting_table cluster_settings;

/* The other keys of cluster.conf, in [cluster] and in [node N]. Their target is
 * private to cluster_map_load.c. */
extern const struct setting_table cluster_fixed_settings;
extern const struct setting_table cluster_node_settings;

/* The setting's key in cluster.conf, such as "dead_after". */
const char *cluster_setting_name(Gabion__Setting setting);

/* Find a setting by its key. Errors: -EINVAL, described in `msg` */
MUST_CHECK int cluster_setting_find(const char *name,
                                    Gabion__Setting *ret_setting,
                                    struct errmsg *msg);

/* Parse a value. Errors: -EINVAL, described in `msg` without the key */
MUST_CHECK int cluster_setting_parse(Gabion__Setting setting,
                                     const char *text,
                                     uint64_t *ret_value,
                                     struct errmsg *msg);

/* Format a value as cluster_setting_parse() reads it. */
struct config_text cluster_setting_print(Gabion__Setting setting,
                                         uint64_t value);

/* Whether a setting and a value from an untrusted source are valid at a
 * feature level. */
bool cluster_setting_is_valid(Gabion__Setting setting,
                              uint64_t value,
                              uint32_t level);

uint64_t cluster_setting_get(const struct cluster_map *map,
                             Gabion__Setting setting);

/* Store a valid value of any setting but the policy. Returns whether it is new.
 */
bool cluster_setting_change(Gabion__ClusterMap *message,
                            Gabion__Setting setting,
                            uint64_t value);

/* Copy all settings but the policy between a map and its message. */
void cluster_settings_encode(const struct cluster_map *map,
                             Gabion__ClusterMap *message);
void cluster_settings_decode(const Gabion__ClusterMap *message,
                             struct cluster_map *map);
