#include "tests/sim/cluster/admin/faults.h"

#include <sys/param.h>

constexpr int64_t FORMATION_NS = 2 * SECOND;
constexpr int64_t SPELL_NS = 5 * SECOND;
constexpr int64_t CATCH_NS = SECOND;
constexpr int64_t MONTH_NS = SECOND * 3600 * 24 * 30;

/* In a tolerant run. With a failover, that still leaves a client its session.
 */
constexpr int64_t CLIENT_FAULT_NS = 2 * SECOND;

constexpr unsigned PERMANENT_ONE_IN = 8;

static struct {
    int64_t gap_ns;         /* between faults of the network */
    uint64_t calm_percent;  /* of the spells */
    uint64_t storm_percent; /* of the others: their faults are anywhere */
    uint64_t long_one_in;
    int64_t brief_ns_max;
    int64_t permanent_ns; /* from when faults of nodes may be permanent */
} weather;

static bool has_ended;
static struct wait_queue ended;

static struct rng spell_rng(const char *name)
{
    return rng_named(name, now_ns() / SPELL_NS);
}

static bool is_calm(void)
{
    struct rng spell = spell_rng("calm");

    return rng_below(&spell, 100) < weather.calm_percent;
}

struct sim_node *fault_pick_node(struct rng *rng)
{
    struct rng spell = spell_rng("storm");
    bool is_storm = rng_below(&spell, 100) < weather.storm_percent;
    struct sim_node *node = cluster_pick(is_storm ? rng : &spell);

    /* Most other nodes would get no permit. */
    for (unsigned i = 0; is_storm && permits_victims() != 0 && i < 4; i++) {
        node = (permits_victims() & 1u << (node->id - 1)) != 0
                   ? node
                   : cluster_pick(rng);
    }
    return node;
}

struct mount *fault_pick_mount(struct rng *rng)
{
    return mounts_get((unsigned)rng_below(rng, mounts_count()));
}

int64_t fault_length_ns(struct rng *rng)
{
    return rng_one_in(rng, weather.long_one_in)
               ? rng_scale(rng, 4 * SECOND, 40 * SECOND)
               : rng_scale(rng, 5 * MILLISECOND, weather.brief_ns_max);
}

void fault_await_last_end(void)
{
    action_sleep(NEVER);
    while (run_is_tolerant() && !has_ended) {
        (void)thread_wait(&ended, NEVER);
    }
}

void faults_end_permanent(void)
{
    has_ended = true;
    thread_wake_all(&ended);
}

void fault_await_end(struct rng *rng)
{
    int64_t length_ns = fault_length_ns(rng);

    if (now_ns() >= weather.permanent_ns && rng_one_in(rng, PERMANENT_ONE_IN)) {
        trace(TRACE_STEPS, "that fault is permanent");
        report_count("permit.permanent");
        fault_await_last_end();
    }
    action_sleep(length_ns);
}

void fault_last(unsigned kinds, const struct machine *machine, struct rng *rng)
{
    struct event *event = event_begin(kinds, machine);

    if (run_is_tolerant() && cluster_nodes_on(machine) == 0) {
        int64_t length_ns = fault_length_ns(rng);

        action_sleep(MIN(length_ns, CLIENT_FAULT_NS));
    } else {
        fault_await_end(rng);
    }
    event_end(event);
}

void fault_last_on(unsigned kinds, const struct sim_node *node, struct rng *rng)
{
    struct event *event = event_begin_on(kinds, node);

    fault_await_end(rng);
    event_end(event);
}

bool fault_catch(struct process *process, struct rng *rng)
{
    enum point point = (enum point)rng_below(rng, N_POINTS);
    int64_t n = rng_scale(rng, 1, point == POINT_LOCK ? 3000 : 30);

    if (process == nullptr || !process->is_alive) {
        return false;
    }
    process_pause_at(process, point, (unsigned)n,
                     now_ns() + MIN(CATCH_NS, actions_left_ns()));
    return process->is_alive;
}

static const struct sim_node *find_node(const struct process *process)
{
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        if (sim_cluster.nodes[i].process == process) {
            return &sim_cluster.nodes[i];
        }
    }
    return nullptr;
}

bool fault_pause(struct process *process, unsigned kinds, struct rng *rng)
{
    const struct sim_node *node = find_node(process);

    if (!fault_catch(process, rng)) {
        return false;
    }
    trace(TRACE_STEPS, "fault: %s is paused", process->name);
    if (node != nullptr) {
        fault_last_on(kinds, node, rng);
    } else {
        fault_last(kinds, process->machine, rng);
    }
    trace(TRACE_STEPS, "fault ends: %s is paused", process->name);
    process_resume(process);
    return true;
}

bool fault_cut_power(struct process *process, unsigned kinds, struct rng *rng)
{
    if (!fault_catch(process, rng)) {
        return false;
    }
    trace(TRACE_STEPS, "fault: %s loses power", process->machine->name);
    machine_cut_power(process->machine);
    fault_last(kinds, process->machine, rng);
    machine_boot(process->machine);
    return true;
}

bool fault_step_clock(struct machine *machine, struct rng *rng)
{
    int64_t step_ns = rng_scale(rng, 10 * MILLISECOND, MONTH_NS);

    step_ns *= rng_one_in(rng, 2) ? 1 : -1;
    trace(TRACE_STEPS, "fault: the clock of %s steps by %.3f s", machine->name,
          (double)step_ns / SECOND);
    machine->wall_error_ns += step_ns;
    fault_last(EVENT_CLOCK, machine, rng);
    trace(TRACE_STEPS, "fault ends: the clock of %s steps by %.3f s",
          machine->name, (double)-step_ns / SECOND);
    machine->wall_error_ns -= step_ns;
    return true;
}

static void choose_weather(void)
{
    weather.gap_ns = choose_scale("weather.gap_ms", 60, 250) * MILLISECOND *
                     (choose_flag("weather.mild", 12) ? 30 : 1);
    weather.permanent_ns = NEVER;
    weather.calm_percent = choose("weather.calm_percent", 10, 40);
    weather.storm_percent =
        choose("weather.storm_percent", 0, 60) + (run_is_tolerant() ? 30 : 0);
    weather.long_one_in =
        choose_scale("weather.long_gap_s", 8, 80) * SECOND / weather.gap_ns + 1;
    weather.brief_ns_max =
        choose_scale("weather.brief_ms", 200, 3000) * MILLISECOND;
}

void faults_disturb_formation(void)
{
    const struct action_lane lane = { "fault.formation", node_faults,
                                      80 * MILLISECOND, true, nullptr };

    choose_weather();
    if (!run_is_tolerant() && choose_flag(lane.name, 30)) {
        actions_init(now_ns() + FORMATION_NS);
        actions_start(&lane);
        actions_await();
    }
}

void faults_start(void)
{
    int64_t gap_ns = weather.gap_ns;
    const struct action_lane lanes[] = {
        { "fault.nodes", node_faults, gap_ns * 3, true, is_calm },
        { "fault.mounts", mount_faults, gap_ns * 4, true, is_calm },
        { "fault.network", network_faults, gap_ns, true, is_calm },
        { "fault.connections", connection_faults, gap_ns * 3, true, is_calm },
        { "fault.disks", disk_faults, gap_ns * 2, true, is_calm },
    };
    const struct action_lane sessions = { "fault.sessions", session_faults,
                                          3 * SECOND, false, nullptr };
    const struct action_lane blackouts = { "fault.blackouts", blackout_faults,
                                           SECOND / 2, false, nullptr };

    if (run_is_tolerant() && choose_flag("weather.permanent", 75)) {
        weather.permanent_ns =
            now_ns() +
            actions_left_ns() / 100 * choose("weather.permanent_from", 30, 90);
    }
    for (size_t i = 0; i < sizeof lanes / sizeof *lanes; i++) {
        if (choose_flag(lanes[i].name, 80)) {
            actions_start(&lanes[i]);
        }
    }
    request_faults_start();
    if (!run_is_tolerant() && choose_flag(sessions.name, 40)) {
        actions_start(&sessions);
    }
    if (!run_is_tolerant() && choose_flag(blackouts.name, 20)) {
        actions_start(&blackouts);
    }
}
