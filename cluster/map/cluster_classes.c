#include "cluster/map/cluster_classes.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/object/policy.h"
#include "proto/wire.h"

static_assert(MAP_CLIENTS_MAX == OBJECT_REALM_LAST,
              "higher realms mark the ids of objects that have a class");

Gabion__ClassTable *cluster_classes_find(const Gabion__ClusterMap *message,
                                         uint32_t disk_class)
{
    for (size_t i = 0; i < message->n_class_table; i++) {
        if (message->class_table[i]->disk_class == disk_class) {
            return message->class_table[i];
        }
    }
    return nullptr;
}

uint32_t cluster_classes_n_assigned(const struct cluster_map *map,
                                    uint32_t disk_class)
{
    assert(disk_class < DISK_CLASSES);
    return disk_class == DISK_CLASS_ANY ? map->n_assigned
                                        : map->classes[disk_class].n_assigned;
}

uint32_t cluster_classes_spilling(const struct cluster_map *map)
{
    uint32_t spilling = 0;

    for (uint32_t i = DISK_CLASS_HDD; i < DISK_CLASSES; i++) {
        spilling |=
            map->classes[i].spill != GABION__SPILL__SPILL_NONE ? 1u << i : 0;
    }
    return spilling;
}

bool cluster_classes_may_narrow(const struct cluster_map *map)
{
    return !map->strict_policy;
}

static bool has_homes(const struct cluster_map *map, uint32_t tier)
{
    return policy_k(tier) + policy_m(tier) <=
           cluster_classes_n_assigned(map, policy_class(tier));
}

bool cluster_classes_has_pair(const uint32_t *policies,
                              size_t n,
                              uint32_t policy)
{
    for (size_t i = 0; i < n; i++) {
        if (policy_shape(policies[i]) == policy_shape(policy) &&
            policy_shape(policy_cold(policies[i])) ==
                policy_shape(policy_cold(policy))) {
            return true;
        }
    }
    return false;
}

bool cluster_classes_cover(const struct cluster_map *map, uint32_t policy)
{
    return has_homes(map, policy) && has_homes(map, policy_cold(policy)) &&
           (!policy_has_tiers(policy) ||
            cluster_classes_has_pair(map->hot_tiers, map->n_hot_tiers, policy));
}

int cluster_classes_decode(const Gabion__ClusterMap *message,
                           struct cluster_map *map)
{
    map->client_level = message->client_level;
    for (size_t i = 0; i < message->n_hot_tier; i++) {
        map->hot_tiers[map->n_hot_tiers++] = message->hot_tier[i];
    }
    for (size_t i = 0; i < message->n_class_table; i++) {
        const Gabion__ClassTable *table = message->class_table[i];
        struct placement *placement;
        int rc = placement_decode_sized(table->placement, table->n_placement,
                                        table->placement_width, 0, &placement);

        if (rc != 0) {
            return rc;
        }
        placement_set_class(map->placement, table->disk_class, placement);
        map->classes[table->disk_class] =
            (struct cluster_class){ .n_assigned = table->homes,
                                    .spill = table->spill };
        for (size_t j = 0; j < table->n_coding; j++) {
            map->classes[table->disk_class]
                .codings[policy_k(table->coding[j])] |=
                (uint16_t)(1u << policy_m(table->coding[j]));
        }
    }
    return 0;
}

uint32_t *cluster_classes_copy_table(const struct placement *placement,
                                     size_t *ret_n)
{
    size_t n =
        (size_t)placement_n_partitions(placement) * placement_width(placement);
    uint32_t *table = malloc(n * sizeof *table);

    *ret_n = table != nullptr ? n : 0;
    return table != nullptr
               ? memcpy(table, placement_table(placement), n * sizeof *table)
               : nullptr;
}

static int encode_codings(const struct cluster_class *class,
                          Gabion__ClassTable *table)
{
    table->coding =
        calloc((size_t)EC_K_MAX * (EC_M_MAX + 1), sizeof *table->coding);
    if (table->coding == nullptr) {
        return -ENOMEM;
    }
    for (uint32_t k = 1; k <= EC_K_MAX; k++) {
        for (uint32_t m = 0; m <= EC_M_MAX; m++) {
            if ((class->codings[k] & 1u << m) != 0) {
                table->coding[table->n_coding++] =
                    policy_with_class(policy_pack(k, m), table->disk_class);
            }
        }
    }
    return 0;
}

static int encode_table(const struct cluster_map *map,
                        uint32_t disk_class,
                        Gabion__ClusterMap *message)
{
    const struct placement *placement =
        placement_of_class(map->placement, disk_class);
    Gabion__ClassTable *table = wire_new(&gabion__class_table__descriptor);

    if (table == nullptr) {
        return -ENOMEM;
    }
    message->class_table[message->n_class_table++] = table;
    table->disk_class = disk_class;
    table->homes = map->classes[disk_class].n_assigned;
    table->spill = map->classes[disk_class].spill;
    table->placement_width = placement_width(placement);
    table->placement =
        cluster_classes_copy_table(placement, &table->n_placement);
    return table->placement != nullptr
               ? encode_codings(&map->classes[disk_class], table)
               : -ENOMEM;
}

int cluster_classes_encode(const struct cluster_map *map,
                           Gabion__ClusterMap *message)
{
    int rc = 0;

    message->client_level = map->client_level;
    message->hot_tier = calloc(map->n_hot_tiers + 1, sizeof *message->hot_tier);
    message->class_table = calloc(DISK_CLASSES, sizeof(void *));
    if (message->hot_tier == nullptr || message->class_table == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < map->n_hot_tiers; i++) {
        message->hot_tier[message->n_hot_tier++] = map->hot_tiers[i];
    }
    for (uint32_t i = DISK_CLASS_HDD; i < DISK_CLASSES && rc == 0; i++) {
        rc = map->classes[i].n_assigned > 0 ? encode_table(map, i, message) : 0;
    }
    return rc;
}
