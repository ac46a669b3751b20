/* The bounds are the same for any number of nodes. */
#include "tests/sim/cluster/scale/scale.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>

#include "tests/sim/cluster/admin/command.h"
#include "tests/sim/cluster/admin/service.h"
#include "tests/sim/cluster/audit/copies.h"
#include "tests/sim/cluster/patterns/job.h"
#include "tests/sim/cluster/patterns/patterns.h"
#include "tests/sim/cluster/scale/shared_maps.h"

constexpr int NODES_MIN = 40;
constexpr int NODES_PER_HOST = 4;
constexpr unsigned N_DIRECTORIES = 8;
constexpr unsigned FILE_SIZE = 68u << 10;

constexpr int DEAD_AFTER_S = 10;
constexpr int64_t WAIT_NS = 60 * SECOND;
constexpr int64_t SETTLE_NS = 25 * SECOND;
constexpr int64_t IDLE_NS = 10 * SECOND;

/* What a phase may cost a node; 0: anything. Leaders call all nodes when they
 * are elected, so a start has a bound only for the mean. */
struct bounds {
    const char *phase;
    struct traffic mean;
    struct traffic most;
};

static const struct bounds formation = {
    "formation", .mean = { .n_packets = 700, .n_opened = 60 }
};
static const struct bounds idleness = {
    "10 s idle", .mean = { .n_packets = 250, .n_opened = 2, .n_open = 28 },
    .most = { .n_packets = 800, .n_opened = 20, .n_open = 100 }
};
static const struct bounds addition = {
    "addition", .mean = { .n_bytes = 200000, .n_opened = 20 }
};
static const struct bounds restart = {
    "restart", .mean = { .n_packets = 700, .n_bytes = 40000, .n_opened = 60 }
};

static unsigned n_nodes; /* 0: another scenario runs */
static const struct map_questions *questions;

void scale_choose(int64_t n)
{
    struct rlimit limit;

    if (n < NODES_MIN || n > MANY_NODES_MAX) {
        (void)fprintf(stderr, "--nodes takes a number from %d to %u\n",
                      NODES_MIN, MANY_NODES_MAX);
        exit(2);
    }
    n_nodes = (unsigned)n;
    patterns_fix_choices();
    choice_override("shape.nodes", n - 1);
    choice_override("shape.shared_hosts", 1);
    choice_override("shape.hosts", n / NODES_PER_HOST);
    choice_override("shape.shards", 4);
    choice_override("shape.five_replicas", 1);
    choice_override("shape.k", 4);
    choice_override("shape.m", 2);
    choice_override("setting.dead_after", DEAD_AFTER_S);
    choice_override("cpu.turn_ns", 64);
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) { /* one for each process */
        limit.rlim_cur = limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}

bool scale_is_chosen(void)
{
    return n_nodes > 0;
}

/* -------------------------------------------------------------------- costs */

static void reset_traffic(void)
{
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        struct traffic *traffic = sim_cluster.nodes[i].process->traffic;

        *traffic = (struct traffic){ .n_open = traffic->n_open };
    }
}

static uint64_t count_at(const struct traffic *traffic, size_t offset)
{
    return *(const uint64_t *)(const void *)((const char *)traffic + offset);
}

static void check_count(const struct bounds *bounds,
                        const char *name,
                        size_t offset)
{
    uint64_t mean_max = count_at(&bounds->mean, offset);
    uint64_t most_max = count_at(&bounds->most, offset);
    uint64_t mean = 0;
    uint64_t most = 0;

    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        uint64_t count =
            count_at(sim_cluster.nodes[i].process->traffic, offset);

        mean += count;
        most = MAX(most, count);
    }
    mean /= n_nodes;
    (void)printf("%5.0f s  %-10s %-16s mean %8" PRIu64 ", most %10" PRIu64 "\n",
                 (double)now_ns() / SECOND, bounds->phase, name, mean, most);
    (void)fflush(stdout);
    if ((mean_max > 0 && mean > mean_max) ||
        (most_max > 0 && most > most_max)) {
        sim_fail("node costs too much",
                 "%s, %s: the bounds are %" PRIu64 " and %" PRIu64,
                 bounds->phase, name, mean_max, most_max);
    }
}

static void check_traffic(const struct bounds *bounds)
{
    check_count(bounds, "messages", offsetof(struct traffic, n_packets));
    check_count(bounds, "bytes", offsetof(struct traffic, n_bytes));
    check_count(bounds, "new connections", offsetof(struct traffic, n_opened));
    check_count(bounds, "open connections", offsetof(struct traffic, n_open));
}

/* ----------------------------------------------------------------- the tree */

static const char *file_path(const struct job *job, unsigned number)
{
    return job_path(job, "%u/%u", number % N_DIRECTORIES, number);
}

static const char *file_content(unsigned number)
{
    static char content[FILE_SIZE];
    struct rng rng = rng_named("content", number);

    rng_fill(&rng, content, sizeof content);
    return content;
}

/* Each file is an object of its own, so a node has six blocks on average. */
static void write_tree(struct job *job)
{
    for (unsigned i = 0; i < N_DIRECTORIES; i++) {
        CALL(job, mkdir, job_path(job, "%u", i), 0755);
    }
    for (unsigned i = 0; i < n_nodes; i++) {
        int fd = CALL(job, open, file_path(job, i), O_WRONLY | O_CREAT, 0644);

        CALL(job, pwrite, fd, file_content(i), FILE_SIZE, 0);
        CALL(job, close, fd);
        (void)job_require("syncfs", sys_syncfs(job->program));
    }
}

static void verify_tree(struct job *job)
{
    static char found[FILE_SIZE + 1];

    for (unsigned i = 0; i < n_nodes; i++) {
        int fd = CALL(job, open, file_path(job, i), O_RDONLY, 0);

        if (CALL(job, pread, fd, found, sizeof found, 0) != FILE_SIZE ||
            memcmp(found, file_content(i), FILE_SIZE) != 0) {
            sim_fail("wrong data", "%s", file_path(job, i));
        }
        CALL(job, close, fd);
    }
}

static void run_on_new_mount(const char *name, void (*run)(struct job *job))
{
    struct mount *mount = mount_new(name, MOUNT_PLAIN);
    struct job job = { .directory = "", .round_trip_ns = SECOND };

    if (!mount_await(mount, now_ns() + WAIT_NS)) {
        sim_fail("mount fails", "%s", name);
    }
    job.program = program_new(mount, 0);
    run(&job);
    program_free(job.program);
    (void)job_require("umount", mount_unmount(mount));
}

/* ------------------------------------------------------------------- phases */

/* The command calls all nodes, so it is not repeated more often than necessary.
 */
static void await_health(void)
{
    thread_sleep(4 * SECOND);
    (void)gabion_require(WAIT_NS, "status");
}

/* A new leader of shard 0 restarts the timeouts. */
static void await_dead(unsigned n)
{
    int64_t until_ns = now_ns() + (2 * DEAD_AFTER_S + 15) * SECOND;

    while (questions->count_dead(shared_map_newest) != n) {
        if (now_ns() > until_ns) {
            sim_fail("wrong nodes are dead", "%u instead of %u",
                     questions->count_dead(shared_map_newest), n);
        }
        thread_sleep(SECOND / 10);
    }
}

/* No leader stays in contact with such a node. */
static struct sim_node *find_fullest_without_replica(void)
{
    struct sim_node *fullest = nullptr;
    uint64_t most = 0;

    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        struct sim_node *node = &sim_cluster.nodes[i];
        uint64_t space = cluster_has(node) ? copies_space(node) : 0;

        if (space > most &&
            (fullest == nullptr ||
             questions->count_replicas(shared_map_newest, node->id) == 0)) {
            fullest = node;
            most = space;
        }
    }
    if (fullest == nullptr) {
        sim_fail("wrong data", "no node has a block");
    }
    return fullest;
}

static void kill_node(const struct sim_node *node)
{
    service_hold(node);
    process_kill(node->process);
}

/* The first node leads shard 0, and is at the top of the tree. The other one
 * hangs. */
static void lose_two(void)
{
    struct sim_node *first = &sim_cluster.nodes[0];
    struct sim_node *other;

    first->is_lost = true;
    other = find_fullest_without_replica();
    other->is_lost = true;
    kill_node(first);
    process_pause(other->process);
    await_dead(2);
    kill_node(other);
    await_health();
}

/* Leaders must learn of the start, or status never counts the node again. */
static void restart_one(void)
{
    const struct sim_node *node = find_fullest_without_replica();

    process_kill(node->process);
    services_await();
    thread_sleep(2 * SECOND);
    (void)gabion_require(6 * SECOND, "status");
}

static void add_one(void)
{
    const struct cluster_map *before = shared_map_newest;
    struct machine *host = cluster_add_host();
    char *address = cluster_next_address(host);
    double share;

    reset_traffic();
    (void)gabion_require(WAIT_NS, "node add %s", address);
    free(address);
    service_enable(cluster_add_node(host));
    services_await();
    await_health();
    check_traffic(&addition);
    share = questions->moved(before, shared_map_newest) * cluster_size();
    (void)printf("the new node moves %.2f/N of the data\n", share);
    if (share < 0.8 || share > 1.2) {
        sim_fail("wrong share of data moves", "%.2f/N", share);
    }
}

/* The leader has yet to learn of the failures. */
static void take_snapshot_at_once(void)
{
    const struct process *command =
        gabion_run(WAIT_NS, "snapshot create / outage");

    if (command->status != 0) {
        sim_fail("unexplained error", "snapshot create: %s",
                 command->last_error);
    }
    (void)gabion_require(WAIT_NS, "snapshot delete /@outage");
}

/* Nodes that fail or return together share versions of the map. */
static void lose_and_regain_many(void)
{
    unsigned n = MIN(n_nodes / 4, 24);
    struct sim_node *nodes = &sim_cluster.nodes[sim_cluster.n_nodes - n];
    uint64_t version = questions->version(shared_map_newest);

    for (unsigned i = 0; i < n; i++) {
        kill_node(&nodes[i]);
    }
    take_snapshot_at_once();
    await_dead(n);
    for (unsigned i = 0; i < n; i++) {
        service_release(&nodes[i]);
    }
    await_dead(0);
    await_health();
    version = questions->version(shared_map_newest) - version;
    (void)printf("%u nodes die and return in %" PRIu64 " versions\n", n,
                 version);
    if (version > 18) {
        sim_fail("too many versions", "%" PRIu64, version);
    }
}

static void cut_all_power(void)
{
    for (unsigned i = 0; i < sim_cluster.n_hosts; i++) {
        machine_cut_power(sim_cluster.hosts[i]);
    }
    thread_sleep(SECOND);
    for (unsigned i = 0; i < sim_cluster.n_hosts; i++) {
        machine_boot(sim_cluster.hosts[i]);
    }
    reset_traffic();
    services_await();
    await_health();
    check_traffic(&restart);
}

void scale_run(void)
{
    cluster_form();
    check_traffic(&formation);
    questions = process_symbol(process_new(sim_cluster.console, "maps"),
                               "map_questions");
    mounts_set_seeds(sim_cluster.seeds);
    if (choose_flag("scale.outage", n_nodes < 1000 ? 100 : 0)) {
        lose_and_regain_many();
    }
    run_on_new_mount("writer", write_tree);
    lose_two();
    restart_one();
    add_one();
    if (choose_flag("scale.power_cut", 100)) {
        cut_all_power();
    }
    (void)gabion_require(WAIT_NS, "fsck");
    run_on_new_mount("reader", verify_tree);
    thread_sleep(SETTLE_NS);
    reset_traffic();
    thread_sleep(IDLE_NS);
    check_traffic(&idleness);
    await_dead(2);
}
