/* `gabion backup` and `gabion restore` execute gabion-storaged, which runs
 * directly here. */
#include "tests/sim/cluster/admin/backups.h"

#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/admin/administrator.h"
#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/admin/service.h"
#include "tests/sim/cluster/disk/disk.h"

#define PARENT "/backups"
#define PATH   "/backups/last"

static bool may_hold_data;

static struct process *start(struct machine *machine,
                             const struct sim_node *contact,
                             const char *keep)
{
    const char *const argv[] = { "gabion-storaged", "--backup", PATH, "", keep,
                                 contact->address,  nullptr };

    may_hold_data = true;
    files_remove(machine, PARENT);
    files_mkdir(machine, PARENT);
    trace(TRACE_STEPS, "gabion backup " PATH " %s", keep);
    return process_run(machine, "backup", "storaged_main", argv);
}

bool backups_attempt(struct rng *rng)
{
    const char *keep = rng_one_in(rng, 2) ? "--keep=5" : "--keep=3600";
    struct process *backup =
        start(sim_cluster.console, cluster_pick(rng), keep);
    bool is_done = administrator_change(backup, rng);

    /* The copy is consistent, whatever happens meanwhile. */
    if (strstr(backup->output, "inconsistencies") != nullptr) {
        sim_fail("backup is inconsistent", "%s %s", backup->output,
                 backup->last_error);
    }
    return is_done;
}

void backups_release(void)
{
    if (may_hold_data) {
        (void)gabion_require(SETTLE_NS, "backup --release");
    }
}

static void require(struct process *process)
{
    if (gabion_wait(process, SETTLE_NS) != 0) {
        sim_fail(sim_format("%s fails", process->name), "status %d: %s %s",
                 process->status, process->output, process->last_error);
    }
}

static void restore_on(const struct sim_node *node)
{
    char *conf = sim_format("/etc/gabion/storaged-%u.conf", node->id);
    const char *const argv[] = {
        "gabion-storaged", "--restore", "--config", conf,
        "--keep=1",        PATH,        nullptr
    };

    trace(TRACE_STEPS, "gabion restore on node %u", node->id);
    require(process_run(node->machine, "restore", "storaged_main", argv));
    free(conf);
}

bool backups_restore(void)
{
    struct rng rng = rng_named("restore", 0);
    const struct sim_node *chosen = cluster_pick(&rng);
    struct event *event;

    /* A cluster with lost files could not show that it has recovered. */
    if (gabion_run(SETTLE_NS, "status")->status != 0) {
        return false;
    }
    require(start(chosen->machine, chosen, "--keep=3600"));
    event = event_begin(EVENT_DAMAGE, nullptr);
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        const struct sim_node *node = &sim_cluster.nodes[i];
        char *meta = sim_format("%s/meta", node->data);

        service_stop(node);
        files_remove(node->machine, meta);
        free(meta);
    }
    restore_on(chosen);
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        service_release(&sim_cluster.nodes[i]);
    }
    services_await();
    (void)gabion_require(SETTLE_NS, "status");
    event_end(event);
    require(gabion_start("fsck"));
    backups_release();
    report_count("admin.restore");
    return true;
}
