/* Crashes of clients in the middle of requests. Each step sets a trap for one
 * kind of request, so a rare kind is hit about as often as a common one. The
 * counts "crash.KIND" and "crash_in_outage.KIND" show that. */
#include <sys/param.h>

#include "tests/sim/cluster/admin/faults.h"
#include "tests/sim/cluster/mount/trap.h"
#include "tests/sim/cluster/net/network.h"
#include "tests/sim/cluster/workload/contact.h"

/* How long a request may run before the crash, and a successor take to start.
 */
constexpr int64_t REQUEST_NS = 500 * MILLISECOND;
constexpr int64_t RESPAWN_NS = SECOND;

/* In a tolerant run, between another fault of a mount and a crash. */
constexpr int64_t REST_NS = 3 * SECOND;

static int64_t within_ns(int64_t ns)
{
    return now_ns() + MIN(ns, actions_left_ns());
}

/* The mounts of the checks have no faults. */
static bool is_any_client(const struct mount *mount)
{
    return mount->kind != MOUNT_PLAIN;
}

/* Whether a crash leaves all that the client has acknowledged.
 *
 * A tolerant run may have many crashes, if the mount recovers from each. With
 * permit_client(), the common kinds of requests would take the few permits. */
static bool loses_nothing(const struct mount *mount)
{
    int64_t from_ns = now_ns() - REST_NS;

    if (!run_is_tolerant() || !mount->options.respawn) {
        return mount->options.respawn ||
               (mount->kind == MOUNT_GATEWAY && !run_is_tolerant());
    }
    return mount_longest_wait_ns(mount) < RESPAWN_NS &&
           !contact_may_have_skipped(mount, from_ns) &&
           !events_between(EVENT_DELAY & ~EVENT_MOUNT_DOWN, mount->machine,
                           from_ns, now_ns());
}

static bool catch_request(bool is_lossless,
                          struct rng *rng,
                          struct trap *ret_trap)
{
    *ret_trap =
        (struct trap){ .kind = trap_pick_kind(rng),
                       .accepts = is_lossless ? loses_nothing : is_any_client };
    ret_trap->lets_reply_out = rng_one_in(rng, 4);
    return trap_await(ret_trap, now_ns() + actions_left_ns());
}

/* Let the request run up to some lock, message or time, or most often up to a
 * put into the ledger. Just before a put, the successor knows least about what
 * the request has done. The first put is that of the request itself. */
static void advance(struct trap *trap, struct rng *rng)
{
    struct process *process = trap->process;

    process_resume(process);
    switch (rng_below(rng, 8)) {
    case 0:
        process_pause_at(process, POINT_LOCK, (unsigned)rng_scale(rng, 8, 400),
                         within_ns(REQUEST_NS));
        break;
    case 1:
        process_pause_at(process, POINT_SEND, (unsigned)rng_scale(rng, 2, 12),
                         within_ns(REQUEST_NS));
        break;
    case 2:
        (void)process_wait(process, within_ns(rng_scale(rng, 100 * MICROSECOND,
                                                        10 * MILLISECOND)));
        break;
    default:
        trap->n_records =
            2 + (unsigned)rng_below(rng, rng_one_in(rng, 4) ? 8 : 2);
        (void)process_wait(process, within_ns(REQUEST_NS));
    }
}

/* `count` is the prefix of the count. */
static void kill_caught(struct trap *trap, const char *count, struct rng *rng)
{
    struct event *event = event_begin(EVENT_MOUNT_DOWN, trap->mount->machine);

    advance(trap, rng);
    trap_remove(trap);
    trace(TRACE_STEPS, "fault: %s is killed in %s", trap->mount->name,
          trap->kind);
    report_count("%s.%s", count, trap->kind);
    process_kill(trap->process);
    action_sleep(MILLISECOND);
    event_end(event);
}

/* A client without `respawn` is down until it has been started again. */
static void await_return(struct mount *mount)
{
    struct event *event = event_begin(EVENT_MOUNT_DOWN, mount->machine);

    (void)mount_await(mount, now_ns() + actions_left_ns());
    event_end(event);
}

/* It is then connecting, loading the ledger or repeating the request. */
static void kill_successor(const struct trap *trap, struct rng *rng)
{
    struct mount *mount = trap->mount;
    int64_t until_ns = within_ns(RESPAWN_NS);
    struct process *successor;

    while (mount->process == trap->process &&
           thread_wait(&mount->changed, until_ns)) {
    }
    successor = mount->process;
    if (fault_catch(successor, rng)) {
        trace(TRACE_STEPS, "fault: %s is killed again", mount->name);
        report_count("crash.successor");
        process_kill(successor);
    }
}

static bool crash(bool is_lossless, struct rng *rng)
{
    struct trap trap;

    if (!catch_request(is_lossless, rng, &trap)) {
        return false;
    }
    kill_caught(&trap, "crash", rng);
    if (is_lossless && !run_is_tolerant() && rng_one_in(rng, 8)) {
        kill_successor(&trap, rng);
    }
    await_return(trap.mount);
    return true;
}

static bool crash_without_loss(struct rng *rng)
{
    return crash(true, rng);
}

static bool crash_any(struct rng *rng)
{
    return !run_is_tolerant() && crash(false, rng);
}

/* The client reaches no node, or only gets no replies. In the second case the
 * nodes apply its ops, and the successor has to find that out. */
static bool crash_cut_off(struct rng *rng)
{
    struct link_fault cut = { .loss_percent = 100 };
    struct event *event;
    struct trap trap;

    if (run_is_tolerant() || !catch_request(!rng_one_in(rng, 5), rng, &trap)) {
        return false;
    }
    *(rng_one_in(rng, 3) ? &cut.from : &cut.to) = trap.mount->machine;
    trace(TRACE_STEPS, "fault: %s is cut off", trap.mount->name);
    event = event_begin(EVENT_NETWORK, trap.mount->machine);
    network_add_fault(&cut);
    kill_caught(&trap, "crash_in_outage", rng);
    action_sleep(fault_length_ns(rng));
    network_remove_fault(&cut);
    event_end(event);
    trace(TRACE_STEPS, "fault ends: %s is cut off", trap.mount->name);
    await_return(trap.mount);
    return true;
}

/* The nodes later find the calls of the dead client beside its successor's. */
static bool crash_while_nodes_pause(struct rng *rng)
{
    struct process *paused[NODES_MAX];
    unsigned n_paused = 0;
    struct event *event;
    struct trap trap;

    if (run_is_tolerant() || !catch_request(!rng_one_in(rng, 5), rng, &trap)) {
        return false;
    }
    trace(TRACE_STEPS, "fault: all nodes are paused");
    event = event_begin(EVENT_NODE_DOWN, nullptr);
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        if (sim_cluster.nodes[i].process != nullptr) {
            paused[n_paused] = sim_cluster.nodes[i].process;
            process_pause(paused[n_paused++]);
        }
    }
    kill_caught(&trap, "crash_in_outage", rng);
    action_sleep(fault_length_ns(rng));
    while (n_paused > 0) {
        process_resume(paused[--n_paused]);
    }
    event_end(event);
    trace(TRACE_STEPS, "fault ends: all nodes are paused");
    await_return(trap.mount);
    return true;
}

static const struct action request_faults[] = {
    { "fault.request_respawn", 100, 100, crash_without_loss },
    { "fault.request_kill", 30, 10, crash_any },
    { "fault.request_cut_off", 60, 12, crash_cut_off },
    { "fault.request_outage", 60, 6, crash_while_nodes_pause },
    { 0 },
};

/* A crash also mends some damage of the one before it, and empties the caches.
 * Some seeds therefore have few. */
void request_faults_start(void)
{
    if (traps_are_used()) {
        int64_t gap_ns =
            choose_scale("weather.trap_gap_ms", 50, 500) * MILLISECOND;

        actions_start(&(struct action_lane){ "fault.requests", request_faults,
                                             gap_ns, true, nullptr });
    }
}
