#include "ctl/status/status_nodes.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/health/node_groups.h"
#include "cluster/health/space_status.h"
#include "common/rpc_address.h"
#include "common/sorted.h"
#include "common/text/size_text.h"
#include "ctl/status/node_list.h"
#include "ctl/status/status_disks.h"

/* The most nodes, hosts or zones that are listed in full. */
constexpr unsigned ROWS_MAX = 48;

bool status_nodes_are_many(const struct cluster_map *map)
{
    return map->n_nodes > ROWS_MAX;
}

bool status_nodes_has_problem(const struct cluster_status *status, size_t index)
{
    const struct node_status *node = &status->nodes[index];

    return strcmp(node_state(status, index), "up") != 0 || node->has_damage ||
           node->available <=
               (node->used + node->available) / 100 * SPACE_VERY_LOW_PERCENT ||
           status_slow_part(status, index) != nullptr ||
           (node->reply != nullptr && (node->reply->disk_is_failing ||
                                       node->reply->metadata_disk_is_failing));
}

void status_nodes_print_rest(size_t n, FILE *file)
{
    if (n > STATUS_PROBLEMS_MAX) {
        (void)fprintf(file, "and %zu more: see gabion status --verbose\n",
                      n - STATUS_PROBLEMS_MAX);
    }
}

/* ---------------------------------------------------------- zones and hosts */

struct totals {
    const char *name;
    size_t first; /* the index of its first node */
    size_t n_nodes, n_up, n_problems;
    uint64_t used, available;
};

DEFINE_ORDER(worst_first,
             struct totals,
             group,
             DESCENDING(group->n_nodes - group->n_up),
             DESCENDING(group->n_problems),
             group->first);

static const char *name_group(const struct cluster_node *node,
                              enum node_grouping grouping,
                              struct arena *arena)
{
    char name[MAX(RPC_TARGET_SIZE_MAX, ZONE_NAME_SIZE)];

    if (grouping == GROUP_BY_ZONE && node->zone != 0) {
        (void)zone_print(node->zone, node->zone_name, name);
    } else {
        rpc_address_host(node->address, name);
    }
    return arena_strdup(arena, name);
}

/* `ret_groups` is zeroed, and has room for all nodes. Returns their number. */
static size_t sum_groups(const struct cluster_status *status,
                         enum node_grouping grouping,
                         struct arena *arena,
                         struct totals *ret_groups)
{
    const struct cluster_map *map = status->map;
    const uint64_t *groups = node_groups_find(status, grouping, arena);
    const uint64_t *disks =
        node_groups_find(status, GROUP_BY_FILESYSTEM, arena);
    size_t n = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        struct totals *group = &ret_groups[groups[i]];

        if (group->n_nodes++ == 0 || map->nodes[i].zone != 0) {
            group->name = name_group(&map->nodes[i], grouping, arena);
        }
        group->first = groups[i];
        group->n_up += status->nodes[i].up;
        group->n_problems += status_nodes_has_problem(status, i);
        group->used += status->nodes[i].used;
        group->available += disks[i] == i ? status->nodes[i].available : 0;
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        if (groups[i] == i) {
            ret_groups[n++] = ret_groups[i];
        }
    }
    return n;
}

/* Keep the worst groups, and join the others in one row. Returns the number of
 * rows. */
static size_t join_rest(struct totals *groups, size_t n, struct arena *arena)
{
    size_t n_kept = 0;
    struct totals *rest;

    SORT(groups, n, worst_first);
    while (n_kept < STATUS_PROBLEMS_MAX && groups[n_kept].n_problems > 0) {
        n_kept++;
    }
    rest = &groups[n_kept];
    rest->name = n_kept > 0 ? arena_printf(arena, "%zu others", n - n_kept)
                            : arena_printf(arena, "all %zu", n);
    for (size_t i = n_kept + 1; i < n; i++) {
        rest->n_nodes += groups[i].n_nodes;
        rest->n_up += groups[i].n_up;
        rest->n_problems += groups[i].n_problems;
        rest->used += groups[i].used;
        rest->available += groups[i].available;
    }
    return n_kept + 1;
}

static void print_groups(const struct cluster_status *status,
                         enum node_grouping grouping,
                         struct arena *arena,
                         FILE *file)
{
    struct totals *groups =
        ARENA_NEW(arena, struct totals, status->map->n_nodes);
    size_t n = sum_groups(status, grouping, arena, groups);
    int width = (int)strlen("zone");

    n = n > ROWS_MAX ? join_rest(groups, n, arena) : n;
    for (size_t i = 0; i < n; i++) {
        width = MAX(width, (int)strlen(groups[i].name));
    }
    (void)fprintf(file, "\n%-*s %6s %6s %9s %10s %10s\n", width,
                  grouping == GROUP_BY_ZONE ? "zone" : "host", "nodes", "up",
                  "problems", "used", "available");
    for (const struct totals *group = groups; group < groups + n; group++) {
        (void)fprintf(file, "%-*s %6zu %6zu %9zu %10s %10s\n", width,
                      group->name, group->n_nodes, group->n_up,
                      group->n_problems, size_text(group->used).text,
                      size_text(group->available).text);
    }
}

/* -------------------------------------------------------------------- nodes */

struct row {
    size_t index;
    size_t rank; /* among the problems of its host */
    bool is_up;
};

/* A host that is down must not hide a failed disk elsewhere. */
DEFINE_ORDER(by_urgency, struct row, row, row->is_up, row->rank, row->index);
DEFINE_ORDER(by_index, struct row, row, row->index);

static void print_rows(const struct cluster_status *status,
                       const struct row *rows,
                       size_t n,
                       FILE *file)
{
    int address_width = (int)strlen("address");
    int state_width = (int)strlen("draining");

    for (const struct row *row = rows; row < rows + n; row++) {
        address_width =
            MAX(address_width, (int)strlen(status->nodes[row->index].address));
        state_width =
            MAX(state_width, (int)strlen(node_state(status, row->index)));
    }
    (void)fprintf(file, "\n%-5s %-*s %-*s %10s %10s %9s\n", "node",
                  address_width, "address", state_width, "state", "used",
                  "available", "blocks");
    for (const struct row *row = rows; row < rows + n; row++) {
        const struct node_status *node = &status->nodes[row->index];
        struct errmsg path = status_disks_find(status->map, node->id).path;
        bool has_path = path.text[0] != '\0';

        (void)fprintf(file, "%-5" PRIu32 " %-*s %-*s ", node->id, address_width,
                      node->address, state_width,
                      node_state(status, row->index));
        if (node->up) {
            (void)fprintf(file, "%10s %10s %9" PRIu64 "%s%s\n",
                          size_text(node->used).text,
                          size_text(node->available).text, node->n_blocks,
                          has_path ? "  " : "", path.text);
        } else {
            (void)fprintf(file, "%s%s%s\n", path.text, has_path ? ": " : "",
                          node->failure.text);
        }
    }
}

static void print_problems(const struct cluster_status *status,
                           struct arena *arena,
                           FILE *file)
{
    size_t n_nodes = status->map->n_nodes;
    const uint64_t *hosts = node_groups_find(status, GROUP_BY_HOST, arena);
    struct row *rows = ARENA_NEW(arena, struct row, n_nodes);
    size_t *n_on_host = ARENA_NEW(arena, size_t, n_nodes);
    size_t n = 0;

    for (size_t i = 0; i < n_nodes; i++) {
        if (status_nodes_has_problem(status, i)) {
            rows[n++] =
                (struct row){ i, n_on_host[hosts[i]]++, status->nodes[i].up };
        }
    }
    if (n > 0) {
        SORT(rows, n, by_urgency);
        SORT(rows, MIN(n, STATUS_PROBLEMS_MAX), by_index);
        print_rows(status, rows, MIN(n, STATUS_PROBLEMS_MAX), file);
        status_nodes_print_rest(n, file);
    }
}

void status_nodes_print(const struct cluster_status *status,
                        bool is_brief,
                        FILE *file)
{
    struct arena arena = { 0 };

    if (is_brief) {
        if (node_groups_has_zones(status->map)) {
            print_groups(status, GROUP_BY_ZONE, &arena, file);
        }
        print_groups(status, GROUP_BY_HOST, &arena, file);
        print_problems(status, &arena, file);
    } else {
        struct row *rows = ARENA_NEW(&arena, struct row, status->map->n_nodes);

        for (size_t i = 0; i < status->map->n_nodes; i++) {
            rows[i].index = i;
        }
        print_rows(status, rows, status->map->n_nodes, file);
    }
    arena_close(&arena);
}
