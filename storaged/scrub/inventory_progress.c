#include "storaged/scrub/inventory_progress.h"

/* The state is saved at these intervals while it changes, and otherwise. */
constexpr unsigned SAVE_BUSY_S = 5;
constexpr unsigned SAVE_IDLE_S = 300;

/* A node has caught up with the cluster map this long after its start. */
constexpr unsigned CATCH_UP_S = 300;

/* The saved variables, in this order. */
enum variable {
    VAR_FINAL_TO,
    VAR_LAYOUT,
    VAR_MAP_VERSION,
    VAR_BEGAN,
    VAR_SAVED,
    N_VARS
};

void inventory_progress_reset(struct inventory_progress *progress,
                              uint64_t now_s)
{
    progress->final_to = 0;
    progress->began_s = now_s;
}

int inventory_progress_save(struct inventory_progress *progress,
                            struct block_store *store,
                            bool is_urgent,
                            uint64_t now_s)
{
    const uint64_t vars[N_VARS] = {
        [VAR_FINAL_TO] = progress->final_to,
        [VAR_LAYOUT] = progress->layout,
        [VAR_MAP_VERSION] = progress->map_version,
        [VAR_BEGAN] = progress->began_s,
        [VAR_SAVED] = now_s,
    };
    uint64_t interval_s =
        progress->final_to != progress->saved_to ? SAVE_BUSY_S : SAVE_IDLE_S;
    int rc;

    if (!is_urgent && progress->final_to >= progress->saved_to &&
        now_s - progress->saved_s < interval_s) {
        return 0;
    }
    rc = block_store_set_variables(store, BLOCK_VAR_INVENTORY, vars, N_VARS);
    if (rc == 0) {
        progress->saved_s = now_s;
        progress->saved_to = progress->final_to;
    }
    return rc;
}

int inventory_progress_load(struct inventory_progress *progress,
                            struct block_store *store,
                            uint64_t now_s)
{
    uint64_t next_place = block_store_next_place(store);
    uint64_t vars[N_VARS] = { 0 };
    int rc =
        block_store_get_variables(store, BLOCK_VAR_INVENTORY, N_VARS, vars);

    *progress = (struct inventory_progress){
        .final_to = rc == 0 ? vars[VAR_FINAL_TO] : 0,
        .layout = vars[VAR_LAYOUT],
        .map_version = vars[VAR_MAP_VERSION],
        .began_s = vars[VAR_BEGAN],
        .loaded_s = now_s,
        .saved_s = vars[VAR_SAVED],
        .saved_to = vars[VAR_FINAL_TO],
    };
    if (progress->final_to >= next_place) {
        progress->final_to = next_place - 1;
    }
    if (now_s - progress->saved_s > INVENTORY_ABSENCE_S) {
        inventory_progress_reset(progress, now_s);
    }
    return rc == 0 ? inventory_progress_save(progress, store, false, now_s)
                   : rc;
}

void inventory_progress_follow(struct inventory_progress *progress,
                               const struct cluster_map *map,
                               uint32_t node,
                               uint64_t now_s)
{
    const struct cluster_node *self = cluster_map_node(map, node);
    bool is_dead = self == nullptr || self->is_dead;
    bool is_new = progress->map_version != map->version;

    if (progress->layout != map->layout ||
        (is_new && now_s - progress->loaded_s < CATCH_UP_S) ||
        (progress->was_dead && !is_dead) ||
        now_s - progress->began_s >= INVENTORY_PERIOD_S) {
        inventory_progress_reset(progress, now_s);
    }
    if (is_new) {
        progress->saved_s = 0; /* due */
    }
    progress->was_dead = is_dead;
    progress->layout = map->layout;
    progress->map_version = map->version;
}
