#include "ctl/server/server_tasks.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "cli/admin/map_change.h"
#include "cli/argument_values.h"
#include "cli/node_files.h"
#include "cluster/calls/cluster_client.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/log.h"
#include "common/object/policy.h"
#include "common/thread/backoff.h"
#include "ctl/cluster_policy.h"
#include "ctl/host/host_copy.h"
#include "ctl/nines.h"
#include "ctl/node.h"
#include "ctl/s3_user.h"
#include "ctl/server/server_address.h"
#include "ctl/server/server_copies.h"
#include "ctl/server/server_files.h"
#include "ctl/server/server_successor.h"
#include "ctl/status/change_check.h"
#include "ctl/status/status_disks.h"
#include "ctl/status/status_durability.h"

#include "client/bulk/light_client.h"

#define PAUSE_MS  200
#define STATUS_MS 3000
/* After this, the task reports what it waits for, and a quorum is enough. */
#define PATIENCE_MS     20000
#define CHECK_MS        10000 /* for the shards to locate their blocks */
#define REPETITIONS_MAX 3u
#define STUCK_MS        2000
#define HEALTH_PAUSE_S  5

/* It is empty until every file has been told to convert. */
#define MIRROR_WISH "make-mirror"

struct task {
    struct server_disks *disks;   /* borrowed */
    struct server_task *shared;   /* borrowed */
    struct tree_call call;        /* owned, with its client and its map */
    struct cluster_status status; /* owned: of that map */
    struct cluster_map *conf;     /* counted: cluster.conf */
};

/* `is_patient` is false after PATIENCE_MS. */
typedef bool condition_fn(const struct task *task, bool is_patient);

/* ------------------------------------------------------------------- nodes */

static bool is_on_host(const struct task *task, const struct cluster_node *node)
{
    char host[RPC_TARGET_SIZE_MAX];

    if (node == NULL) {
        return false;
    }
    rpc_address_host(node->address, host);
    return strcasecmp(host, task->disks->host) == 0 ||
           rpc_address_is_loopback(node->address);
}

/* The map has the former address of a node that was down during a move. */
static bool is_here(const struct task *task, const struct cluster_node *node)
{
    return is_on_host(task, node) ||
           is_on_host(task, cluster_map_node(task->conf, node->id));
}

static bool lacks_disk(const struct task *task, const struct cluster_node *node)
{
    return is_here(task, node) &&
           server_disks_find(task->disks, node->id) == NULL;
}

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
        if (!is_here(task, &map->nodes[i])) {
            return false;
        }
        n++;
    }
    return n == 2;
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
            (node == NULL || node->incarnation == 0 ||
             !task->status.nodes[node - map->nodes].up ||
             task->status.nodes[node - map->nodes].is_new ||
             strcmp(node->address, disk->address) != 0)) {
            return false;
        }
    }
    return true;
}

/* Whether the cluster has the feature level of this release, and a pair its
 * second replicas. That is certain to come only while all nodes run here. */
static bool is_complete(const struct task *task)
{
    const struct cluster_map *map = task->call.map;
    size_t n_voters = map->n_nodes == 2 && map->n_replicas > 1 ? 2 : 1;

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (server_disks_find(task->disks, map->nodes[i].id) == NULL) {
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

/* condition_fn */
static bool has_map(const struct task *task, bool is_patient)
{
    (void)is_patient;
    return task->call.map->version > 1;
}

/* condition_fn */
static bool has_quorum(const struct task *task, bool is_patient)
{
    (void)is_patient;
    for (size_t i = 0; i < task->status.n_shards; i++) {
        if (task->status.shards[i].leader == NULL) {
            return false;
        }
    }
    return task->call.map->version > 1;
}

/* condition_fn. A new cluster accepts no data before it is complete. */
static bool is_serving(const struct task *task, bool is_patient)
{
    bool is_first = task->disks->is_new && task->shared->kind == TASK_FINISH;

    return has_quorum(task, is_patient) &&
           ((!is_patient && !is_first) ||
            (are_registered(task) && is_complete(task)));
}

/* condition_fn */
static bool can_decide(const struct task *task, bool is_patient)
{
    return is_pair(task) || has_quorum(task, is_patient);
}

/* The map comes from the seeds, because its own addresses may be former ones.
 */
static bool refresh(struct task *task, struct errmsg *why)
{
    struct tree_call *call = &task->call;
    const struct cluster_query query = { .seeds =
                                             (const char *const *)call->seeds,
                                         .n_seeds = call->n_seeds,
                                         .cluster = task->disks->cluster,
                                         .deadline_ms =
                                             clock_mono_ms() + STATUS_MS };

    status_clear(&task->status);
    cluster_map_unref(call->map);
    call->map = NULL;
    if (call->rpc == NULL &&
        cluster_client_new(call->identity, &call->rpc, why) != 0) {
        return false;
    }
    if (cluster_client_get_map(call->rpc, &query, &call->map, why) != 0 ||
        status_collect(call->rpc, call->map, clock_mono_ms() + STATUS_MS,
                       &task->status) != 0) {
        return false;
    }
    status_describe_health(&task->status, why);
    return true;
}

/* status_warning_cb */
static void print_warning(const char *warning, void *file)
{
    (void)fprintf(file, "warning: %s\n", warning);
}

/* Errors: -ETIMEDOUT */
static int await(struct task *task, condition_fn *is_met, struct errmsg *msg)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + PATIENCE_MS, PAUSE_MS);
    struct errmsg why = { "" };
    bool is_patient = true;

    while (!refresh(task, &why) || !is_met(task, is_patient)) {
        if (clock_mono_ms() > task->shared->deadline_ms) {
            errmsg_set(msg, "the cluster is not serving: %s", why.text);
            return -ETIMEDOUT;
        }
        if (backoff_wait(&backoff) == 0) {
            continue;
        }
        (void)fprintf(stderr, "waiting for the cluster: %s\n", why.text);
        if (is_patient && task->status.map != NULL) {
            status_disks_warn_down(&task->status, print_warning, stderr);
        }
        backoff = backoff_until(clock_mono_ms() + PATIENCE_MS, PAUSE_MS);
        is_patient = false;
    }
    return 0;
}

/* ------------------------------------------------------------------- disks */

static int find_missing(const struct task *task,
                        uint32_t *ret_node,
                        struct errmsg *msg)
{
    const struct cluster_map *map = task->call.map;
    uint32_t found = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (!lacks_disk(task, &map->nodes[i])) {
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
        if (map->nodes[i].id != node && !is_bystander(map, &map->nodes[i]) &&
            !lacks_disk(task, &map->nodes[i])) {
            return map->nodes[i].id;
        }
    }
    return 0;
}

static bool has_one_voter(const struct task *task)
{
    for (size_t i = 0; i < task->status.n_shards; i++) {
        const struct replica_status *leader = task->status.shards[i].leader;

        if (leader == NULL || leader->n_voters != 1) {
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
    if (node == NULL || !is_here(task, node)) {
        errmsg_set(msg,
                   "this server has no node %" PRIu32
                   ": see 'gabion status', or use 'gabion disk add'",
                   shared->node);
        return -ENOENT;
    }
    disk = server_disks_find(task->disks, node->id);
    shared->port = rpc_address_port(node->address);
    state = &status->nodes[node - status->map->nodes];
    is_up = state->up || (disk != NULL && disk->state == DISK_ACTIVE);
    shared->is_working = is_up && !status_disks_blocks_pair(status, state);
    shared->survivor = is_pair(task) ? find_partner(task, node->id) : 0;
    shared->has_taken_over = !is_up && has_one_voter(task);
    if ((is_pair(task) && shared->survivor == 0) ||
        (is_up && !shared->keeps_blocks &&
         change_check_foresee(status, &(struct change){ .kind = CHANGE_REBUILD,
                                                        .node = node->id })
             .loses_data)) {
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
        backoff_until(clock_mono_ms() + STUCK_MS, PAUSE_MS);

    while (backoff_wait(&backoff) == 0) {
        if (!refresh(task, &(struct errmsg){ "" }) ||
            find_stuck(task) != node) {
            return false;
        }
    }
    return true;
}

static int find_lost_partner(struct task *task, struct errmsg *msg)
{
    const struct cluster_map *map = task->call.map;
    struct server_task *shared = task->shared;

    if (!is_pair(task)) {
        return -EALREADY;
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];
        const struct server_disk *disk =
            server_disks_find(task->disks, node->id);

        if (!is_bystander(map, node) && node->incarnation != 0 &&
            (disk == NULL || disk->state != DISK_ACTIVE) &&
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
        backoff_until(clock_mono_ms() + CHECK_MS, PAUSE_MS);
    struct server_task *shared = task->shared;

    do {
        if (refresh(task, &(struct errmsg){ "" })) {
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
    return task->status.map != NULL
               ? change_check_run(&task->status, &change, false, NULL, msg)
               : await(task, has_quorum, msg);
}

/* A leader that has just started may still take the node to be up. */
static int declare_dead(struct task *task, struct errmsg *msg)
{
    struct backoff backoff = backoff_until(task->shared->deadline_ms, PAUSE_MS);
    uint32_t node = task->shared->node;
    int rc;

    if (server_disks_find(task->disks, node) != NULL) {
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

/* A node that has never started is left from an interrupted attempt. */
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

        if (lacks_disk(task, node) && node->incarnation == 0) {
            shared->node = node->id;
            shared->port = used;
            return 0;
        }
        if (is_here(task, node)) {
            port = used > port ? used : port;
            new.zone.number = node->zone;
            memcpy(new.zone.name, node->zone_name, sizeof new.zone.name);
        }
    }
    do {
        new.address = arena_printf(&disks->arena, "%s:%u", disks->host, ++port);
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

/* ------------------------------------------------------------------ mirror */

int server_tasks_wish_mirror(struct server_disks *disks,
                             bool is_wished,
                             struct errmsg *msg)
{
    const char *dir = server_copies_dir(disks);
    const char *path =
        dir != NULL ? server_files_path(disks, dir, MIRROR_WISH) : NULL;

    if (path == NULL) {
        return server_files_describe(-ENODEV, MIRROR_WISH, msg);
    }
    return is_wished ? node_files_put(path, "", msg)
                     : server_files_remove(path, msg);
}

static const char *find_mirror_wish(struct server_disks *disks)
{
    for (size_t i = 0; i < disks->n; i++) {
        const struct server_disk *disk = &disks->list[i];
        const char *path =
            disk->state == DISK_ACTIVE
                ? server_files_path(disks, disk->config, MIRROR_WISH)
                : NULL;

        if (path != NULL && access(path, F_OK) == 0) {
            return path;
        }
    }
    return NULL;
}

bool server_tasks_has_mirror_wish(struct server_disks *disks)
{
    return find_mirror_wish(disks) != NULL;
}

/* condition_fn */
static bool can_mirror(const struct task *task, bool is_patient)
{
    return is_serving(task, is_patient) &&
           change_check_count_usable(task->call.map, 0) > 1;
}

/* condition_fn */
static bool has_redundant_default(const struct task *task, bool is_patient)
{
    return has_quorum(task, is_patient) && task->call.map->policy.m > 0;
}

static int make_mirror(struct task *task, struct errmsg *msg)
{
    const char *wish = find_mirror_wish(task->disks);
    Gabion__SetSetting policy = GABION__SET_SETTING__INIT;
    struct stat status;
    int rc = 0;

    if (wish == NULL || (stat(wish, &status) == 0 && status.st_size > 0)) {
        return 0;
    }
    policy.setting = GABION__SETTING__SETTING_POLICY;
    policy.value = policy_pack(1, 1);
    if (task->call.map->policy.m == 0) {
        rc = ADMINISTER(task->call.rpc, task->call.map, msg, SETTING,
                        .setting = &policy);
    }
    if (rc == 0) {
        rc = await(task, has_redundant_default, msg);
    }
    if (rc == 0) {
        rc = cluster_policy_protect(&task->call, false, msg);
    }
    return rc == 0 ? node_files_put(wish, "begun\n", msg) : rc;
}

/* A client that has yet to learn the new default writes single copies, also
 * into files that the conversion has passed. So it is repeated while any
 * remain. */
static int complete_mirror(struct task *task, struct errmsg *msg)
{
    const struct repair_status *repair = &task->status.repair;
    const char *wish = find_mirror_wish(task->disks);
    unsigned n_repeated = 0;
    int rc = make_mirror(task, msg);

    while (rc == 0 && wish != NULL) {
        (void)nanosleep(
            &(struct timespec){ .tv_sec = HEALTH_PAUSE_S << n_repeated }, NULL);
        if (!refresh(task, msg) || repair->n_unchecked_shards +
                                           repair->n_searching_shards +
                                           repair->n_rewrite >
                                       0) {
            continue;
        }
        if (repair->outdated_policy == 0 || n_repeated++ == REPETITIONS_MAX) {
            return server_files_remove(wish, msg);
        }
        rc = cluster_policy_protect(&task->call, true, msg);
    }
    return rc;
}

/* ------------------------------------------------------------------ access */

/* The root directory belongs to root, so no other user could write to it. */
static int take_root(const struct tree_call *call, struct errmsg *msg)
{
    struct light_client light = { .rpc = call->rpc,
                                  .map = call->map,
                                  .msg = msg };
    const struct bulk_attr owner = { FS_SET_UID | FS_SET_GID, .uid = geteuid(),
                                     .gid = getegid() };
    struct op_queue queue = { 0 };
    int rc = light_client_begin(&light, &queue);

    if (rc == 0) {
        rc = bulk_set_attr(&queue, FILESYSTEM_ROOT, owner);
    }
    rc = light_client_end(&light, &queue, rc, "change the owner of /");
    light_client_close(&light);
    return rc;
}

/* Add SERVER_S3_USER. That takes several steps, so the file `marker` exists
 * meanwhile, and makes the next start resume. */
static int add_s3_user(struct task *task,
                       const char *marker,
                       struct errmsg *msg)
{
    char everywhere[] = "";
    struct client_request user = {
        .client = { .name = SERVER_S3_USER,
                    .path = everywhere,
                    .has_owner = true,
                    .uid = geteuid(),
                    .gid = getegid() },
        .pair = task->disks->options->pair,
    };
    int rc = node_files_put(marker, "", msg);

    /* A secret key must not end up in a log. */
    if (user.pair.id == NULL && isatty(STDOUT_FILENO)) {
        task->call.file = stdout;
    }
    if (rc == 0) {
        rc = s3_user_ensure(&task->call, &user, msg);
    }
    return rc == 0 ? server_files_remove(marker, msg) : rc;
}

/* Only the first S3 user is added here, so that a start never undoes a removal
 * or a rotation. */
static int set_up_s3(struct task *task, struct errmsg *msg)
{
    struct server_disks *disks = task->disks;
    const char *dir = server_copies_dir(disks);
    const char *marker = server_files_path(
        disks, dir != NULL ? dir : disks->files, "adding-s3-user");
    int rc = s3_user_check_pair(&task->call, disks->options->pair, msg);

    if (rc == -ENOKEY || access(marker, F_OK) == 0) {
        return add_s3_user(task, marker, msg);
    }
    if (rc == -EKEYREJECTED) {
        (void)fputs(
            "warning: GABION_S3_ACCESS_KEY and GABION_S3_SECRET_KEY are "
            "ignored after the first start, and no user has this pair: unset "
            "them, or run 'gabion s3 user rotate " SERVER_S3_USER
            " --import'\n",
            stderr);
        return 0;
    }
    return rc;
}

/* This can be repeated after a failure at any point. */
static int set_up_access(struct task *task, struct errmsg *msg)
{
    uint64_t n_inodes = 0;
    int rc = 0;

    for (size_t i = 0; i < task->status.n_shards; i++) {
        n_inodes += task->status.shards[i].leader->n_inodes;
    }
    if (geteuid() != 0 && task->call.map->n_clients == 0 && n_inodes <= 1) {
        rc = take_root(&task->call, msg);
    }
    return rc == 0 && task->disks->options->s3 != NULL ? set_up_s3(task, msg)
                                                       : rc;
}

static void report_disks(struct task *task)
{
    const struct local_server *record = task->disks->record;
    const struct cluster_map *map = task->call.map;

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (lacks_disk(task, &map->nodes[i])) {
            (void)fprintf(stderr,
                          "warning: the disk of node %" PRIu32 " is missing\n",
                          map->nodes[i].id);
        }
    }
    assert(task->shared->n_removed == 0); /* all of the record then fits */
    for (size_t i = 0; i < record->n_disks; i++) {
        uint32_t node = record->disks[i].node;

        if (node <= map->last_node && cluster_map_node(map, node) == NULL) {
            task->shared->removed[task->shared->n_removed++] = node;
        }
    }
}

/* A goal that the disks cannot meet must not keep existing data offline. */
static void report_durability(struct task *task)
{
    uint32_t nines = task->disks->options->nines;
    struct policy_choice choice;
    struct errmsg why = { "" };

    if (nines > task->call.map->min_nines) {
        if (nines_choose(&task->status, NULL, nines, &choice, &why) == 0 &&
            nines_apply(&task->call, &choice, nines, &why) == 0) {
            nines_print_applied(task->call.map, &choice, stdout);
            (void)refresh(task, &why);
        } else {
            (void)fprintf(stderr, "warning: --nines is ignored: %s\n",
                          why.text);
        }
    }
    if (task->status.map != NULL) {
        (void)putchar('\n');
        status_durability_print_all(&task->status, NULL, stdout);
    }
    (void)fflush(stdout);
}

/* On a busy machine, a new cluster can lose its first leaders. Its shards also
 * reach the feature level later than its map. */
static int finish(struct task *task, struct errmsg *msg)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + PATIENCE_MS, PAUSE_MS);
    int rc;

    report_disks(task);
    while ((rc = set_up_access(task, msg)) == -EHOSTUNREACH ||
           rc == -ETIMEDOUT || rc == -EOPNOTSUPP) {
        if (backoff_wait(&backoff) != 0) {
            (void)fprintf(stderr, "waiting for the cluster: %s\n", msg->text);
            backoff = backoff_until(clock_mono_ms() + PATIENCE_MS, PAUSE_MS);
        }
        rc = await(task, has_quorum, msg);
        if (rc != 0) {
            break;
        }
    }
    if (rc == 0) {
        report_durability(task);
    }
    return rc;
}

/* ------------------------------------------------------------- entry point */

/* This can take days, so it asks seldom and reports nothing. */
static int await_health(struct task *task, struct errmsg *msg)
{
    while (!refresh(task, msg) || task->status.redundancy != HEALTH_GOOD) {
        (void)nanosleep(&(struct timespec){ .tv_sec = HEALTH_PAUSE_S }, NULL);
    }
    return 0;
}

static int complete_copy(struct server_disks *disks, struct server_task *shared)
{
    const struct server_disk *old = server_disks_find(disks, shared->node);

    if (old == NULL) {
        return server_files_describe(-ENODEV, "the old disk", &shared->msg);
    }
    return host_copy_finish(
        server_files_data(disks, old),
        server_successor_copy(disks, &disks->list[shared->successor]),
        &shared->msg);
}

static int run_on_cluster(struct server_disks *disks,
                          struct server_task *shared)
{
    static const struct {
        condition_fn *condition;
        int (*step)(struct task *task, struct errmsg *msg);
    } kinds[] = {
        [TASK_AWAIT] = { is_serving, NULL },
        [TASK_FINISH] = { is_serving, finish },
        [TASK_ADD] = { is_serving, add_node },
        [TASK_GIVE_UP] = { can_decide, give_up_disk },
        [TASK_FIND_PARTNER] = { has_map, find_lost_partner },
        [TASK_CHECK_LOSS] = { has_quorum, check_loss },
        [TASK_DECLARE_DEAD] = { is_serving, declare_dead },
        [TASK_MEASURE] = { is_serving, measure_disk },
        [TASK_MIRROR] = { can_mirror, make_mirror },
        [TASK_COMPLETE_MIRROR] = { can_mirror, complete_mirror },
        [TASK_AWAIT_HEALTH] = { has_map, await_health },
    };
    struct task task = { .disks = disks, .shared = shared };
    struct errmsg *msg = &shared->msg;
    int rc = argument_add_seeds(&task.call, "--address", disks->seeds, msg);

    log_set_level(LOG_ERROR);
    task.call.identity = server_files_path(disks, disks->files, "admin.pem");
    if (rc == 0) {
        rc = cluster_map_load(
            server_files_path(disks, disks->files, SERVER_CONF), &task.conf,
            msg);
    }
    if (rc == 0) {
        rc = await(&task, kinds[shared->kind].condition, msg);
    }
    if (rc == 0 && kinds[shared->kind].step != NULL) {
        rc = kinds[shared->kind].step(&task, msg);
    }
    status_clear(&task.status);
    cluster_map_unref(task.call.map);
    rpc_client_free(task.call.rpc);
    cluster_map_unref(task.conf);
    tree_call_close(&task.call);
    return rc;
}

void server_tasks_run(struct server_disks *disks, struct server_task *shared)
{
    shared->rc = shared->kind == TASK_COPY ? complete_copy(disks, shared)
                                           : run_on_cluster(disks, shared);
}
