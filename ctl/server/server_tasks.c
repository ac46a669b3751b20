#include "ctl/server/server_tasks.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/node_files.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/fd_io.h"
#include "common/log.h"
#include "common/op_flags.h"
#include "common/thread/backoff.h"
#include "ctl/node.h"
#include "ctl/s3_user.h"
#include "ctl/server/server_copies.h"
#include "ctl/server/server_disks.h"
#include "ctl/util/newest_map.h"
#include "ctl/util/shard_session.h"

#define PAUSE_MS  200
#define STATUS_MS 3000
/* After this, the task reports what it waits for, and a quorum is enough. */
#define PATIENCE_MS 20000

struct task {
    struct server_disks *disks; /* borrowed */
    struct tree_call call;      /* owns its client and its map */
    uint64_t n_inodes;
};

/* ----------------------------------------------------------------- waiting */

/* Whether the map has the disk and the address of each node that runs here. */
static bool are_registered(const struct server_disks *disks,
                           const struct cluster_status *status)
{
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const struct cluster_node *node = &status->map->nodes[i];
        const struct server_disk *disk = server_disks_find(disks, node->id);

        if (disk != NULL && disk->address != NULL &&
            (!status->nodes[i].up || status->nodes[i].is_new ||
             node->incarnation == 0 ||
             strcmp(node->address, disk->address) != 0)) {
            return false;
        }
    }
    for (size_t i = 0; i < disks->n; i++) {
        if (disks->list[i].address != NULL &&
            cluster_map_node(status->map, disks->list[i].node) == NULL) {
            return false;
        }
    }
    return true;
}

static bool is_serving(struct task *task, bool needs_all, struct errmsg *why)
{
    struct tree_call *call = &task->call;
    struct cluster_status status;
    bool is_ready;

    if (call->map == NULL) {
        rpc_client_free(call->rpc);
        call->rpc = NULL;
        if (tree_call_connect(call, &call->rpc, &call->map, why) != 0) {
            return false;
        }
    }
    if (newest_map(call->rpc, &call->map) != 0 ||
        status_collect(call->rpc, call->map, clock_mono_ms() + STATUS_MS,
                       &status) != 0) {
        return false;
    }
    is_ready = call->map->version > 1 &&
               (!needs_all || are_registered(task->disks, &status));
    task->n_inodes = 0;
    for (size_t i = 0; i < status.n_shards && is_ready; i++) {
        is_ready = status.shards[i].leader != NULL;
        task->n_inodes += is_ready ? status.shards[i].leader->n_inodes : 0;
    }
    status_describe_health(&status, why);
    status_clear(&status);
    return is_ready;
}

static void await_cluster(struct task *task)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + PATIENCE_MS, PAUSE_MS);
    struct errmsg why = { "" };
    bool needs_all = true;

    while (!is_serving(task, needs_all, &why)) {
        if (backoff_wait(&backoff) != 0) {
            (void)fprintf(stderr, "waiting for the cluster: %s\n", why.text);
            backoff = backoff_until(clock_mono_ms() + PATIENCE_MS, PAUSE_MS);
            needs_all = false;
        }
    }
}

static int run(struct server_disks *disks,
               int (*step)(struct task *task, struct errmsg *msg))
{
    char *seeds[HOST_DISKS_MAX];
    struct task task = { .disks = disks, .call.seeds = seeds };
    struct errmsg msg = { "" };
    int rc;

    log_set_level(LOG_ERROR);
    for (size_t i = 0; i < disks->n; i++) {
        if (disks->list[i].address != NULL) {
            seeds[task.call.n_seeds++] = disks->list[i].address;
        }
    }
    task.call.identity =
        arena_printf(&disks->arena, "%s/admin.pem", server_copies_dir(disks));
    await_cluster(&task);
    rc = step(&task, &msg);
    cluster_map_unref(task.call.map);
    rpc_client_free(task.call.rpc);
    return rc == 0 ? 0 : tree_call_fail(&task.call, rc, &msg);
}

/* ------------------------------------------------------------------- disks */

/* A node that was down when the cluster left loopback still has that address.
 */
static bool is_here(const struct server_disks *disks,
                    const struct cluster_node *node)
{
    char host[RPC_TARGET_SIZE_MAX];

    rpc_address_host(node->address, host);
    return strcasecmp(host, disks->host) == 0 ||
           rpc_address_is_loopback(node->address);
}

static bool lacks_disk(const struct server_disks *disks,
                       const struct cluster_node *node)
{
    return is_here(disks, node) && server_disks_find(disks, node->id) == NULL;
}

static int replace_disk(struct task *task,
                        struct server_disk *disk,
                        struct errmsg *msg)
{
    const struct cluster_map *map = task->call.map;
    const struct cluster_node *found = NULL;

    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];

        if (!lacks_disk(task->disks, node) ||
            (disk->dir.replaced != 0 && disk->dir.replaced != node->id)) {
            continue;
        }
        if (found != NULL) {
            errmsg_set(
                msg,
                "nodes %" PRIu32 " and %" PRIu32
                " both lack their disks: choose one with --replace ID=%s",
                found->id, node->id, disk->dir.path);
            return -EINVAL;
        }
        found = node;
    }
    if (found == NULL) {
        errmsg_set(msg,
                   "%s has no missing disk to replace: leave out the old disk, "
                   "or use --add",
                   disk->dir.path);
        return -ENOENT;
    }
    return server_disks_assign(task->disks, disk, found->id, found->address,
                               msg);
}

/* A node that has never started is left from an interrupted attempt. `*port` is
 * the highest that this task has given out. */
static int add_disk(struct task *task,
                    struct server_disk *disk,
                    uint32_t *port,
                    struct errmsg *msg)
{
    const struct cluster_map *map = task->call.map;
    struct server_disks *disks = task->disks;
    struct node_new new = { 0 };
    uint32_t id;
    int rc;

    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];

        if (lacks_disk(disks, node) && node->incarnation == 0) {
            return server_disks_assign(disks, disk, node->id, node->address,
                                       msg);
        }
        if (is_here(disks, node)) {
            uint32_t used = rpc_address_port(node->address);

            *port = used > *port ? used : *port;
            new.zone.number = node->zone;
            memcpy(new.zone.name, node->zone_name, sizeof new.zone.name);
        }
    }
    do {
        new.address =
            arena_printf(&disks->arena, "%s:%" PRIu32, disks->host, ++*port);
        rc = server_disks_check_port(disks, new.address, msg);
    } while (rc != 0 && *port < UINT16_MAX);
    if (rc == 0) {
        rc = node_add_one(task->call.rpc, map, &new, &id, msg);
    }
    return rc == 0 ? server_disks_assign(disks, disk, id, new.address, msg)
                   : rc;
}

static bool is_on_root(const struct server_disk *disk)
{
    struct stat root;
    struct stat own;

    return stat("/", &root) == 0 && stat(disk->dir.path, &own) == 0 &&
           root.st_dev == own.st_dev;
}

static int check_mounted(const struct server_disks *disks,
                         const struct server_disk *disk,
                         struct errmsg *msg)
{
    for (size_t i = 0; i < disks->n; i++) {
        if (!is_on_root(disk) ||
            (disks->list[i].node != 0 && is_on_root(&disks->list[i]))) {
            return 0;
        }
    }
    errmsg_set(
        msg,
        "%s is on the root filesystem, unlike the other disks: mount its disk",
        disk->dir.path);
    return -ENODEV;
}

static int change_disks(struct task *task, struct errmsg *msg)
{
    uint32_t port = 0;
    int rc = 0;

    for (size_t i = 0; i < task->disks->n && rc == 0; i++) {
        struct server_disk *disk = &task->disks->list[i];

        if (disk->node != 0 || disk->dir.use == SERVER_IGNORE) {
            continue;
        }
        rc = check_mounted(task->disks, disk, msg);
        if (rc == 0) {
            rc = disk->dir.use == SERVER_ADD ? add_disk(task, disk, &port, msg)
                                             : replace_disk(task, disk, msg);
        }
        if (rc == 0) {
            (void)printf("%s is now node %" PRIu32
                         ". 'gabion repair' waits until it has its data.\n",
                         disk->dir.path, disk->node);
        }
    }
    return rc;
}

int server_tasks_change_disks(const struct child *child)
{
    return run(child->context, change_disks);
}

/* ------------------------------------------------------------------ access */

/* The root directory belongs to root, so no other user could write to it. */
static int take_root(const struct tree_call *call, struct errmsg *msg)
{
    struct shard_session session = { .rpc = call->rpc,
                                     .map = call->map,
                                     .purpose = "change the owner of /" };
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;
    Gabion__Op op = GABION__OP__INIT;
    uint64_t ino;
    int rc = shard_session_open(&session, msg);

    body.ino = FILESYSTEM_ROOT;
    body.valid = SET_ATTR_UID | SET_ATTR_GID;
    body.uid = geteuid();
    body.gid = getegid();
    op.body_case = GABION__OP__BODY_SET_ATTR;
    op.set_attr = &body;
    if (rc == 0) {
        rc = shard_session_submit(&session, &op, &ino, msg);
    }
    shard_session_close(&session);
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
    if (rc != 0) {
        return rc;
    }
    rc = unlink(marker) == 0 ? fd_sync_parent(marker) : -errno;
    if (rc != 0) {
        errmsg_set(msg, "cannot remove %s: %s", marker, err_text(rc));
    }
    return rc;
}

/* Only the first S3 user is added here, so that a start never undoes a removal
 * or a rotation. */
static int set_up_s3(struct task *task, struct errmsg *msg)
{
    struct server_disks *disks = task->disks;
    const char *marker = arena_printf(&disks->arena, "%s/adding-s3-user",
                                      server_copies_dir(disks));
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
    int rc = 0;

    if (geteuid() != 0 && task->call.map->n_clients == 0 &&
        task->n_inodes <= 1) {
        rc = take_root(&task->call, msg);
    }
    return rc == 0 && task->disks->options->s3 != NULL ? set_up_s3(task, msg)
                                                       : rc;
}

static int finish(struct task *task, struct errmsg *msg)
{
    const struct cluster_map *map = task->call.map;
    int rc = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (lacks_disk(task->disks, &map->nodes[i])) {
            (void)fprintf(stderr,
                          "warning: the disk of node %" PRIu32 " is missing\n",
                          map->nodes[i].id);
        }
    }
    /* On a busy machine, a new cluster can lose its first leaders. */
    while ((rc = set_up_access(task, msg)) == -EHOSTUNREACH) {
        (void)fprintf(stderr, "waiting for the cluster: %s\n", msg->text);
        await_cluster(task);
    }
    return rc;
}

int server_tasks_finish(const struct child *child)
{
    return run(child->context, finish);
}
