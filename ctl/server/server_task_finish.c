#include "ctl/server/server_task_finish.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#include "cli/node_files.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/thread/backoff.h"
#include "ctl/identity/s3_user.h"
#include "ctl/policy/nines.h"
#include "ctl/server/server_copies.h"
#include "ctl/server/server_files.h"
#include "ctl/status/status_durability.h"

#include "client/bulk/light_client.h"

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
    if (user.pair.id == nullptr && isatty(STDOUT_FILENO)) {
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
        disks, dir != nullptr ? dir : disks->files, "adding-s3-user");
    int rc = s3_user_check_pair(&task->call, disks->options->pair, msg);

    if (rc == -EBADMSG) { /* mounts need no S3 user */
        (void)fprintf(stderr, "warning: %s\n", msg->text);
        return 0;
    }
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
    return rc == 0 && task->disks->options->s3 != nullptr ? set_up_s3(task, msg)
                                                          : rc;
}

int task_find_removed(struct task *task, struct errmsg *)
{
    const struct local_server *record = task->disks->record;
    const struct cluster_map *map = task->call.map;

    assert(task->shared->n_removed == 0); /* all of the record then fits */
    for (size_t i = 0; i < record->n_disks; i++) {
        uint32_t node = record->disks[i].node;

        if (node <= map->last_node && cluster_map_node(map, node) == nullptr) {
            task->shared->removed[task->shared->n_removed++] = node;
        }
    }
    return 0;
}

static void report_disks(struct task *task)
{
    const struct cluster_map *map = task->call.map;

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (task_lacks_disk(task, &map->nodes[i])) {
            (void)fprintf(stderr,
                          "warning: the disk of node %" PRIu32 " is missing\n",
                          map->nodes[i].id);
        }
    }
    (void)task_find_removed(task, nullptr);
}

/* A goal that the disks cannot meet must not keep existing data offline. */
static void report_durability(struct task *task)
{
    uint32_t nines = task->disks->options->nines;
    struct policy_choice choice;
    struct errmsg why = { "" };

    if (nines > task->call.map->min_nines) {
        if (nines_choose(&task->status, nullptr, nines, &choice, &why) == 0 &&
            nines_apply(&task->call, &choice, nines, &why) == 0) {
            nines_print_applied(task->call.map, &choice, stdout);
            (void)task_refresh(task, &why);
        } else {
            (void)fprintf(stderr, "warning: --nines is ignored: %s\n",
                          why.text);
        }
    }
    if (task->status.map != nullptr) {
        (void)putchar('\n');
        status_durability_print_all(&task->status, nullptr, stdout);
    }
    (void)fflush(stdout);
}

/* On a busy machine, a new cluster can lose its first leaders. Its shards also
 * reach the feature level later than its map. */
int task_finish(struct task *task, struct errmsg *msg)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + TASK_PATIENCE_MS, TASK_PAUSE_MS);
    int rc;

    report_disks(task);
    while ((rc = set_up_access(task, msg)) == -EHOSTUNREACH ||
           rc == -ETIMEDOUT || rc == -EOPNOTSUPP) {
        if (backoff_wait(&backoff) != 0) {
            (void)fprintf(stderr, "waiting for the cluster: %s\n", msg->text);
            backoff = backoff_until(clock_mono_ms() + TASK_PATIENCE_MS,
                                    TASK_PAUSE_MS);
        }
        rc = task_await(task, task_has_quorum, msg);
        if (rc != 0) {
            break;
        }
    }
    if (rc == 0) {
        report_durability(task);
    }
    return rc;
}
