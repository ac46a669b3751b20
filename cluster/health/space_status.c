#include "cluster/health/space_status.h"

#include "cluster/health/node_groups.h"
#include "cluster/map/cluster_space.h"
#include "cluster/map/write_needs.h"
#include "common/object/policy.h"
#include "common/sorted.h"

/* With this much available, other programs' files cause no warning. */
constexpr uint64_t AMPLE_BYTES = UINT64_C(4) << 30;

/* -------------------------------------------------------------------- disks */

static bool is_data_full(const struct node_status *node)
{
    return node->up && node->available < CLUSTER_SPACE_FULL_BYTES;
}

static bool is_metadata_full(const struct node_status *node)
{
    return node->up && node->metadata_total > 0 &&
           node->metadata_available < CLUSTER_SPACE_FULL_BYTES;
}

/* The bytes of blocks on a filesystem. */
struct disk_use {
    uint64_t filesystem;
    uint64_t used;
};

DEFINE_ORDER(by_filesystem, struct disk_use, use, use->filesystem);

/* The data disks of the nodes that are up. */
struct disk_uses {
    struct disk_use *list; /* sorted; in an arena */
    size_t n;
};

static struct disk_uses list_uses(const struct cluster_status *status,
                                  struct arena *arena)
{
    size_t n_nodes = status->map->n_nodes;
    const uint64_t *first =
        node_groups_find(status, GROUP_BY_FILESYSTEM, arena);
    struct disk_uses uses = { ARENA_NEW(arena, struct disk_use, n_nodes), 0 };

    for (size_t i = 0; i < n_nodes; i++) {
        uses.list[i].filesystem = status->nodes[i].filesystem;
        uses.list[first[i]].used += status->nodes[i].used;
    }
    for (size_t i = 0; i < n_nodes; i++) {
        if (first[i] == i && status->nodes[i].up) {
            uses.list[uses.n++] = uses.list[i];
        }
    }
    SORT(uses.list, uses.n, by_filesystem);
    return uses;
}

bool status_space_is_below(unsigned percent,
                           uint64_t total,
                           uint64_t used,
                           uint64_t available)
{
    uint64_t size = available >= AMPLE_BYTES ? used + available : total;

    return available < size / 100 * percent;
}

/* Add the node to the set for its share of free space, if that is low. */
static void add_if_low(const struct disk_uses *uses,
                       const struct node_space *disk,
                       struct disks_status *disks)
{
    const struct disk_use *use = SEARCH(uses->list, uses->n, by_filesystem,
                                        .filesystem = disk->filesystem);
    uint64_t used = use != nullptr ? use->used : disk->total - disk->available;

    if (status_space_is_below(SPACE_VERY_LOW_PERCENT, disk->total, used,
                              disk->available)) {
        node_set_add(&disks->very_low, disk->node);
    } else if (status_space_is_below(SPACE_LOW_PERCENT, disk->total, used,
                                     disk->available)) {
        node_set_add(&disks->low, disk->node);
    }
}

static void add_node(const struct cluster_status *status,
                     const struct disk_uses *uses,
                     size_t i,
                     struct space_status *space)
{
    const struct cluster_node *place = &status->map->nodes[i];
    const struct node_status *node = &status->nodes[i];
    const struct node_space data = { .node = node->id,
                                     .filesystem = node->filesystem,
                                     .total = node->total,
                                     .available = node->available };
    const struct node_space metadata = { .node = node->id,
                                         .filesystem =
                                             node->metadata_filesystem,
                                         .total = node->metadata_total,
                                         .available =
                                             node->metadata_available };
    bool takes_blocks = !place->is_dead && !place->is_draining;
    bool has_replicas = cluster_map_count_replicas(status->map, node->id) > 0;
    bool is_full = false;

    if (takes_blocks && is_data_full(node)) {
        node_set_add(&space->data.full, node->id);
        is_full = true;
    } else if (takes_blocks) {
        add_if_low(uses, &data, &space->data);
    }
    if (has_replicas && is_metadata_full(node)) {
        node_set_add(&space->metadata.full, node->id);
        is_full = true;
    } else if (has_replicas && metadata.filesystem != data.filesystem) {
        add_if_low(uses, &metadata, &space->metadata);
    }
    space->n_full += is_full;
}

/* ------------------------------------------------------------------- writes */

static enum writes_state to_state(size_t n_failing, size_t n)
{
    if (n_failing == 0) {
        return WRITES_OK;
    }
    return n_failing < n ? WRITES_SOME_FAIL : WRITES_FAIL;
}

/* A stripe needs min_write nodes of its partition, including the spares, that
 * are up and not full. With fewer, its code may be narrowed. */
static enum writes_state assess_table(const struct cluster_status *status,
                                      uint32_t policy,
                                      struct disks_status *disks)
{
    const struct placement *placement =
        placement_of_class(status->map->placement, policy_class(policy));
    uint32_t min_write = write_needs_blocks(status->map, policy, UINT32_MAX);
    const uint32_t *list = placement_table(placement);
    uint32_t n_lists = placement_n_partitions(placement);
    uint32_t width = placement_width(placement);
    size_t n_unusable = 0;
    size_t n_failing = 0;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        n_unusable += !status->nodes[i].up || is_data_full(&status->nodes[i]);
    }
    if (n_unusable + min_write <= width) {
        return WRITES_OK;
    }
    for (uint32_t row = 0; row < n_lists; row++, list += width) {
        uint32_t n_takers = 0;
        uint32_t n_full = 0;

        for (uint32_t i = 0; i < width && n_takers < min_write; i++) {
            const struct node_status *node = status_node(status, list[i]);

            n_takers += node->up && !is_data_full(node);
            n_full += is_data_full(node);
        }
        if (n_takers < write_needs_blocks(status->map, policy, n_takers)) {
            n_failing++;
            disks->lacks_space |= n_full > 0;
        } else {
            disks->is_narrow |= n_takers < min_write;
        }
    }
    return to_state(n_failing, n_lists);
}

/* One class can be full or down while the cluster as a whole has room, and its
 * policies can need fewer nodes than the default. */
static void assess_data(const struct cluster_status *status,
                        struct disks_status *disks)
{
    const struct policy_list used = status_list_policies(status);

    disks->writes = assess_table(status, 0, disks);
    for (size_t i = 0; i < used.n && disks->writes != WRITES_SOME_FAIL; i++) {
        if (policy_class(used.policies[i]) != DISK_CLASS_ANY &&
            assess_table(status, used.policies[i], disks) != disks->writes) {
            disks->writes = WRITES_SOME_FAIL;
        }
    }
}

/* A full leader hands over to another replica if a majority has space. */
static void assess_metadata(const struct cluster_status *status,
                            struct disks_status *disks)
{
    size_t n_failing = 0;

    for (size_t i = 0; i < status->n_shards; i++) {
        const struct shard_status *shard = &status->shards[i];
        size_t n_usable = 0;
        bool has_full = false;
        bool lacks_space;

        for (size_t j = 0; j < shard->n_replicas; j++) {
            bool is_full =
                is_metadata_full(status_node(status, shard->replicas[j].node));

            n_usable += shard->replicas[j].up && !is_full;
            has_full |= is_full;
        }
        lacks_space =
            has_full && n_usable <= shard->n_replicas / 2 &&
            (shard->leader == nullptr ||
             is_metadata_full(status_node(status, shard->leader->node)));
        n_failing += lacks_space || shard->leader == nullptr;
        disks->lacks_space |= lacks_space;
    }
    disks->writes = to_state(n_failing, status->n_shards);
}

struct space_status status_space_get(const struct cluster_status *status)
{
    struct space_status space = { .health = HEALTH_GOOD };
    struct arena arena = { 0 };
    const struct disk_uses uses = list_uses(status, &arena);

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        if (status->nodes[i].up) {
            add_node(status, &uses, i, &space);
        }
    }
    arena_close(&arena);
    for (size_t i = 0; i < status->n_shards; i++) {
        const struct replica_status *leader = status->shards[i].leader;

        space.has_kept_data |= leader != nullptr && leader->kept_size > 0;
    }
    assess_data(status, &space.data);
    assess_metadata(status, &space.metadata);
    if (space.data.lacks_space || space.metadata.lacks_space) {
        space.health = HEALTH_AT_RISK;
    } else if (space.n_full > 0) {
        space.health = HEALTH_DEGRADED;
    }
    return space;
}
