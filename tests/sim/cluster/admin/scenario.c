#include "tests/sim/cluster/admin/scenario.h"

#include <string.h>

#include "tests/sim/cluster/admin/administrator.h"
#include "tests/sim/cluster/admin/backups.h"
#include "tests/sim/cluster/admin/distance.h"
#include "tests/sim/cluster/admin/faults.h"
#include "tests/sim/cluster/admin/service.h"
#include "tests/sim/cluster/admin/upgrade.h"
#include "tests/sim/cluster/audit/audit.h"
#include "tests/sim/cluster/conduct/calm.h"
#include "tests/sim/cluster/conduct/remains.h"
#include "tests/sim/cluster/conduct/rest.h"
#include "tests/sim/cluster/features/features.h"
#include "tests/sim/cluster/feed/listeners.h"
#include "tests/sim/cluster/workload/work.h"

/* Most waits within a phase have a shorter bound of their own. */
constexpr int64_t PHASE_NS = 900 * SECOND;
constexpr int64_t MOUNT_NS = 60 * SECOND;

static const char *phase;

static void fail_phase(void *)
{
    sim_fail(sim_format("%s does not end", phase), "after %d s",
             (int)(PHASE_NS / SECOND));
}

static void begin_phase(const char *name, int64_t planned_ns)
{
    static struct timer bound = { .fire = fail_phase };

    phase = name;
    trace(TRACE_STEPS, "phase: %s", name);
    timer_cancel(&bound);
    timer_set(&bound, now_ns() + planned_ns + PHASE_NS);
}

static void prepare(void)
{
    begin_phase("preparation", 0);
    permits_choose();
    upgrade_choose();
    cluster_form();
    mounts_set_seeds(sim_cluster.seeds);
    mounts_start();
    work_prepare();
    features_prepare();
    administrator_prepare();
    listeners_prepare();
}

static void work_under_faults(void)
{
    int64_t length_ns = choose_scale("run.seconds", 22, 60) * SECOND;
    int64_t end_ns = now_ns() + length_ns;

    begin_phase("work", length_ns);
    calm_begin();
    actions_init(end_ns);
    audit_start(end_ns);
    distance_begin();
    work_start(end_ns);
    features_start(end_ns);
    administrator_start();
    faults_start();
    upgrade_start();
    listeners_disturb();
    if (run_is_tolerant()) {
        action_sleep(NEVER);
        work_finish();
        faults_end_permanent();
    }
    distance_end();
    actions_await();
}

static void recover(void)
{
    begin_phase("recovery", 0);
    upgrade_count();
    services_await();
    administrator_finish();
    if (!run_is_tolerant()) {
        work_finish();
    }
    features_finish();
    listeners_stop();
    audit_recovery();
    upgrade_await();
}

static void await_mount(struct mount *mount)
{
    if (!mount_await(mount, now_ns() + MOUNT_NS)) {
        sim_fail("mount fails", "%s", mount->name);
    }
}

static void unmount(struct mount *mount)
{
    int rc;

    await_mount(mount);
    rc = mount_unmount(mount);
    if (rc != 0) {
        sim_fail("unmount fails", "%s: %s", mount->name, strerrorname_np(-rc));
    }
}

/* The new mount has no caches, so it shows what the nodes have. */
static void verify_and_remove(void)
{
    struct mount *fresh;

    begin_phase("verification", 0);
    listeners_await_closes();
    for (unsigned i = 0; i < mounts_count(); i++) {
        unmount(mounts_get(i));
    }
    tier_commands_await_cold();
    listeners_catch_up();
    if (choose_flag("admin.restore", 6) && backups_restore()) {
        listeners_expect_gap();
    }
    fresh = mount_new("fresh", MOUNT_PLAIN);
    await_mount(fresh);
    work_verify(fresh);
    features_verify(fresh);
    listeners_verify(fresh);

    begin_phase("removal", 0);
    administrator_end_trash();
    work_remove(fresh);
    features_remove(fresh);
    listeners_verify_removal(fresh);
    unmount(fresh);
    audit_emptiness();
}

bool scenario_is_requested(void)
{
    return choices_are_overridden("shape.") ||
           choices_are_overridden("fault.") || choices_are_overridden("op.") ||
           choices_are_overridden("admin.");
}

void scenario_run(void)
{
    prepare();
    work_under_faults();
    recover();
    remains_await_jobs();
    if (run_is_calm()) {
        rest_await();
    }
    verify_and_remove();
    remains_await_none();
    if (choose_flag("audit.rest", 30)) {
        rest_await();
    }
    calm_end();
    begin_phase("shutdown", 0);
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        service_stop(&sim_cluster.nodes[i]);
    }
}
