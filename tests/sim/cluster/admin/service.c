#include "tests/sim/cluster/admin/service.h"

#include <assert.h>
#include <stdlib.h>

#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/disk/disk.h"
#include "tests/sim/cluster/run/report.h"

/* As in gabion-storaged@.service. */
constexpr int64_t RESTART_NS = 2 * SECOND;
constexpr int64_t STOP_NS = 120 * SECOND;
constexpr int EXIT_NODE = 2;

constexpr int64_t START_NS = 60 * SECOND;
constexpr int64_t POLL_NS = 20 * MILLISECOND;

/* Each restart in place may double the node's wait. After this many the
 * administrator restarts the service, which resets it. */
constexpr unsigned EXECUTIONS_MAX = 3;

constexpr int DISK_EVENTS =
    EVENT_DISK_FULL | EVENT_DISK_SLOW | EVENT_DISK_FAILING;

struct service {
    struct sim_node *node; /* borrowed; NULL: it is not supervised */
    unsigned n_holds;
    unsigned n_executions; /* since the service was started */
    unsigned n_repairs;    /* restarts that only damage explains */
    bool is_stopping;
    int64_t started_ns;
    struct wait_queue released;
};

static struct service services[MANY_NODES_MAX];

static struct service *service_of(const struct sim_node *node)
{
    return &services[node->id - 1];
}

/* Wait for a change of the process, or a second. Returns how much of that time
 * it was free to make progress. */
static int64_t watch(struct process *process)
{
    int64_t from_ns = now_ns();

    (void)thread_wait(&process->changed, from_ns + SECOND);
    return process->n_pauses > 0 ||
                   events_between(DISK_EVENTS, process->machine, from_ns,
                                  now_ns())
               ? 0
               : now_ns() - from_ns;
}

static void start(struct service *service)
{
    struct sim_node *node = service->node;
    char *name = sim_format("node%u", node->id);
    char *conf = sim_format("/etc/gabion/storaged-%u.conf", node->id);
    const char *const argv[] = { "gabion-storaged", "--config", conf, nullptr };

    while (service->n_holds > 0 || !node->machine->is_on) {
        service->n_executions = 0;
        (void)thread_wait(&service->released,
                          service->n_holds > 0 ? NEVER : now_ns() + POLL_NS);
    }
    trace(TRACE_STEPS, "node %u starts", node->id);
    service->is_stopping = false;
    service->started_ns = now_ns();
    node->process =
        service->n_executions > 0
            ? process_repeat(node->process)
            : process_run(node->machine, name, "storaged_main", argv);
    free(name);
    free(conf);
}

static void await_ready(struct process *process)
{
    for (int64_t spent_ns = 0; process->is_alive && !process->is_ready;
         spent_ns += watch(process)) {
        if (spent_ns > START_NS) {
            sim_fail("node does not start", "%s: %s", process->name,
                     process->last_error);
        }
    }
}

/* failures.md, "Disks": damage to a block costs no restart, and damage to any
 * other file at most one. */
static unsigned count_repairs(const struct disk *disk)
{
    unsigned n = 0;

    for (const struct damage *damage = disk != nullptr ? disk_damages(disk)
                                                       : nullptr;
         damage != nullptr; damage = damage->next) {
        n += damage->kind != FILE_SEGMENT;
    }
    return n;
}

/* A sync can report failed writeback from before the process has started. */
static void check_end(struct service *service)
{
    const struct sim_node *node = service->node;
    int status = node->process->status;

    if (status == PROCESS_KILLED || (status == 0 && service->is_stopping)) {
        return;
    }
    if ((status != PROCESS_EXECUTES && status != EXIT_NODE) ||
        (!node->process->has_failed_sync &&
         !events_between(DISK_EVENTS, node->machine, service->started_ns,
                         now_ns()) &&
         ++service->n_repairs >
             count_repairs(node->disk) + count_repairs(node->ssd))) {
        sim_fail(status == PROCESS_EXECUTES ? "node restarts" : "node exits",
                 "node %u, status %d: %s", node->id, status,
                 node->process->last_error);
    }
    report_count("node.%s", status == EXIT_NODE ? "exit" : "restart_in_place");
}

static void supervise(void *context)
{
    struct service *service = context;
    const struct sim_node *node = service->node;
    struct event *down = nullptr;

    for (;;) {
        int status;

        start(service);
        await_ready(node->process);
        if (down != nullptr) {
            event_end(down);
        }
        (void)process_wait(node->process, NEVER);
        status = node->process->status;
        trace(TRACE_STEPS, "node %u has ended with status %d", node->id,
              status);
        check_end(service);
        if (status != 0) {
            event_end(event_begin_on(EVENT_NODE_KILLED, node));
        }
        down = event_begin_on(EVENT_NODE_DOWN, node);
        if (status != PROCESS_EXECUTES || service->n_holds > 0 ||
            ++service->n_executions > EXECUTIONS_MAX) {
            service->n_executions = 0;
        }
        while (service->n_holds > 0 && cluster_has(node)) {
            (void)thread_wait(&service->released, now_ns() + SECOND);
        }
        if (!cluster_has(node)) {
            event_end(down);
            service->node = nullptr;
            return;
        }
        thread_sleep(status == EXIT_NODE ? RESTART_NS : 0);
    }
}

void service_enable(struct sim_node *node)
{
    if (service_of(node)->node == nullptr) {
        service_of(node)->node = node;
        (void)thread_start(nullptr, "systemd", supervise, service_of(node));
    }
}

void service_renew(struct sim_node *node)
{
    assert(!service_is_up(node));
    service_of(node)->node = nullptr;
    service_of(node)->n_holds = 0;
    service_enable(node);
}

void service_hold(const struct sim_node *node)
{
    service_of(node)->n_holds++;
}

void service_release(const struct sim_node *node)
{
    struct service *service = service_of(node);

    assert(service->n_holds > 0);
    service->n_holds--;
    thread_wake_all(&service->released);
}

void service_stop(const struct sim_node *node)
{
    struct process *process = node->process;

    service_hold(node);
    if (process == nullptr) {
        return;
    }
    service_of(node)->is_stopping = true;
    process_terminate(process);
    for (int64_t spent_ns = 0; process->is_alive; spent_ns += watch(process)) {
        if (spent_ns > STOP_NS) {
            sim_fail("node does not stop", "%s: %s", process->name,
                     process->last_error);
        }
    }
}

bool service_is_up(const struct sim_node *node)
{
    return node->process != nullptr && node->process->is_alive &&
           node->process->is_ready;
}

void services_await(void)
{
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        while (cluster_has(&sim_cluster.nodes[i]) &&
               !service_is_up(&sim_cluster.nodes[i])) {
            thread_sleep(POLL_NS);
        }
    }
}
