#include "tests/lib/status_scene.h"

#include <stdlib.h>
#include <sys/param.h>

#include <check.h>

#include "cluster/health/health.h"
#include "common/object/policy.h"

constexpr unsigned N_REPLICAS = 5;

struct cluster_status scene;
struct arena scene_arena;

static struct placement *make_table(uint32_t first, uint32_t n)
{
    const struct placement_shape shape = placement_shape_for(n, 6);
    uint32_t width = MIN(n, shape.width);
    uint32_t n_ids = shape.n_partitions * width;
    uint32_t *table = ARENA_NEW(&scene_arena, uint32_t, n_ids);
    struct placement *placement = nullptr;

    for (uint32_t i = 0; i < n_ids; i++) {
        table[i] = first + (i / width + i % width) % n + 1;
    }
    ck_assert_int_eq(placement_decode_sized(table, n_ids, width, 0, &placement),
                     0);
    return placement;
}

static void add_shard(struct cluster_map *map)
{
    map->shards = ARENA_NEW(&scene_arena, struct cluster_shard, 1);
    scene.shards = ARENA_NEW(&scene_arena, struct shard_status, 1);
    scene.n_shards = map->n_shards = 1;
    scene.shards->n_replicas = map->shards->n_replicas = N_REPLICAS;
    for (uint32_t i = 0; i < N_REPLICAS; i++) {
        map->shards->replicas[i] = (uint32_t)map->n_nodes - i;
        scene.shards->replicas[i] = (struct replica_status){
            .node = map->shards->replicas[i],
            .up = true,
            .leads = i == 0,
            .reply = ARENA_NEW(&scene_arena, Gabion__ShardStatsReply, 1),
        };
    }
}

void scene_open(uint32_t n_nodes, uint32_t n_hosts, uint32_t n_zones)
{
    struct cluster_map *map = ARENA_NEW(&scene_arena, struct cluster_map, 1);

    *map = (struct cluster_map){
        .version = 1,
        .policy = { .k = 4, .m = 2, .min_write = 5 },
        .n_assigned = 6,
        .nodes = ARENA_NEW(&scene_arena, struct cluster_node, n_nodes),
        .n_nodes = n_nodes,
        .dead_after_s = 600,
        .scrub_period_s = 14 * 86400,
        .placement = make_table(0, n_nodes),
    };
    scene = (struct cluster_status){
        .map = map,
        .nodes = ARENA_NEW(&scene_arena, struct node_status, n_nodes)
    };
    for (uint32_t i = 0; i < n_nodes; i++) {
        map->nodes[i] = (struct cluster_node){
            .id = i + 1,
            .zone = n_zones > 0 ? i % n_hosts % n_zones + 1 : 0,
            .incarnation = 1,
            .address = arena_printf(&scene_arena, "host%u:%u", i % n_hosts,
                                    7700 + i / n_hosts),
        };
        scene.nodes[i] = (struct node_status){
            .id = i + 1,
            .address = map->nodes[i].address,
            .up = true,
            .machine = i % n_hosts + 1,
            .filesystem = i + 1,
            .total = SCENE_DISK_BYTES,
            .used = SCENE_DISK_BYTES / 4,
            .available = SCENE_DISK_BYTES / 4 * 3,
            .reply = ARENA_NEW(&scene_arena, Gabion__NodeStatsReply, 1),
        };
    }
    add_shard(map);
}

void scene_close(void)
{
    if (scene.map != nullptr) {
        placement_unref(scene.map->placement);
    }
    scene.map = nullptr;
    arena_close(&scene_arena);
}

void scene_add_class(uint32_t policy, uint32_t first, uint32_t n)
{
    uint32_t disk_class = policy_class(policy);

    for (uint32_t i = first; i < first + n; i++) {
        scene.map->nodes[i].disk_class = disk_class;
    }
    placement_set_class(scene.map->placement, disk_class, make_table(first, n));
    scene.map->classes[disk_class].n_assigned =
        policy_k(policy) + policy_m(policy);
    scene.shards->replicas[0].policies[disk_class][policy_k(policy)] =
        (uint16_t)(1u << policy_m(policy));
}

void scene_take_down(uint32_t index)
{
    scene.nodes[index] =
        (struct node_status){ .id = index + 1,
                              .address = scene.nodes[index].address,
                              .failure = { "no reply" } };
}

void scene_assess(void)
{
    scene.shards->n_up = 0;
    scene.shards->leader = nullptr;
    scene.shards->replicas[0].layout = cluster_map_layout(scene.map);
    health_assess(&scene);
}

const char *scene_print(enum scene_format format)
{
    char *text = nullptr;
    size_t size;
    FILE *file = open_memstream(&text, &size);

    ck_assert_ptr_nonnull(file);
    scene_assess();
    if (format == SCENE_JSON) {
        status_print_json(&scene, file);
    } else {
        status_print(&scene, format == SCENE_VERBOSE, file);
    }
    ck_assert_int_eq(fclose(file), 0);
    arena_defer(&scene_arena, free, text);
    return text;
}
