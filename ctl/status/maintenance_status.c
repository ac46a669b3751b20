#include "ctl/status/maintenance_status.h"

#include <inttypes.h>

#include "common/clock.h"
#include "common/config.h"
#include "ctl/status/status_nodes.h"

/* Count the nodes before index `end` whose maintenance ends at this time. */
static size_t count_until(const struct cluster_map *map,
                          size_t end,
                          uint64_t until_ms)
{
    size_t n = 0;

    for (size_t i = 0; i < end; i++) {
        n += map->nodes[i].maintenance_until_ms == until_ms;
    }
    return n;
}

/* Rounded up, to minutes if there are several. */
static uint64_t seconds_left(uint64_t until_ms)
{
    uint64_t now_ms = (uint64_t)(clock_real_ns() / 1000000);
    uint64_t seconds = until_ms > now_ms ? (until_ms - now_ms + 999) / 1000 : 0;

    return seconds > 120 ? (seconds + 59) / 60 * 60 : seconds;
}

static void print_group(const struct cluster_map *map,
                        uint64_t until_ms,
                        FILE *file)
{
    size_t n = count_until(map, map->n_nodes, until_ms);
    size_t n_listed = 0;
    const char *separator =
        n == 1 ? "maintenance: node " : "maintenance: nodes ";

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (map->nodes[i].maintenance_until_ms == until_ms &&
            n_listed++ < STATUS_PROBLEMS_MAX) {
            (void)fprintf(file, "%s%" PRIu32, separator, map->nodes[i].id);
            separator = ", ";
        }
    }
    if (n > STATUS_PROBLEMS_MAX) {
        (void)fprintf(file, " and %zu more", n - STATUS_PROBLEMS_MAX);
    }
    (void)fprintf(file, " for another %s, not rebuilt while down\n",
                  config_print_seconds(seconds_left(until_ms)).text);
}

void maintenance_status_print(const struct cluster_map *map, FILE *file)
{
    for (size_t i = 0; i < map->n_nodes; i++) {
        uint64_t until_ms = map->nodes[i].maintenance_until_ms;

        if (until_ms != 0 && count_until(map, i, until_ms) == 0) {
            print_group(map, until_ms, file);
        }
    }
}

void maintenance_status_put(const struct cluster_node *node, json_t **object)
{
    if (node->maintenance_until_ms != 0) {
        json_put(object, "maintenance_until",
                 json_uint(node->maintenance_until_ms / 1000));
    }
}
