#include "ctl/node/maintenance.h"

#include <errno.h>
#include <inttypes.h>

#include "cli/admin/map_change.h"
#include "cli/output/json.h"
#include "common/config.h"
#include "ctl/node/node.h"
#include "ctl/util/node_name.h"

constexpr unsigned DURATION_S_DEFAULT = 3600;

/* Mark the nodes that the word names, by their index in the map. */
static int choose(const struct cluster_map *map,
                  const char *word,
                  bool *is_chosen,
                  struct errmsg *msg)
{
    bool is_named[PLACEMENT_NODES_MAX] = { false };
    bool has_live = false;
    int rc = node_name_mark(map, word, is_named, msg);

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (is_named[i] && !map->nodes[i].is_dead) {
            is_chosen[i] = true;
            has_live = true;
        }
    }
    if (rc == 0 && !has_live) {
        errmsg_set(msg,
                   "'%s' is already declared dead, and its data is rebuilt on "
                   "other nodes: it rejoins when it starts",
                   word);
        rc = -ENOENT;
    }
    return rc;
}

static void print_json(const Gabion__SetMaintenance *change, FILE *file)
{
    json_t *nodes = json_array();

    for (size_t i = 0; i < change->n_node; i++) {
        json_append(&nodes, json_uint(change->node[i]));
    }
    json_print(json_pack("{s:o, s:o}", "nodes", nodes, "maintenance_s",
                         json_uint(change->duration_s)),
               file);
}

static void print_text(const Gabion__SetMaintenance *change, FILE *file)
{
    bool is_one = change->n_node == 1;

    (void)fputs(is_one ? "node" : "nodes", file);
    for (size_t i = 0; i < change->n_node; i++) {
        (void)fprintf(file, "%s %" PRIu32, i > 0 ? "," : "", change->node[i]);
    }
    if (change->duration_s == 0) {
        (void)fprintf(file, " %s not in maintenance.\n", is_one ? "is" : "are");
        return;
    }
    (void)fprintf(file,
                  " %s in maintenance for %s.\nUntil then, nothing is rebuilt "
                  "while %s down. --cancel ends the maintenance.\n",
                  is_one ? "is" : "are",
                  config_print_seconds(change->duration_s).text,
                  is_one ? "it is" : "they are");
}

int maintenance_set(const struct tree_call *call, struct errmsg *msg)
{
    const struct node_request *wanted = call->request;
    const struct cluster_map *map = call->map;
    Gabion__SetMaintenance change = GABION__SET_MAINTENANCE__INIT;
    bool is_chosen[PLACEMENT_NODES_MAX] = { false };
    uint32_t nodes[PLACEMENT_NODES_MAX];
    int rc = 0;

    for (size_t i = 0; i < call->n_operands && rc == 0; i++) {
        rc = choose(map, call->operands[i], is_chosen, msg);
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        if (is_chosen[i]) {
            nodes[change.n_node++] = map->nodes[i].id;
        }
    }
    change.node = nodes;
    change.duration_s = tree_call_has(call, "cancel") || wanted->duration_s != 0
                            ? wanted->duration_s
                            : DURATION_S_DEFAULT;
    if (rc == 0) {
        rc = ADMINISTER(call->rpc, map, msg, MAINTENANCE,
                        .maintenance = &change);
    }
    if (rc == 0) {
        (call->json ? print_json : print_text)(&change, call->file);
    }
    return rc;
}
