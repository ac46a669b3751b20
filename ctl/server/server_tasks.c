#include "ctl/server/server_tasks.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/backoff.h"
#include "ctl/host/host_copy.h"
#include "ctl/node/node.h"
#include "ctl/server/server_address.h"
#include "ctl/server/server_files.h"
#include "ctl/server/server_task_finish.h"
#include "ctl/server/server_task_mirror.h"
#include "ctl/server/server_task_seal.h"
#include "ctl/status/change_check.h"
#include "ctl/status/status_disks.h"

constexpr int CHECK_MS = 10000; /* for the shards to locate their blocks */
constexpr int STUCK_MS = 2000;
constexpr int VOTE_MS = 10000; /* for two of three nodes to elect leaders */

/* ------------------------------------------------------------------- pairs */

/* Whether the metadata does without a third node that has never started, or
 * that is dead or draining and has lost its replicas. */
static bool is_bystander(const struct cluster_map *map,
                         const struct cluster_node *node)
{
    bool is_superseded = node->is_dead || node->is_draining;

    for (size_t i = 0; i < map->n_shards; i++) {
        is_superseded &=
            cluster_shard_replica_on(&map->shards[i], node->id) == 0;
    }
    return map->n_nodes > 2 && (node->incarnation == 0 || is_superseded);
}

/* Whether the cluster is two disks of this server, each of which needs the
 * other, and the task concerns no third node. */
static bool is_pair(const struct task *task)
{
    const struct cluster_map *map = task->call.map;
    size_t n = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (is_bystander(map, &map->nodes[i]) &&
            map->nodes[i].id != task->shared->node) {
            continue;
        }
        if (!task_is_here(task, &map->nodes[i])) {
            return false;
        }
        n++;
    }
    return n == 2;
}

/* If a disk of a pair has failed while a third was joining, the shards in which
 * that one has no vote yet cannot elect a leader. Returns the newer of the
 * running two, or else 0. */
static uint32_t find_joining(const struct task *task)
{
    const struct cluster_map *map = task->call.map;
    uint32_t newest = 0;
    size_t n_active = 0;
    size_t n = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];
        const struct server_disk *disk =
            server_disks_find(task->disks, node->id);

        if (!task_is_here(task, node)) {
            return 0;
        }
        n += !is_bystander(map, node);
        if (!is_bystander(map, node) && node->id != task->shared->node &&
            disk != nullptr && disk->state == DISK_ACTIVE) {
            newest = MAX(newest, node->id);
            n_active++;
        }
    }
    return n == 3 && n_active == 2 && !task_has_quorum(task, false) ? newest
                                                                    : 0;
}

/* A running node that a pair is about to do without, or 0. It may still be a
 * member of some groups. */
static uint32_t find_leaving(const struct task *task)
{
    const struct cluster_map *map = task->call.map;

    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct server_disk *disk =
            server_disks_find(task->disks, map->nodes[i].id);

        if (is_bystander(map, &map->nodes[i]) &&
            map->nodes[i].incarnation != 0 && disk != nullptr &&
            disk->state == DISK_ACTIVE) {
            return disk->node;
        }
    }
    return 0;
}

/* task_condition_fn */
static bool can_decide(const struct task *task, bool is_patient)
{
    return is_pair(task) || task_has_quorum(task, is_patient) ||
           (!is_patient && find_joining(task) != 0);
}

/* ------------------------------------------------------------------- disks */

static int find_missing(const struct task *task,
                        uint32_t *ret_node,
                        struct errmsg *msg)
{
    const struct cluster_map *map = task->call.map;
    uint32_t found = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (!task_lacks_disk(task, &map->nodes[i])) {
            continue;
        }
        if (found != 0) {
            errmsg_set(msg,
                       "nodes %" PRIu32 " and %" PRIu32
                       " both lack their disks: choose one with 'gabion disk "
                       "replace ID DIR' or --replace ID=DIR",
                       found, map->nodes[i].id);
            return -EINVAL;
        }
        found = map->nodes[i].id;
    }
    if (found == 0) {
        errmsg_set(msg, "there is no missing disk to replace: name the old "
                        "one, or use 'gabion disk add'");
        return -ENOENT;
    }
    *ret_node = found;
    return 0;
}

/* The other node of a pair, if its disk is present; otherwise 0. */
static uint32_t find_partner(const struct task *task, uint32_t node)
{
    const struct cluster_map *map = task->call.map;

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (map->nodes[i].id != node &&
            map->nodes[i].id != task->shared->witness &&
            !is_bystander(map, &map->nodes[i]) &&
            !task_lacks_disk(task, &map->nodes[i])) {
            return map->nodes[i].id;
        }
    }
    return 0;
}

static bool has_one_voter(const struct task *task)
{
    for (size_t i = 0; i < task->status.n_shards; i++) {
        const struct replica_status *leader = task->status.shards[i].leader;

        if (leader == nullptr || leader->n_voters != 1) {
            return false;
        }
    }
    return true;
}

/* A node that still serves may have the last blocks that some stripes need. */
static int give_up_disk(struct task *task, struct errmsg *msg)
{
    const struct cluster_status *status = &task->status;
    struct server_task *shared = task->shared;
    const struct server_disk *disk;
    const struct cluster_node *node;
    const struct node_status *state;
    bool is_up;
    int rc = shared->node == 0 ? find_missing(task, &shared->node, msg) : 0;

    if (rc != 0) {
        return rc;
    }
    node = cluster_map_node(status->map, shared->node);
    if (node == nullptr || !task_is_here(task, node)) {
        errmsg_set(msg,
                   "this server has no node %" PRIu32
                   ": see 'gabion status', or use 'gabion disk add'",
                   shared->node);
        return -ENOENT;
    }
    disk = server_disks_find(task->disks, node->id);
    shared->port = rpc_address_port(node->address);
    state = &status->nodes[node - status->map->nodes];
    is_up = state->up || (disk != nullptr && disk->state == DISK_ACTIVE);
    shared->is_working = is_up && !status_disks_blocks_pair(status, state);
    shared->witness = is_up           ? 0
                      : is_pair(task) ? find_leaving(task)
                                      : find_joining(task);
    shared->survivor = is_pair(task) || shared->witness != 0
                           ? find_partner(task, node->id)
                           : 0;
    shared->has_taken_over = !is_up && has_one_voter(task);
    if (is_pair(task) && shared->survivor == 0 && !shared->is_copied) {
        errmsg_set(msg,
                   "the cluster cannot do without the disk of node %" PRIu32
                   ", because the other one is missing: bring that back, or "
                   "replace it first",
                   node->id);
        return -EBUSY;
    }
    if (shared->survivor == 0 && !is_pair(task) &&
        !task_has_quorum(task, false)) {
        errmsg_set(msg, "the metadata has no quorum: see 'gabion status'");
        return -EBUSY;
    }
    if (is_up && !shared->keeps_blocks &&
        change_check_foresee(status, &(struct change){ .kind = CHANGE_REBUILD,
                                                       .node = node->id })
            .loses_data) {
        errmsg_set(msg,
                   "the cluster cannot do without the disk of node %" PRIu32
                   " now: wait for 'gabion repair', or add the new disk and "
                   "drain this one",
                   node->id);
        return -EBUSY;
    }
    return 0;
}

/* The node that runs, but keeps the other from serving, as on a full disk; or
 * 0. One that has lost all its metadata may be on the wrong disk, and is left
 * to the owner. */
static uint32_t find_stuck(const struct task *task)
{
    uint32_t found = 0;

    for (size_t i = 0; i < task->status.map->n_nodes; i++) {
        const struct node_status *node = &task->status.nodes[i];

        if (status_disks_blocks_pair(&task->status, node)) {
            if (found != 0 || node->is_new) {
                return 0;
            }
            found = node->id;
        }
    }
    return found;
}

/* A replica that restarts is back in a moment. */
static bool stays_stuck(struct task *task, uint32_t node)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + STUCK_MS, TASK_PAUSE_MS);

    while (backoff_wait(&backoff) == 0) {
        if (!task_refresh(task, &(struct errmsg){ "" }) ||
            find_stuck(task) != node) {
            return false;
        }
    }
    return true;
}

/* Whether the two nodes that are left of three reply, but elect no leader. */
static bool stays_leaderless(struct task *task)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + VOTE_MS, TASK_PAUSE_MS);

    do {
        size_t n_up = 0;

        for (size_t i = 0; i < task->status.map->n_nodes; i++) {
            n_up += task->status.nodes[i].up;
        }
        if (n_up < 2 || find_joining(task) == 0) {
            return false;
        }
        if (backoff_wait(&backoff) != 0) {
            return true;
        }
    } while (task_refresh(task, &(struct errmsg){ "" }));
    return false;
}

static int find_lost_partner(struct task *task, struct errmsg *msg)
{
    struct server_task *shared = task->shared;
    const struct cluster_map *map;

    if (!is_pair(task) && !stays_leaderless(task)) {
        return -EALREADY;
    }
    map = task->call.map;
    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];
        const struct server_disk *disk =
            server_disks_find(task->disks, node->id);

        if (!is_bystander(map, node) && node->incarnation != 0 &&
            (disk == nullptr || disk->state != DISK_ACTIVE) &&
            !(node->is_dead && has_one_voter(task))) {
            shared->node = node->id;
            return give_up_disk(task, msg);
        }
    }
    shared->node = find_stuck(task);
    return shared->node != 0 && stays_stuck(task, shared->node)
               ? give_up_disk(task, msg)
               : -EALREADY;
}

/* Wait a little for an exact answer. Until then, status assumes the worst. */
static void check_blocks(struct task *task)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + CHECK_MS, TASK_PAUSE_MS);
    struct server_task *shared = task->shared;

    do {
        if (task_refresh(task, &(struct errmsg){ "" })) {
            shared->is_checked = task->status.repair.n_unchecked_shards == 0;
            shared->lacks_data = change_check_lacks_data(&task->status);
        }
    } while ((shared->lacks_data || !shared->is_checked) &&
             backoff_wait(&backoff) == 0);
}

static int check_loss(struct task *task, struct errmsg *msg)
{
    const struct change change = { .kind = CHANGE_REBUILD,
                                   .node = task->shared->node };

    if (change_check_lacks_data(&task->status)) {
        check_blocks(task);
    }
    return task->status.map != nullptr
               ? change_check_run(&task->status, &change, false, nullptr, msg)
               : task_await(task, task_has_quorum, msg);
}

/* A leader that has just started may still take the node to be up. */
static int declare_dead(struct task *task, struct errmsg *msg)
{
    struct backoff backoff =
        backoff_until(task->shared->deadline_ms, TASK_PAUSE_MS);
    uint32_t node = task->shared->node;
    int rc;

    if (server_disks_find(task->disks, node) != nullptr) {
        return 0;
    }
    do {
        rc = node_declare_dead(task->call.rpc, task->call.map, node, msg);
    } while (rc == -EBUSY && backoff_wait(&backoff) == 0);
    if (rc == 0) {
        check_blocks(task);
    }
    return rc;
}

/* A node that has never started is left from an interrupted attempt. One that
 * was removed keeps its port while it has a disk, because it may start again.
 */
static int add_node(struct task *task, struct errmsg *msg)
{
    const struct cluster_map *map = task->call.map;
    struct server_disks *disks = task->disks;
    struct server_task *shared = task->shared;
    struct node_new new = { 0 };
    uint16_t port = 0;
    int rc;

    shared->is_single = change_check_is_single(map);
    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];
        uint16_t used = rpc_address_port(node->address);

        if (shared->node != 0
                ? node->id == shared->node
                : task_lacks_disk(task, node) && node->incarnation == 0) {
            shared->node = node->id;
            shared->port = used;
            return 0;
        }
        if (task_is_here(task, node)) {
            port = used > port ? used : port;
            new.zone.number = node->zone;
            memcpy(new.zone.name, node->zone_name, sizeof new.zone.name);
        }
    }
    for (size_t i = 0; i < task->conf->n_nodes; i++) {
        if (server_disks_find(disks, task->conf->nodes[i].id) != nullptr) {
            port = MAX(port, rpc_address_port(task->conf->nodes[i].address));
        }
    }
    do {
        new.address = server_address_at(disks, ++port);
        rc = server_address_check_port(disks, new.address, msg);
    } while (rc != 0 && port < UINT16_MAX);
    shared->port = port;
    return rc == 0 ? node_add_one(task->call.rpc, map, &new, &shared->node, msg)
                   : rc;
}

static int measure_disk(struct task *task, struct errmsg *msg)
{
    return node_measure_again(task->call.rpc, task->call.map,
                              task->shared->node, msg);
}

/* ------------------------------------------------------------- entry point */

/* This can take days, so it asks seldom and reports nothing. */
static int await_health(struct task *task, struct errmsg *msg)
{
    while (!task_refresh(task, msg) || task->status.redundancy != HEALTH_GOOD) {
        (void)nanosleep(&(struct timespec){ .tv_sec = TASK_HEALTH_PAUSE_S },
                        nullptr);
    }
    return 0;
}

static int complete_copy(struct server_disks *disks, struct server_task *shared)
{
    const struct server_disk *old = server_disks_find(disks, shared->node);

    if (old == nullptr) {
        return server_files_describe(-ENODEV, "the old disk", &shared->msg);
    }
    return host_copy_finish(
        server_files_data(disks, old),
        server_files_copy(disks, &disks->list[shared->successor]),
        &shared->msg);
}

static int run_on_cluster(struct server_disks *disks,
                          struct server_task *shared)
{
    static const struct {
        task_condition_fn *condition;
        int (*step)(struct task *task, struct errmsg *msg);
    } kinds[] = {
        [TASK_AWAIT] = { task_is_serving, nullptr },
        [TASK_FINISH] = { task_is_serving, task_finish },
        [TASK_FIND_REMOVED] = { task_has_map, task_find_removed },
        [TASK_ADD] = { task_is_serving, add_node },
        [TASK_GIVE_UP] = { can_decide, give_up_disk },
        [TASK_FIND_PARTNER] = { task_has_map, find_lost_partner },
        [TASK_CHECK_LOSS] = { task_has_quorum, check_loss },
        [TASK_DECLARE_DEAD] = { task_is_serving, declare_dead },
        [TASK_MEASURE] = { task_is_serving, measure_disk },
        [TASK_MIRROR] = { task_can_mirror, task_make_mirror },
        [TASK_COMPLETE_MIRROR] = { task_can_mirror, task_complete_mirror },
        [TASK_AWAIT_HEALTH] = { task_has_map, await_health },
        [TASK_SEAL_MASTER] = { task_has_map, task_seal_master },
    };
    struct task task = { .disks = disks, .shared = shared };
    struct errmsg *msg = &shared->msg;
    int rc = task_open(&task, msg);

    log_set_level(LOG_ERROR);
    if (rc == 0) {
        rc = task_await(&task, kinds[shared->kind].condition, msg);
    }
    if (rc == 0 && kinds[shared->kind].step != nullptr) {
        rc = kinds[shared->kind].step(&task, msg);
    }
    task_close(&task);
    return rc;
}

void server_tasks_run(struct server_disks *disks, struct server_task *shared)
{
    shared->rc = shared->kind == TASK_COPY ? complete_copy(disks, shared)
                                           : run_on_cluster(disks, shared);
}
