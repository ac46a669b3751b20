#include "ctl/server/server_nodes.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/wait.h>

#include "common/clock.h"
#include "common/disk_outages.h"
#include "ctl/host/host_copy.h"
#include "ctl/server/server_files.h"
#include "ctl/server/server_history.h"
#include "ctl/server/server_programs.h"
#include "ctl/server/server_state.h"

constexpr int PROBE_MS = 2000;

/* The cause of a refusal may pass, as when a hung process ends. The pause until
 * the next attempt is a quarter of the time for which the disk has been out. */
constexpr int RETRY_MS_MIN = 4000;
constexpr int RETRY_MS_MAX = 300000;
constexpr int RETRY_MS_DOWN = 20000; /* the most while no node runs */

/* A disk that the server has continued without needs new replicas. If those
 * filled it at once, the other disk would have to take over again. */
constexpr uint64_t RETURN_BYTES = UINT64_C(8) << 20;
constexpr int EXIT_FULL = 2;

static const char full_refusal[] =
    "No space left on device: free some, and it returns by itself";

/* ------------------------------------------------------------------- nodes */

static bool is_added(const struct child *child)
{
    return child->main != nullptr;
}

static void drop(struct server_nodes *nodes, struct child *child)
{
    children_abandon(&nodes->children, child);
    *child = (struct child){ 0 };
}

/* child_main_fn */
static int run_node(const struct child *child)
{
    const struct server_node *node = child->context;

    /* P1: a node starts only after its disk has been admitted. */
    assert(node->disk->state == DISK_ACTIVE ||
           node->disk->state == DISK_SUSPECT);
    return server_programs_exec_node(node->disks, node->disk);
}

void server_nodes_sync(struct server_nodes *nodes)
{
    for (size_t i = 0; i < nodes->disks.n; i++) {
        struct server_disk *disk = &nodes->disks.list[i];
        struct server_node *node = &nodes->list[i];
        bool is_wanted =
            disk->state == DISK_ACTIVE || disk->state == DISK_SUSPECT;

        node->disks = &nodes->disks;
        node->disk = disk;
        if (is_wanted == is_added(&node->daemon)) {
            continue;
        }
        nodes->n_changes++;
        drop(nodes, &node->probe);
        drop(nodes, &node->daemon);
        node->probe_ms = clock_mono_ms() + PROBE_MS;
        if (is_wanted) {
            node->daemon = (struct child){
                .name = arena_printf(&nodes->disks.arena, "node %" PRIu32 " %s",
                                     disk->node, disk->path),
                .main = run_node,
                .context = node,
            };
            children_add(&nodes->children, &node->daemon);
        }
    }
}

void server_nodes_stop(struct server_nodes *nodes, struct server_disk *disk)
{
    struct child *daemon = &nodes->list[disk - nodes->disks.list].daemon;

    if (disk->state == DISK_ACTIVE) {
        children_stop(&nodes->children, &daemon, 1);
    }
    server_disks_release(&nodes->disks, disk);
    server_nodes_sync(nodes);
}

bool server_nodes_have_started(const struct server_nodes *nodes)
{
    for (size_t i = 0; i < nodes->disks.n; i++) {
        if (nodes->list[i].daemon.is_ready) {
            return true;
        }
    }
    return false;
}

bool server_nodes_have_failed(const struct server_nodes *nodes)
{
    for (size_t i = 0; i < nodes->disks.n; i++) {
        const struct child *daemon = &nodes->list[i].daemon;

        if (is_added(daemon) && (daemon->n_ends == 0 || daemon->is_ready)) {
            return false;
        }
    }
    return true;
}

/* ------------------------------------------------------------------- disks */

/* child_main_fn. It succeeds if the disk has a usable node: the same as before,
 * unless the disk is ABSENT. */
static int run_probe(const struct child *child)
{
    const struct server_node *probed = child->context;
    const struct server_disk *disk = probed->disk;
    uint32_t node;

    if (server_files_read_node(disk->path, &node, nullptr) != 0 || node == 0 ||
        node == probed->removed_node ||
        (disk->node != 0 && disk->node != node) ||
        server_files_check_data(disk->path, node, nullptr) != 0) {
        return EXIT_FAILURE;
    }
    return disk->state == DISK_ABSENT &&
                   server_history_is_behind(probed->disks, disk) &&
                   !host_copy_fits(disk->path, RETURN_BYTES)
               ? EXIT_FULL
               : EXIT_SUCCESS;
}

void server_nodes_withhold(struct server_nodes *nodes,
                           struct server_disk *disk,
                           const char *reason)
{
    disk->is_refused = true;
    disk->refusal = reason;
    nodes->list[disk - nodes->disks.list].retry_ms = INT64_MAX;
}

void server_nodes_retry(struct server_nodes *nodes)
{
    for (size_t i = 0; i < nodes->disks.n; i++) {
        nodes->disks.list[i].is_refused = false;
        nodes->list[i].retry_ms = 0;
    }
}

/* An attempt admits every OPEN disk, which would spoil a change in progress. */
static bool may_retry(const struct server_nodes *nodes,
                      const struct server_node *node)
{
    for (size_t i = 0; i < nodes->disks.n; i++) {
        if (nodes->disks.list[i].state == DISK_OPEN) {
            return false;
        }
    }
    return clock_mono_ms() >= node->retry_ms;
}

static void plan_retry(const struct server_nodes *nodes,
                       struct server_node *node)
{
    int64_t now_ms = clock_mono_ms();

    node->refused_ms = node->refused_ms != 0 ? node->refused_ms : now_ms;
    node->retry_ms =
        now_ms +
        MIN(MAX((now_ms - node->refused_ms) / 4, RETRY_MS_MIN),
            server_nodes_have_failed(nodes) ? RETRY_MS_DOWN : RETRY_MS_MAX);
}

static void attach(struct server_nodes *nodes, struct server_disk *disk)
{
    struct server_node *node = &nodes->list[disk - nodes->disks.list];
    struct errmsg why = { "" };

    assert(!is_added(&node->daemon));
    if (server_disks_scan(&nodes->disks, disk, &why) != 0 ||
        server_disks_activate(&nodes->disks, &why) != 0) {
        server_disks_leave_out(&nodes->disks, disk, &why);
    }
    if (disk->state == DISK_ACTIVE) {
        (void)fprintf(stderr, "%s has arrived, with node %" PRIu32 "\n",
                      disk->path, disk->node);
        if (node->has_failed) {
            disk_outages_add(server_files_data(&nodes->disks, disk));
        }
        node->has_failed = false;
        node->refused_ms = 0;
        disk->refusal = nullptr;
        server_nodes_retry(nodes);
    } else {
        server_disks_release(&nodes->disks, disk);
        disk->is_refused = true;
        plan_retry(nodes, node);
    }
}

static void handle_probe(struct server_nodes *nodes,
                         struct server_disk *disk,
                         int status)
{
    struct server_node *node = &nodes->list[disk - nodes->disks.list];
    bool is_full = WIFEXITED(status) && WEXITSTATUS(status) == EXIT_FULL;
    bool is_usable = status == 0;

    disk->is_refused &= disk->refusal != full_refusal;
    if (disk->state == DISK_SUSPECT && !is_usable) {
        (void)fprintf(
            stderr,
            "warning: the disk %s of node %" PRIu32
            " has failed, and can be unmounted: see 'gabion status'\n",
            disk->path, disk->node);
        node->has_failed = true;
        server_disks_release(&nodes->disks, disk);
        server_nodes_retry(nodes);
    } else if (is_full) {
        disk->refusal = full_refusal;
        disk->is_refused = true;
    } else if (!is_usable) {
        disk->is_refused = false;
        node->refused_ms = 0;
    } else if (disk->state == DISK_ABSENT &&
               clock_mono_ms() < nodes->hold_until_ms) {
        disk->refusal = "it has failed repeatedly, and is kept out for a "
                        "while: check its cable, "
                        "and send the server SIGHUP";
        disk->is_refused = true;
    } else if (disk->state == DISK_ABSENT &&
               (!disk->is_refused || may_retry(nodes, node))) {
        attach(nodes, disk);
    }
    server_nodes_sync(nodes);
}

/* Let `gabion status` know why a disk that can be read is out. */
static void explain(struct server_node *node)
{
    const struct server_disk *disk = node->disk;
    const char *reason =
        disk->state == DISK_SUSPECT ? node->daemon.last_error.text
        : disk->is_refused && disk->refusal != nullptr ? disk->refusal
                                                       : "";

    if (!node->is_explained || strcmp(reason, node->reason.text) != 0) {
        node->is_explained = true;
        errmsg_set(&node->reason, "%s", reason);
        server_state_explain(node->disks, disk,
                             reason[0] != '\0' ? reason : nullptr);
    }
}

static void follow(struct server_nodes *nodes, struct server_node *node)
{
    struct server_disk *disk = node->disk;
    bool is_down = node->daemon.is_down;

    if (disk->state == (is_down ? DISK_ACTIVE : DISK_SUSPECT)) {
        server_disks_suspect(disk, is_down);
        if (disk->state == DISK_ACTIVE) {
            server_nodes_retry(nodes);
        }
    }
    if (node->probe.n_ends > 0) {
        int status = node->probe.status;

        drop(nodes, &node->probe);
        node->probe_ms = clock_mono_ms() + PROBE_MS;
        handle_probe(nodes, disk, status);
    } else if (disk->lock < 0 && !is_added(&node->probe) &&
               clock_mono_ms() >= node->probe_ms) {
        node->probe = (struct child){ .main = run_probe, .context = node };
        children_add(&nodes->children, &node->probe);
    }
}

int server_nodes_poll(struct server_nodes *nodes)
{
    int rc;

    server_nodes_sync(nodes);
    rc = children_poll(&nodes->children);
    for (size_t i = 0; i < nodes->disks.n && rc == 0; i++) {
        follow(nodes, &nodes->list[i]);
        explain(&nodes->list[i]);
    }
    if (nodes->hold_until_ms != 0 && clock_mono_ms() >= nodes->hold_until_ms) {
        nodes->hold_until_ms = 0;
        server_nodes_retry(nodes);
    }
    return rc;
}

/* ------------------------------------------------------------------- tasks */

/* In memory that is shared with the child. */
struct shared_task {
    struct server_disks *disks; /* borrowed; the child has its own copy */
    struct server_task task;
};

/* child_main_fn */
static int run_shared(const struct child *child)
{
    struct shared_task *shared = child->context;

    server_tasks_run(shared->disks, &shared->task);
    return EXIT_SUCCESS;
}

/* Errors: -ERESTART the set of nodes has changed; -ECHILD; those of `step` */
static int attempt(struct server_nodes *nodes,
                   struct server_task *task,
                   server_step_fn *step,
                   void *context)
{
    struct shared_task *shared =
        mmap(nullptr, sizeof *shared, PROT_READ | PROT_WRITE,
             MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    struct child child = { .main = run_shared, .context = shared };
    unsigned n_changes = nodes->n_changes;
    int rc = 0;

    if (shared == MAP_FAILED) {
        return -ECHILD;
    }
    *shared = (struct shared_task){ &nodes->disks, *task };
    children_add(&nodes->children, &child);
    while (rc == 0 && child.n_ends == 0) {
        rc = step(nodes, context);
        rc = rc == 0 && nodes->n_changes != n_changes ? -ERESTART : rc;
    }
    children_abandon(&nodes->children, &child);
    if (rc == 0) {
        *task = shared->task;
        rc = child.status == 0 ? 0 : -ECHILD;
    }
    (void)munmap(shared, sizeof *shared);
    return rc;
}

int server_nodes_run_task(struct server_nodes *nodes,
                          struct server_task *task,
                          server_step_fn *step,
                          void *context,
                          struct errmsg *msg)
{
    int rc;

    do {
        rc = attempt(nodes, task, step, context);
    } while (rc == -ERESTART);
    if (rc != 0) {
        errmsg_set(msg, "%s",
                   rc == -EINTR
                       ? "the server is stopping"
                       : "a process of the server has failed: see its log");
        return rc;
    }
    *msg = task->msg;
    return task->rc;
}
