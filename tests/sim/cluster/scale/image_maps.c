/* The image's side of shared_maps.h. It also lets a seed run a few nodes as a
 * large cluster, which puts those mechanisms under all faults. */
#include <assert.h>
#include <stdlib.h>

#include "cluster/map/cluster_map_load.h"
#include "cluster/map/topology.h"
#include "common/checksum.h"
#include "tests/sim/cluster/disk/disk.h"
#include "tests/sim/cluster/scale/scale.h"
#include "tests/sim/cluster/scale/shared_maps.h"

#define WRAP(name) typeof(name) __real_##name, __wrap_##name

constexpr unsigned N_OBJECTS = 2000000;

WRAP(topology_is_large);
WRAP(cluster_map_load);
WRAP(cluster_map_load_unplaced);
WRAP(cluster_map_decode);

bool __wrap_topology_is_large(const struct cluster_map *map)
{
    static int acts_large = -1;

    if (acts_large < 0) {
        acts_large = choose_flag("shape.acts_large", 15);
    }
    return acts_large || __real_topology_is_large(map);
}

/* Frees `bytes`. */
static struct cluster_map **find_shared(void *bytes, size_t size)
{
    uint64_t hash = (uint64_t)size << 32 | checksum_crc32c(bytes, size);

    free(bytes);
    return shared_map(hash);
}

/* A load takes several turns, during which other processes wait for its result.
 */
static int load_shared(typeof(cluster_map_load) *load,
                       const char *path,
                       struct cluster_map **ret_map,
                       struct errmsg *msg)
{
    size_t size = 0;
    char *text = scale_is_chosen()
                     ? files_read(process_self()->machine, path, &size)
                     : nullptr;
    struct cluster_map **shared;
    int rc = 0;

    if (text == nullptr) {
        return load(path, ret_map, msg);
    }
    text[size] = load == __real_cluster_map_load ? 'p' : 'u';
    shared = find_shared(text, size + 1);
    while (*shared == nullptr && shared_map_is_loading) {
        thread_sleep(MILLISECOND);
    }
    if (*shared == nullptr) {
        shared_map_is_loading = true;
        rc = load(path, shared, msg);
        shared_map_is_loading = false;
    }
    if (rc == 0) {
        *ret_map = cluster_map_ref(*shared);
    }
    return rc;
}

int __wrap_cluster_map_load(const char *path,
                            struct cluster_map **ret_map,
                            struct errmsg *msg)
{
    return load_shared(__real_cluster_map_load, path, ret_map, msg);
}

int __wrap_cluster_map_load_unplaced(const char *path,
                                     struct cluster_map **ret_map,
                                     struct errmsg *msg)
{
    return load_shared(__real_cluster_map_load_unplaced, path, ret_map, msg);
}

/* The table is most of a map, and is hashed without being packed. */
static struct cluster_map **find_decoded(const Gabion__ClusterMap *message)
{
    uint32_t sum = checksum_crc32c(
        message->placement, message->n_placement * sizeof *message->placement);
    Gabion__ClusterMap rest = *message;
    uint8_t *bytes;

    rest.placement = &sum;
    rest.n_placement = 1;
    bytes = malloc(gabion__cluster_map__get_packed_size(&rest));
    assert(bytes != nullptr);
    return find_shared(bytes, gabion__cluster_map__pack(&rest, bytes));
}

int __wrap_cluster_map_decode(const Gabion__ClusterMap *message,
                              struct cluster_map **ret_map,
                              struct errmsg *msg)
{
    struct cluster_map **shared;
    int rc;

    if (!scale_is_chosen()) {
        return __real_cluster_map_decode(message, ret_map, msg);
    }
    shared = find_decoded(message);
    rc = *shared == nullptr ? __real_cluster_map_decode(message, shared, msg)
                            : 0;
    if (rc != 0) {
        return rc;
    }
    *ret_map = cluster_map_ref(*shared);
    if (shared_map_newest == nullptr ||
        message->version > shared_map_newest->version) {
        shared_map_newest = *shared;
    }
    return 0;
}

static double moved(const struct cluster_map *old,
                    const struct cluster_map *new)
{
    unsigned n = 0;

    for (struct object_id id = { 1, 0 }; id.serial < N_OBJECTS; id.serial++) {
        const uint32_t *before = placement_nodes(old->placement, &id);
        const uint32_t *after = placement_nodes(new->placement, &id);

        for (uint32_t i = 0; i < old->n_assigned; i++) {
            n += before[i] != after[i];
        }
    }
    return (double)n / N_OBJECTS / old->n_assigned;
}

static unsigned count_dead(const struct cluster_map *map)
{
    unsigned n = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        n += map->nodes[i].is_dead;
    }
    return n;
}

static unsigned count_replicas(const struct cluster_map *map, unsigned node)
{
    return (unsigned)cluster_map_count_replicas(map, node);
}

static uint64_t version(const struct cluster_map *map)
{
    return map->version;
}

const struct map_questions map_questions = { moved, count_dead, count_replicas,
                                             version };
