/* Frees the entries of removed clients and volumes.
 *
 * A census reads the shards at different times, so it has two passes. If the
 * first finds no root of a realm, live or in a snapshot, nothing can be created
 * in that realm any more. The second finds what was created during the first.
 * A third pass searches the nodes, because the next client with a number could
 * read all blocks that have it. */
#include <errno.h>
#include <inttypes.h>

#include "cluster/map/cluster_reuse.h"
#include "common/clock.h"
#include "storaged/membership/client_numbers.h"
#include "storaged/meta/planner/block_census.h"
#include "storaged/meta/planner/planner_internal.h"

constexpr unsigned BATCH = 64; /* removed entries that are worth a census */
constexpr int PERIOD_MS = 600000;
constexpr int RETRY_MS = 30000;
constexpr int PORTION_MS = 300;

/* Several heartbeats, which announce a new map. */
constexpr int REST_MS = 30000;

static void note_numbers(struct planner_clients *clients,
                         const struct cluster_map *map)
{
    struct realm_set used = { { 0 } };
    int64_t now_ms = clock_mono_ms();

    for (size_t i = 0; i < map->n_clients; i++) {
        realm_set_add(&used, map->clients[i].confines.number);
    }
    for (uint32_t number = 1; number <= MAP_CLIENTS_MAX; number++) {
        if (realm_set_has(&used, number)) {
            clients->used_ms[number] = now_ms;
        } else {
            clients->free_ms[number] = now_ms;
        }
    }
}

struct realm_set planner_clients_resting(const struct planner *planner)
{
    struct realm_set resting = { { 0 } };
    int64_t now_ms = clock_mono_ms();

    for (uint32_t number = 1; number <= MAP_CLIENTS_MAX; number++) {
        int64_t used_ms = planner->clients.used_ms[number];

        if (used_ms != 0 && now_ms - used_ms < REST_MS) {
            realm_set_add(&resting, number);
        }
    }
    return resting;
}

/* A node that is down may return with blocks of any number, except those that
 * have been free since. These keep circulating, however long it is down. */
static void keep_for_down_node(struct planner *planner, uint32_t node)
{
    struct planner_clients *clients = &planner->clients;
    int64_t up_ms = planner_last_seen(planner, node, clock_mono_ms());

    for (uint32_t number = 1; number <= MAP_CLIENTS_MAX; number++) {
        if (clients->free_ms[number] <= up_ms) {
            realm_set_remove(&clients->census.unused, number);
        }
    }
}

/* Errors, described in `msg`: those of block_census_step() */
static int search_nodes(struct planner *planner,
                        const struct cluster_map *map,
                        struct errmsg *msg)
{
    struct planner_clients *clients = &planner->clients;
    int64_t until_ms = clock_mono_ms() + PORTION_MS;

    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];
        int rc = -EINPROGRESS;

        if (node->id < clients->node || node->incarnation == 0) {
            continue;
        }
        if (node->id > clients->node) {
            clients->node = node->id;
            clients->position = 0;
        }
        if (!planner_nodes_is_up(planner, node->id)) {
            keep_for_down_node(planner, node->id);
            continue;
        }
        while (rc == -EINPROGRESS && clock_mono_ms() < until_ms) {
            rc = block_census_step(planner->job.host->rpc, map->id, node,
                                   &clients->census.unused, &clients->position);
        }
        if (rc != 0) {
            errmsg_set(
                msg,
                "the search of node %" PRIu32
                " for data of removed volumes is not finished (%s): try again",
                node->id, err_text(rc));
            return rc;
        }
    }
    return 0;
}

static void begin(struct planner_clients *clients,
                  const struct cluster_map *map)
{
    clients->census = (struct census){ 0 };
    clients->n_passes_left = 3;
    clients->node = 0;
    clients->n_reuses = cluster_reuse_count(map);
    for (size_t i = 0; i < map->n_clients; i++) {
        const struct cluster_client_entry *client = &map->clients[i];

        if (client->is_removed && client->confines.number != 0) {
            realm_set_add(&clients->census.unused, client->confines.number);
        }
    }
}

/* planner_edit; the context is the map with which the census has ended. */
static int edit_free(struct planner *planner,
                     Gabion__ClusterMap *map,
                     const void *context,
                     struct errmsg *)
{
    const struct cluster_map *searched = context;
    struct planner_clients *clients = &planner->clients;
    size_t n_before = map->n_client;
    int rc;

    if (map->version != searched->version) {
        return -EAGAIN;
    }
    note_numbers(clients, searched);
    rc = client_numbers_free(map, &clients->census.unused);
    clients->due_ms = clock_mono_ms() + PERIOD_MS;
    clients->n_kept = 0;
    for (size_t i = 0; i < map->n_client; i++) {
        clients->n_kept += map->client[i]->removed != 0;
    }
    if (rc == 0) {
        log_info("freeing removed clients and volumes count=%zu",
                 n_before - map->n_client);
    }
    return rc;
}

static int advance(struct planner *planner,
                   const struct cluster_map *map,
                   struct errmsg *msg)
{
    struct planner_clients *clients = &planner->clients;

    /* Another leader may have freed the numbers, and given them out again. */
    if (clients->n_passes_left == 0 ||
        clients->n_reuses != cluster_reuse_count(map)) {
        begin(clients, map);
    }
    for (; clients->n_passes_left > 0; clients->n_passes_left--) {
        int rc = clients->n_passes_left > 1
                     ? census_continue(&clients->census, planner->job.host->rpc,
                                       map, msg)
                     : search_nodes(planner, map, msg);

        if (rc != 0) {
            clients->retry_ms =
                rc == -EINPROGRESS ? 0 : clock_mono_ms() + RETRY_MS;
            return -EAGAIN;
        }
    }
    return planner_change(planner, edit_free, map, msg);
}

int planner_clients_free(struct planner *planner, struct errmsg *msg)
{
    struct cluster_map *map = nullptr;
    int rc = planner_read_map(planner, &map);

    if (rc == 0) {
        rc = advance(planner, map, msg);
    }
    cluster_map_unref(map);
    return rc;
}

void planner_clients_maintain(struct planner *planner,
                              const struct cluster_map *map)
{
    const struct planner_clients *clients = &planner->clients;
    int64_t now_ms = clock_mono_ms();
    size_t n_due = BATCH + (now_ms < clients->due_ms ? clients->n_kept : 0);
    struct errmsg msg = { "" };
    size_t n_removed = 0;

    note_numbers(&planner->clients, map);
    for (size_t i = 0; i < map->n_clients; i++) {
        n_removed += map->clients[i].is_removed;
    }
    if (now_ms >= clients->retry_ms &&
        (clients->n_passes_left > 0 || n_removed >= n_due)) {
        (void)planner_clients_free(planner, &msg); /* tried again */
    }
}
