#include "ctl/server/server_chores.h"

#include <glob.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "ctl/host/host_copy.h"
#include "ctl/server/server_files.h"

static bool succeeds(struct server_disks *disks, enum server_task_kind kind)
{
    struct server_task task = { .kind = kind, .deadline_ms = INT64_MAX };

    server_tasks_run(disks, &task);
    if (task.rc != 0) {
        (void)fprintf(stderr, "warning: %s\n", task.msg.text);
    }
    return task.rc == 0;
}

/* The replicas that a returning disk has set aside are the only ones that it
 * has until it has caught up. A link leads to another disk, and stays. */
static void delete_outdated(struct server_disks *disks,
                            const struct server_disk *disk)
{
    glob_t found = { 0 };

    /* NOLINTNEXTLINE(concurrency-mt-unsafe): the pattern has no tilde */
    if (glob(server_files_path(disks, server_files_data(disks, disk),
                               "meta-outdated-*"),
             0, nullptr, &found) == 0 &&
        succeeds(disks, TASK_AWAIT_HEALTH)) {
        for (size_t i = 0; i < found.gl_pathc; i++) {
            struct errmsg why = { "" };
            struct stat status;

            if (lstat(found.gl_pathv[i], &status) == 0 &&
                S_ISDIR(status.st_mode) &&
                host_copy_remove(found.gl_pathv[i], &why) != 0) {
                (void)fprintf(stderr, "warning: %s\n", why.text);
            }
        }
    }
    globfree(&found);
}

/* child_main_fn */
static int run_chores(const struct child *child)
{
    struct server_disks *disks = child->context;

    if (server_tasks_has_mirror_wish(disks) &&
        !succeeds(disks, TASK_COMPLETE_MIRROR)) {
        return EXIT_FAILURE;
    }
    for (size_t i = 0; i < disks->n; i++) {
        if (disks->list[i].state == DISK_ACTIVE) {
            delete_outdated(disks, &disks->list[i]);
        }
    }
    return EXIT_SUCCESS;
}

/* child_main_fn */
static int run_sealing(const struct child *child)
{
    return succeeds(child->context, TASK_SEAL_MASTER) ? EXIT_SUCCESS
                                                      : EXIT_FAILURE;
}

/* Start `run` again after each change, once `n_min` nodes are ready. */
static void follow(struct server_chore *chore,
                   struct server_nodes *nodes,
                   child_main_fn *run,
                   size_t n_min)
{
    size_t n_ready = 0;

    if (chore->n_changes == nodes->n_changes) {
        return;
    }
    children_abandon(&nodes->children, &chore->child);
    for (size_t i = 0; i < nodes->disks.n; i++) {
        n_ready += nodes->disks.list[i].state == DISK_ACTIVE &&
                   nodes->list[i].daemon.is_ready;
    }
    if (n_ready >= n_min) {
        chore->n_changes = nodes->n_changes;
        chore->child = (struct child){ .main = run, .context = &nodes->disks };
        children_add(&nodes->children, &chore->child);
    }
}

void server_chores_follow(struct server_chores *chores,
                          struct server_nodes *nodes,
                          bool has_started)
{
    follow(&chores->replicas, nodes, run_chores, 2);
    if (has_started) {
        follow(&chores->sealing, nodes, run_sealing, 1);
    }
}

void server_chores_stop(struct server_chores *chores,
                        struct server_nodes *nodes)
{
    children_abandon(&nodes->children, &chores->replicas.child);
    children_abandon(&nodes->children, &chores->sealing.child);
}
