#include "tests/sim/cluster/server/crashes.h"

#include <string.h>

#include "tests/sim/cluster/server/family.h"
#include "tests/sim/cluster/server/host.h"

/* A crash comes at this time if its point has not. */
constexpr int64_t WAIT_NS = 4 * SECOND;

static struct rng own;
static bool is_armed;
static struct wait_queue disarmed;

static struct process *choose_victim(int64_t until_ns)
{
    uint64_t kind = rng_below(&own, 5);
    struct process *victim = nullptr;

    if (kind == 0) {
        victim = family_pick_node(&own);
    }
    /* A takeover starts two tools and a node, and a return one of each. */
    for (uint64_t n = kind == 1 || kind == 2 ? 1 + rng_below(&own, 3) : 0;
         n > 0; n--) {
        victim = family_await_start(until_ns);
    }
    return victim != nullptr ? victim : sim_host.server;
}

static void cut_power(void)
{
    trace(TRACE_STEPS, "fault: the power fails");
    report_count("fault.server_power");
    machine_cut_power(sim_host.machine);
    thread_sleep(rng_scale(&own, 10 * MILLISECOND, 3 * SECOND));
    machine_boot(sim_host.machine);
}

static void crash(void)
{
    int64_t until_ns = now_ns() + WAIT_NS;
    struct process *victim = choose_victim(until_ns);
    enum point point = rng_one_in(&own, 3) ? POINT_WRITE : POINT_SYNC;
    unsigned n_points =
        1 + (unsigned)rng_below(&own, 1u << rng_scale(&own, 2, 6));
    uint64_t kind = rng_below(&own, 4);

    process_pause_at(victim, point, n_points, until_ns);
    if (victim->is_alive && now_ns() < until_ns) {
        report_count("server.crash_in_%.*s",
                     (int)strcspn(victim->name, "0123456789"), victim->name);
    }
    if (kind == 0 && victim->is_alive &&
        strncmp(victim->name, "node", 4) == 0) {
        trace(TRACE_STEPS, "fault: %s is killed", victim->name);
        report_count("fault.server_node_kill");
        host_excuse_start();
        process_kill(victim);
    } else if (kind <= 1) {
        trace(TRACE_STEPS, "fault: the server is killed in %s", victim->name);
        report_count("fault.server_kill");
        family_kill(sim_host.server);
        /* The next start may read changes that are not durable yet. */
        if (rng_one_in(&own, 2)) {
            thread_sleep(rng_scale(&own, 100 * MILLISECOND, SECOND));
            cut_power();
        }
    } else {
        cut_power();
    }
}

static void run(void *)
{
    crash();
    if (rng_one_in(&own, 3)) {
        thread_sleep(100 * MILLISECOND);
        crash();
    }
    is_armed = false;
    thread_wake_all(&disarmed);
}

void crashes_arm(struct rng *rng)
{
    struct rng next = { rng_next(rng) };

    if (!is_armed && rng_below(&next, 100) <
                         (uint64_t)choose("server.crash_percent", 30, 100)) {
        own = next;
        is_armed = true;
        (void)thread_start(nullptr, "crashes", run, nullptr);
    }
}

void crashes_await(void)
{
    while (is_armed) {
        (void)thread_wait(&disarmed, NEVER);
    }
}
