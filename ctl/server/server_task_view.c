#include "ctl/server/server_task_view.h"

#include <errno.h>
#include <string.h>

#include "cli/argument_values.h"
#include "cluster/calls/cluster_client.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/thread/backoff.h"
#include "ctl/server/server_files.h"
#include "ctl/status/status_conditions.h"

constexpr int STATUS_MS = 3000;

int task_open(struct task *task, struct errmsg *msg)
{
    struct server_disks *disks = task->disks;
    int rc = cluster_map_load(
        server_files_path(disks, disks->files, SERVER_CONF), &task->conf, msg);

    task->call.identity =
        disks->identity != nullptr
            ? disks->identity
            : server_files_path(disks, disks->files, "admin.pem");
    if (rc == 0 && disks->seeds != nullptr) {
        return argument_add_seeds(&task->call, "--address", disks->seeds, msg);
    }
    /* Local nodes reply at once, or refuse the connection at once. */
    for (int is_local = 1; is_local >= 0; is_local--) {
        for (size_t i = 0; rc == 0 && i < task->conf->n_nodes; i++) {
            const struct cluster_node *node = &task->conf->nodes[i];

            if ((server_disks_find(disks, node->id) != nullptr) == is_local) {
                rc = argument_add_seeds(&task->call, SERVER_CONF, node->address,
                                        msg);
            }
        }
    }
    return rc;
}

void task_close(struct task *task)
{
    status_clear(&task->status);
    cluster_map_unref(task->call.map);
    rpc_client_free(task->call.rpc);
    cluster_map_unref(task->conf);
    tree_call_close(&task->call);
    *task = (struct task){ .disks = task->disks, .shared = task->shared };
}

/* ------------------------------------------------------------------- nodes */

static bool is_on_host(const struct task *task, const struct cluster_node *node)
{
    char host[RPC_TARGET_SIZE_MAX];

    if (node == nullptr) {
        return false;
    }
    rpc_address_host(node->address, host);
    return strcasecmp(host, task->disks->host) == 0 ||
           (!task->disks->has_units && rpc_address_is_loopback(node->address));
}

/* The map has the former address of a node that was down during a move. */
bool task_is_here(const struct task *task, const struct cluster_node *node)
{
    return server_disks_find(task->disks, node->id) != nullptr ||
           is_on_host(task, node) ||
           is_on_host(task, cluster_map_node(task->conf, node->id));
}

bool task_lacks_disk(const struct task *task, const struct cluster_node *node)
{
    return task_is_here(task, node) &&
           server_disks_find(task->disks, node->id) == nullptr;
}

/* ----------------------------------------------------------------- waiting */

/* Whether the map has the disk and the address of each node that runs here. */
static bool are_registered(const struct task *task)
{
    const struct cluster_map *map = task->call.map;

    for (size_t i = 0; i < task->disks->n; i++) {
        const struct server_disk *disk = &task->disks->list[i];
        const struct cluster_node *node = cluster_map_node(map, disk->node);

        if (disk->state == DISK_ACTIVE &&
            (node == nullptr || node->incarnation == 0 ||
             !task->status.nodes[node - map->nodes].up ||
             task->status.nodes[node - map->nodes].is_new ||
             (disk->address != nullptr &&
              strcmp(node->address, disk->address) != 0))) {
            return false;
        }
    }
    return true;
}

/* Whether the cluster has the feature level of this release, and a pair its
 * second replicas. That is certain to come only while a server runs all nodes.
 */
static bool is_complete(const struct task *task)
{
    const struct cluster_map *map = task->call.map;
    size_t n_voters = map->n_nodes == 2 && map->n_replicas > 1 ? 2 : 1;

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (task->disks->has_units ||
            server_disks_find(task->disks, map->nodes[i].id) == nullptr) {
            return true;
        }
    }
    for (size_t i = 0; i < map->n_shards; i++) {
        const Gabion__ShardStatsReply *reply =
            task->status.shards[i].leader->reply;

        if (task->status.shards[i].leader->n_voters < n_voters ||
            !reply->settled) {
            return false;
        }
    }
    return map->feature_level == FEATURE_LEVEL_MAX;
}

bool task_has_map(const struct task *task, bool)
{
    return task->call.map->version > 1;
}

bool task_has_quorum(const struct task *task, bool)
{
    for (size_t i = 0; i < task->status.n_shards; i++) {
        if (task->status.shards[i].leader == nullptr) {
            return false;
        }
    }
    return task->call.map->version > 1;
}

/* A new cluster accepts no data before it is complete. */
bool task_is_serving(const struct task *task, bool is_patient)
{
    bool is_first = task->disks->is_new && task->shared->kind == TASK_FINISH;

    return task_has_quorum(task, is_patient) &&
           ((!is_patient && !is_first) ||
            (are_registered(task) && is_complete(task)));
}

/* The map comes from the seeds, because its own addresses may be former ones.
 */
int task_fetch_map(struct task *task, struct errmsg *msg)
{
    struct tree_call *call = &task->call;
    const struct cluster_query query = { .seeds =
                                             (const char *const *)call->seeds,
                                         .n_seeds = call->n_seeds,
                                         .cluster = task->conf->id,
                                         .deadline_ms =
                                             clock_mono_ms() + STATUS_MS };
    int rc = call->rpc == nullptr
                 ? cluster_client_new(call->identity, &call->rpc, msg)
                 : 0;

    status_clear(&task->status);
    cluster_map_unref(call->map);
    call->map = nullptr;
    return rc == 0 ? cluster_client_get_map(call->rpc, &query, &call->map, msg)
                   : rc;
}

bool task_refresh(struct task *task, struct errmsg *why)
{
    const struct tree_call *call = &task->call;

    if (task_fetch_map(task, why) != 0 ||
        status_collect(call->rpc, call->map, clock_mono_ms() + STATUS_MS,
                       &task->status) != 0) {
        return false;
    }
    status_describe_health(&task->status, why);
    return true;
}

/* Print what keeps the cluster from serving, and not its consequences. */
static void print_causes(const struct cluster_status *status)
{
    struct arena arena = { 0 };
    struct findings findings = { .status = status, .arena = &arena };

    status_conditions_find(&findings, false);
    for (const struct finding *finding = findings.first; finding != nullptr;
         finding = finding->next) {
        ptrdiff_t id = finding->condition - condition_table;

        if (id == CONDITION_NODE_DOWN || id == CONDITION_PAIR_STOPPED ||
            id == CONDITION_NO_QUORUM) {
            status_conditions_print_one(finding, id == CONDITION_NO_QUORUM,
                                        stderr);
        }
    }
    arena_close(&arena);
}

int task_await(struct task *task, task_condition_fn *is_met, struct errmsg *msg)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + TASK_PATIENCE_MS, TASK_PAUSE_MS);
    struct errmsg why = { "" };
    bool is_patient = true;

    while (!task_refresh(task, &why) || !is_met(task, is_patient)) {
        if (clock_mono_ms() > task->shared->deadline_ms) {
            errmsg_set(msg, "the cluster is not serving: %s", why.text);
            return -ETIMEDOUT;
        }
        if (backoff_wait(&backoff) == 0) {
            continue;
        }
        (void)fprintf(stderr, "waiting for the cluster: %s\n", why.text);
        if (is_patient && task->status.map != nullptr) {
            print_causes(&task->status);
        }
        backoff =
            backoff_until(clock_mono_ms() + TASK_PATIENCE_MS, TASK_PAUSE_MS);
        is_patient = false;
    }
    return 0;
}
