/* Faults of mounts and gateways. */
#include <sys/param.h>

#include "tests/sim/cluster/admin/command.h"
#include "tests/sim/cluster/admin/faults.h"
#include "tests/sim/cluster/net/network.h"
#include "tests/sim/cluster/workload/call.h"

/* Until the reaper has acted. */
constexpr int64_t SESSION_NS = 15200 * MILLISECOND;

constexpr int64_t CHANGE_NS = 5 * SECOND;
constexpr int64_t EVICT_NS = 20 * SECOND;

/* End the event once the client is up, or with all faults. */
static void await_mount(struct mount *mount, struct event *event)
{
    action_sleep(MILLISECOND);
    (void)mount_await(mount, now_ns() + actions_left_ns());
    event_end(event);
}

/* Pause a mount, often `delay_ns` after a change that it has not saved. NULL:
 * it has ended. */
static struct mount *catch_mount(int64_t delay_ns, struct rng *rng)
{
    struct mount *mount = fault_pick_mount(rng);
    int64_t until_ns = now_ns() + MIN(CHANGE_NS, actions_left_ns());
    const struct mount *changer;
    enum change_kind kind =
        rng_one_in(rng, 3) ? CHANGE_REMOVAL
                           : (enum change_kind)rng_below(rng, N_CHANGE_KINDS);

    if (rng_one_in(rng, 4)) {
        struct process *process = mount->process;

        if (fault_catch(process, rng) && process != mount->process) {
            process_resume(process); /* it has handed over meanwhile */
        }
        return process == mount->process && process->is_alive ? mount : nullptr;
    }
    action_sleep(rng_scale(rng, 200 * MILLISECOND, SECOND));
    changer = calls_await_change(kind, until_ns);
    for (unsigned i = 0; i < mounts_count(); i++) {
        mount = mounts_get(i) == changer ? mounts_get(i) : mount;
    }
    action_sleep(delay_ns);
    process_pause(mount->process);
    return mount->process->is_alive ? mount : nullptr;
}

static bool kill_mount(struct rng *rng)
{
    /* Meanwhile, others may see a part of its work. */
    struct mount *mount =
        catch_mount(rng_scale(rng, 3 * MILLISECOND, SECOND), rng);
    struct process *process = mount != nullptr ? mount->process : nullptr;
    bool kills_all = rng_one_in(rng, 5) && !run_is_tolerant();
    struct event *event;

    if (mount == nullptr) {
        return false;
    }
    if ((run_is_tolerant() && !mount->options.respawn) ||
        !permit_client(mount)) {
        process_resume(process);
        return false;
    }
    trace(TRACE_STEPS, "fault: %s is killed%s", mount->name,
          kills_all ? " with its helper" : "");
    event = event_begin(EVENT_MOUNT_DOWN, mount->machine);
    if (kills_all) {
        mount_kill_all(mount);
    }
    process_kill(process);
    await_mount(mount, event);
    return true;
}

static bool cut_power(struct rng *rng)
{
    return !run_is_tolerant() && fault_cut_power(fault_pick_mount(rng)->process,
                                                 EVENT_MOUNT_DOWN, rng);
}

static bool pause_mount(struct rng *rng)
{
    const struct mount *mount = fault_pick_mount(rng);

    return permit_client(mount) &&
           fault_pause(mount->process, EVENT_MOUNT_PAUSED, rng);
}

/* The other mounts resume their work at the expiry. A return in the midst of
 * that makes the late changes race with theirs. */
static void outlast_session(struct rng *rng)
{
    action_sleep(rng_one_in(rng, 4)
                     ? rng_scale(rng, 12 * SECOND, 22 * SECOND)
                     : SESSION_NS + rng_scale(rng, 50 * MILLISECOND, SECOND));
}

static bool suspend(struct rng *rng)
{
    const struct mount *mount =
        run_is_tolerant()
            ? nullptr
            : catch_mount(rng_scale(rng, MICROSECOND, 20 * MILLISECOND), rng);
    struct process *process = mount != nullptr ? mount->process : nullptr;
    struct event *event;

    if (mount == nullptr) {
        return false;
    }
    trace(TRACE_STEPS, "fault: %s is suspended", process->name);
    event = event_begin(EVENT_MOUNT_PAUSED, process->machine);
    outlast_session(rng);
    event_end(event);
    trace(TRACE_STEPS, "fault ends: %s is suspended", process->name);
    process_resume(process);
    return true;
}

/* Its programs go on until the session has expired, and beyond. */
static bool isolate(struct rng *rng)
{
    const struct mount *mount =
        catch_mount(rng_scale(rng, MICROSECOND, 20 * MILLISECOND), rng);
    struct process *process = mount != nullptr ? mount->process : nullptr;
    struct link_fault cut = { .loss_percent = 100 };
    struct event *event;

    if (mount == nullptr) {
        return false;
    }
    trace(TRACE_STEPS, "fault: %s is isolated", process->name);
    event = event_begin(EVENT_NETWORK, process->machine);
    cut.from = mount->machine;
    network_add_fault(&cut);
    process_resume(process);
    action_sleep(rng_scale(rng, 15 * SECOND, 20 * SECOND));
    network_remove_fault(&cut);
    event_end(event);
    trace(TRACE_STEPS, "fault ends: %s is isolated", process->name);
    return true;
}

static bool replace_process(struct rng *rng, bool upgrades)
{
    struct mount *mount = fault_pick_mount(rng);
    struct event *event;
    bool is_done;

    if (mount->kind == MOUNT_GATEWAY || !mount->is_up ||
        !permit_client(mount)) {
        return false;
    }
    trace(TRACE_STEPS, "fault: %s is to be %s", mount->name,
          upgrades ? "upgraded" : "mounted again");
    event = event_begin(EVENT_MOUNT_DOWN, mount->machine);
    is_done = upgrades ? mount_upgrade(mount) : mount_remount(mount) == 0;
    await_mount(mount, event);
    return is_done;
}

static bool upgrade(struct rng *rng)
{
    return replace_process(rng, true);
}

static bool remount(struct rng *rng)
{
    return replace_process(rng, false);
}

/* The mount may be evicted even if the command fails, so its machine always
 * mounts again. */
static bool evict(struct rng *rng)
{
    struct mount *mount = fault_pick_mount(rng);
    struct event *event;

    if (run_is_tolerant()) {
        return false;
    }
    event = event_begin(EVENT_EVICTION | EVENT_MOUNT_DOWN, mount->machine);
    (void)gabion_run(EVICT_NS, "mounts evict %s", mount->machine->name);
    action_sleep(fault_length_ns(rng));
    mount_kill_all(mount);
    await_mount(mount, event);
    return true;
}

static bool step_clock(struct rng *rng)
{
    return fault_step_clock(fault_pick_mount(rng)->machine, rng);
}

static bool drop_caches(struct rng *rng)
{
    struct mount *mount = fault_pick_mount(rng);

    if (mount->kind == MOUNT_GATEWAY) {
        return false;
    }
    mount_drop_caches(mount);
    return true;
}

const struct action mount_faults[] = {
    { "fault.mount_kill", 60, 20, kill_mount },
    { "fault.mount_power", 25, 3, cut_power },
    { "fault.mount_pause", 70, 100, pause_mount },
    { "fault.mount_suspend", 30, 3, suspend },
    { "fault.mount_upgrade", 40, 20, upgrade },
    { "fault.mount_remount", 30, 15, remount },
    { "fault.mount_evict", 10, 2, evict },
    { "fault.mount_clock", 30, 40, step_clock },
    { "admin.drop_mount_caches", 50, 30, drop_caches },
    { 0 },
};

/* These stall all programs, so only some runs have many of them. */
const struct action session_faults[] = {
    { "fault.session_kill", 50, 100, kill_mount },
    { "fault.session_suspend", 70, 50, suspend },
    { "fault.session_isolation", 70, 50, isolate },
    { 0 },
};
