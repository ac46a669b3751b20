/* Only the links of the mounts are slow. The time that a call takes therefore
 * shows how many round trips it has waited for, whichever thread made them. */
#include "tests/sim/cluster/patterns/patterns.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/admin/cluster.h"
#include "tests/sim/cluster/net/network.h"
#include "tests/sim/cluster/patterns/job.h"
#include "tests/sim/cluster/run/report.h"

constexpr int64_t MOUNT_NS = 60 * SECOND;

static const struct pattern *const tables[] = {
    file_patterns,     large_directory_patterns, lock_patterns, tree_patterns,
    copy_out_patterns, cache_patterns,           nullptr,
};

/* These run instead with patterns.staging=1, and need shape.shards=2. With one
 * shard, they show what the same calls cost in place. */
static const struct pattern *const staging_tables[] = { staging_patterns,
                                                        nullptr };

static const char *const situations[N_SITUATIONS] = {
    [ALONE] = "alone",
    [COLD] = "cold",
    [OTHER_MADE] = "other-made",
    [OTHER_READ] = "other-read",
};

static struct mount *measured;
static struct mount *other;
static int64_t round_trip_ns;
static unsigned n_rpcs; /* of `measured` */

void patterns_fix_choices(void)
{
    static const struct {
        const char *pattern;
        int64_t value;
    } choices[] = {
        { "fault.*", 0 },
        { "limit.*.shrinks", 0 },
        { "limit.open_files", 4096 },
        { "limit.cached_rows", 4096 },
        { "shape.*", 0 },
        { "shape.nodes", 3 },
        { "shape.shards", 1 },
        { "shape.k", 2 },
        { "shape.m", 1 },
        { "shape.unit_shift", 6 },
        { "shape.disk_mib", 65536 },
        { "setting.*_after", 3600 },
        { "setting.scrubs", 0 },
        { "cpu.cores", 4 },
        { "cpu.saturated", 0 },
        { "cpu.points_per_turn", 1000 },
        { "cpu.stall_us", 1 },
        { "disk.rotational", 0 },
        { "disk.latency_us", 30 },
        { "net.express", 0 },
        { "net.latency_us", 20 },
        { "net.mb_per_s", 2000 },
        { "kernel.readahead_pages", 256 },
    };

    for (size_t i = 0; i < sizeof choices / sizeof *choices; i++) {
        choice_override(choices[i].pattern, choices[i].value);
    }
}

static void count_request(const struct machine *from,
                          const char *method,
                          const uint8_t *,
                          size_t)
{
    n_rpcs += from == measured->machine &&
              fnmatch("*/@(Heartbeat|RenewShares|GetMap|Hello|Pace)", method,
                      FNM_EXTMATCH) != 0;
}

static void await_mount(struct mount *mount)
{
    if (!mount_await(mount, now_ns() + MOUNT_NS)) {
        sim_fail("mount fails", "%s", mount->name);
    }
}

static struct mount *start_mount(const char *name, enum mount_kind kind)
{
    struct mount *mount = mount_new(name, kind);
    struct link_fault *links = sim_alloc(2 * sizeof *links);

    links[0].from = links[1].to = mount->machine;
    for (size_t i = 0; i < 2; i++) {
        links[i].distance_ns = round_trip_ns / 2;
        network_add_fault(&links[i]);
    }
    await_mount(mount);
    return mount;
}

static void remount(struct mount *mount)
{
    (void)job_require("umount", mount_remount(mount));
    await_mount(mount);
}

static struct cost run_job(struct mount *mount,
                           const char *directory,
                           void (*run)(struct job *job))
{
    struct job job = { .program = program_new(mount, 0),
                       .directory = directory,
                       .round_trip_ns = round_trip_ns,
                       .resumed_ns = now_ns() };

    n_rpcs = 0;
    run(&job);
    (void)job_require("syncfs",
                      job_end_call(&job, "syncfs", sys_syncfs(job.program)));
    program_free(job.program);
    return (struct cost){ n_rpcs, job.n_waits };
}

static void make_directory(struct job *job)
{
    CALL(job, mkdir, job->directory, 0755);
}

/* The mount spreads new directories, and the upper slots are in shard 1. */
static void make_staging(struct job *job)
{
    constexpr uint64_t upper_slots = UINT64_C(1) << 50; /* ino_to_st_ino() */
    struct stat attr = { .st_ino = 0 };
    char *path = nullptr;

    for (unsigned i = 0; (attr.st_ino & upper_slots) == 0; i++) {
        free(path);
        path = sim_format("/candidate%u", i);
        CALL(job, mkdir, path, 0755);
        CALL(job, stat, path, &attr);
    }
    CALL(job, rename, path, PATTERNS_STAGING, 0);
    free(path);
}

static void prepare_staging(void)
{
    struct mount *placer;

    choice_override("placer.spread", 1);
    placer = start_mount("placer", MOUNT_BY_SEED);
    (void)run_job(placer, PATTERNS_STAGING,
                  sim_cluster.n_shards > 1 ? make_staging : make_directory);
    (void)job_require("umount", mount_unmount(placer));
}

/* New mounts follow, so that no measurement depends on an earlier one. */
static struct cost measure(const struct pattern *pattern,
                           enum situation situation)
{
    char *directory =
        sim_format("/%s.%s", pattern->name, situations[situation]);
    struct mount *maker = situation == OTHER_MADE ? other : measured;
    struct cost cost;

    (void)run_job(measured, directory, make_directory);
    (void)run_job(maker, directory, pattern->prepare);
    if (situation == COLD) {
        remount(measured);
    } else if (situation == OTHER_READ) {
        (void)run_job(other, directory, job_read_all);
    }
    trace(TRACE_STEPS, "the pattern begins");
    cost = run_job(measured, directory, pattern->run);
    trace(TRACE_STEPS, "the pattern has ended");
    remount(measured);
    if (situation == OTHER_MADE || situation == OTHER_READ) {
        remount(other);
    }
    free(directory);
    return cost;
}

struct tally {
    unsigned n_measured;
    unsigned n_exceeded;
};

static void check(const struct pattern *pattern,
                  const char *wanted,
                  struct tally *tally)
{
    for (enum situation i = 0; i < N_SITUATIONS; i++) {
        char *name = sim_format("%s/%s", pattern->name, situations[i]);

        if (pattern->max[i].n_rpcs > 0 && fnmatch(wanted, name, 0) == 0) {
            struct cost max = pattern->max[i];
            struct cost cost = measure(pattern, i);
            bool exceeds =
                cost.n_rpcs > max.n_rpcs || cost.n_waits > max.n_waits;

            (void)printf("%-32s %4u RPCs of %4u, %4u waits of %4u%s\n", name,
                         cost.n_rpcs, max.n_rpcs, cost.n_waits, max.n_waits,
                         exceeds ? "  TOO MANY" : "");
            tally->n_measured++;
            tally->n_exceeded += exceeds;
        }
        free(name);
    }
}

/* What all patterns together, with their preparation, have cost the nodes. */
static void check_nodes(struct tally *tally)
{
    struct {
        const char *name;
        uint64_t max;
        uint64_t n;
    } costs[] = {
        [POINT_LOCK] = { "locks and unlocks", 8400000, 0 },
        [POINT_SEND] = { "sends, counted twice", 36000, 0 },
        [POINT_WRITE] = { "writes", 34500, 0 },
        [POINT_SYNC] = { "syncs, counted twice", 16700, 0 },
        [N_POINTS] = { "KiB of traffic", 580000, 0 },
    };

    for (size_t i = 0; i < sizeof costs / sizeof *costs; i++) {
        for (unsigned j = 0; j < sim_cluster.n_nodes; j++) {
            const struct process *node = sim_cluster.nodes[j].process;

            costs[i].n +=
                i < N_POINTS ? node->n_points[i] : node->traffic->n_bytes >> 10;
        }
        (void)printf("nodes: %-22s %9" PRIu64 " of %9" PRIu64 "%s\n",
                     costs[i].name, costs[i].n, costs[i].max,
                     costs[i].n > costs[i].max ? "  TOO MANY" : "");
        tally->n_measured++;
        tally->n_exceeded += costs[i].n > costs[i].max;
    }
}

void patterns_run(const char *wanted)
{
    bool stages = choose_flag("patterns.staging", 0);
    const struct pattern *const *chosen = stages ? staging_tables : tables;
    struct tally tally = { 0, 0 };

    round_trip_ns = choose("patterns.round_trip_ms", 10, 10) * MILLISECOND;
    cluster_form();
    mounts_set_seeds(sim_cluster.seeds);
    measured = start_mount("measured", MOUNT_PLAIN);
    other = start_mount("other", MOUNT_PLAIN);
    if (stages) {
        prepare_staging();
    }
    network_observe(count_request);
    for (size_t i = 0; chosen[i] != nullptr; i++) {
        for (const struct pattern *row = chosen[i]; row->name != nullptr;
             row++) {
            check(row, wanted, &tally);
        }
    }
    if (tally.n_measured == 0) {
        sim_fail("no such pattern", "%s", wanted);
    }
    check_nodes(&tally);
    if (tally.n_exceeded > 0) {
        sim_fail("pattern costs too much", "%u of %u", tally.n_exceeded,
                 tally.n_measured);
    }
}
