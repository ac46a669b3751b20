#include "ctl/server/server_task_mirror.h"

#include <errno.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "cli/node_files.h"
#include "ctl/policy/cluster_policy.h"
#include "ctl/server/server_copies.h"
#include "ctl/server/server_files.h"
#include "ctl/status/change_check.h"

constexpr unsigned REPETITIONS_MAX = 3;

/* It is empty until every file has been told to convert. */
#define MIRROR_WISH "make-mirror"

int server_tasks_wish_mirror(struct server_disks *disks,
                             bool is_wished,
                             struct errmsg *msg)
{
    const char *dir = server_copies_dir(disks);
    const char *path =
        dir != nullptr ? server_files_path(disks, dir, MIRROR_WISH) : nullptr;

    if (path == nullptr) {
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
                : nullptr;

        if (path != nullptr && access(path, F_OK) == 0) {
            return path;
        }
    }
    return nullptr;
}

bool server_tasks_has_mirror_wish(struct server_disks *disks)
{
    return find_mirror_wish(disks) != nullptr;
}

bool task_can_mirror(const struct task *task, bool is_patient)
{
    return task_is_serving(task, is_patient) &&
           change_check_count_usable(task->call.map, 0) > 1;
}

/* task_condition_fn */
static bool has_redundant_default(const struct task *task, bool is_patient)
{
    return task_has_quorum(task, is_patient) && task->call.map->policy.m > 0;
}

int task_make_mirror(struct task *task, struct errmsg *msg)
{
    const char *wish = find_mirror_wish(task->disks);
    struct stat status;
    int rc;

    if (wish == nullptr || (stat(wish, &status) == 0 && status.st_size > 0)) {
        return 0;
    }
    rc = cluster_policy_default_to_mirror(task->call.rpc, task->call.map, msg);
    if (rc == 0) {
        rc = task_await(task, has_redundant_default, msg);
    }
    if (rc == 0) {
        rc = cluster_policy_protect(&task->call, false, msg);
    }
    return rc == 0 ? node_files_put(wish, "begun\n", msg) : rc;
}

/* A client that has yet to learn the new default writes single copies, also
 * into files that the conversion has passed. So it is repeated while any
 * remain. */
int task_complete_mirror(struct task *task, struct errmsg *msg)
{
    const struct repair_status *repair = &task->status.repair;
    const char *wish = find_mirror_wish(task->disks);
    unsigned n_repeated = 0;
    int rc = task_make_mirror(task, msg);

    while (rc == 0 && wish != nullptr) {
        (void)nanosleep(
            &(struct timespec){ .tv_sec = TASK_HEALTH_PAUSE_S << n_repeated },
            nullptr);
        if (!task_refresh(task, msg) || repair->n_unchecked_shards +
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
