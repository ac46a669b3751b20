#include "tests/sim/cluster/conduct/rest.h"

#include <fnmatch.h>
#include <string.h>

#include "tests/sim/cluster/admin/cluster.h"
#include "tests/sim/cluster/admin/command.h"

constexpr int64_t REST_NS = 3 * SECOND;
constexpr int64_t BOUND_NS = 180 * SECOND;

/* For each node, in REST_NS. */
constexpr unsigned REQUESTS_MAX = 400;
constexpr unsigned LOCKS_MAX = 40000;

#define PERIODIC                                                          \
    "/gabion.@(Rpc/*|Raft/Messages|Raft/TermCheck|Block/NodeStats|"       \
    "Cluster/GetMap|Meta/*Heartbeat|Meta/ReadVerdicts|Meta/JudgeObjects|" \
    "Meta/RenewShares)"

static struct {
    bool is_awaited;
    int64_t since_ns;
    unsigned n_requests;
    unsigned n_locks;
    char unrest[160]; /* what happened at `since_ns` */
} rest;

static void disturb(const char *what)
{
    const struct process *process = process_self();

    (void)snprintf(rest.unrest, sizeof rest.unrest, "%s %s: %s",
                   process != nullptr ? process->name : "-", thread_name(),
                   what);
    rest.since_ns = now_ns();
    rest.n_requests = rest.n_locks = 0;
}

void rest_note_point(enum point point)
{
    if (!rest.is_awaited) {
        return;
    }
    if (point == POINT_LOCK &&
        ++rest.n_locks > LOCKS_MAX * sim_cluster.n_nodes) {
        disturb("too many locks");
    }
    /* These threads probe the disk with writes. */
    if ((point == POINT_WRITE || point == POINT_SYNC) &&
        strcmp(thread_name(), "disk-monitor") != 0 &&
        strcmp(thread_name(), "db-scrub") != 0) {
        disturb("a write or sync");
    }
}

void rest_note_request(const char *method)
{
    if (rest.is_awaited &&
        (fnmatch(PERIODIC, method, FNM_EXTMATCH) != 0 ||
         ++rest.n_requests > REQUESTS_MAX * sim_cluster.n_nodes)) {
        disturb(method);
    }
}

void rest_await(void)
{
    int64_t end_ns = now_ns() + BOUND_NS;

    (void)gabion_require(BOUND_NS, "config set scrub_period 7d");
    rest.is_awaited = true;
    disturb("the start");
    while (now_ns() < rest.since_ns + REST_NS) {
        if (now_ns() > end_ns) {
            sim_fail("cluster does not rest", "%s", rest.unrest);
        }
        (void)thread_wait(nullptr, rest.since_ns + REST_NS);
    }
    rest.is_awaited = false;
}
