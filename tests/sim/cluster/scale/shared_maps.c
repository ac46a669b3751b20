#include "tests/sim/cluster/scale/shared_maps.h"

#include "tests/sim/cluster/run/report.h"

struct entry {
    uint64_t hash;
    struct cluster_map *map; /* counted */
    struct entry *next;      /* owned */
};

struct cluster_map *shared_map_newest;
bool shared_map_is_loading;

struct cluster_map **shared_map(uint64_t hash)
{
    static struct entry *entries;
    struct entry *entry = entries;

    while (entry != nullptr && entry->hash != hash) {
        entry = entry->next;
    }
    if (entry == nullptr) {
        entry = sim_alloc(sizeof *entry);
        *entry = (struct entry){ hash, nullptr, entries };
        entries = entry;
    }
    return &entry->map;
}
