#include "tests/sim/cluster/workload/work.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/admin/action.h"
#include "tests/sim/cluster/admin/distance.h"
#include "tests/sim/cluster/run/lane.h"
#include "tests/sim/cluster/workload/cold.h"
#include "tests/sim/cluster/workload/data.h"
#include "tests/sim/cluster/workload/documents.h"
#include "tests/sim/cluster/workload/locks.h"
#include "tests/sim/cluster/workload/logfile.h"
#include "tests/sim/cluster/workload/names.h"
#include "tests/sim/cluster/workload/snapshots.h"
#include "tests/sim/cluster/workload/steps.h"
#include "tests/sim/cluster/workload/tree.h"
#include "tests/sim/cluster/workload/walk.h"

/* Once the faults have ended, calls return and succeed within this time. */
constexpr int64_t RECOVERY_NS = 120 * SECOND;

/* Distance outlasts the faults, and a step may walk a tree without a cache. */
constexpr int STEP_ROUND_TRIPS = 300;

typedef void job_cb(struct actor *actor);

/* An actor with its thread. It lasts until the run ends. */
struct runner {
    struct actor actor;
    job_cb *job;
    struct lane
        *lane; /* borrowed; NULL: it repeats the job until it succeeds */
    bool has_ended;
    struct wait_queue ended;
    struct runner *older; /* owned */
};

static struct runner *newest;
static int64_t work_end_ns;
static struct mount *cold;

/* Programs on several machines often act at once, as after a barrier. */
static int64_t beat_ns;

static void follow_lane(struct runner *runner)
{
    struct actor *actor = &runner->actor;
    int64_t idle_ns = 0;

    while (lane_next(runner->lane, &actor->rng) &&
           mount_await(actor->mount, work_end_ns)) {
        if (now_ns() - idle_ns > MILLISECOND) {
            thread_sleep(beat_ns - now_ns() % beat_ns);
        }
        if (actor->life != actor->mount->n_losses) {
            steps_close(actor);
            actor->life = actor->mount->n_losses;
        }
        actor->failed = nullptr;
        runner->job(actor);
        idle_ns = now_ns();
    }
    steps_close(actor);
}

static void repeat_job(struct runner *runner)
{
    struct actor *actor = &runner->actor;

    for (;;) {
        (void)mount_await(actor->mount, NEVER);
        actor->life = actor->mount->n_losses;
        actor->failed = nullptr;
        runner->job(actor);
        if (actor->failed == nullptr) {
            return;
        }
        thread_sleep(2 * SECOND);
    }
}

static void run(void *context)
{
    struct runner *runner = context;
    struct actor *actor = &runner->actor;

    if (actor->mount->kind != MOUNT_GATEWAY) {
        actor->program = program_new(actor->mount, 0);
    }
    (runner->lane != nullptr ? follow_lane : repeat_job)(runner);
    if (actor->program != nullptr) {
        program_free(actor->program);
    }
    runner->has_ended = true;
    thread_wake_all(&runner->ended);
}

/* `gap_ns` is that of its lane, or 0 for none. */
static void start(struct mount *mount, job_cb *job, int64_t gap_ns)
{
    struct runner *runner = sim_alloc(sizeof *runner);
    unsigned number = newest != nullptr ? newest->actor.number + 1 : 0;
    char *name = sim_format("work%u", number);

    runner->actor.number = number;
    runner->actor.mount = mount;
    runner->actor.rng = rng_named(name, 0);
    runner->job = job;
    runner->lane = gap_ns > 0 ? lane_new(name, gap_ns, work_end_ns) : nullptr;
    runner->older = newest;
    newest = runner;
    (void)thread_start(nullptr, name, run, runner);
    free(name);
}

static void await_all(void)
{
    int64_t until_ns =
        now_ns() + RECOVERY_NS + STEP_ROUND_TRIPS * distance_round_trip_ns();

    for (struct runner *runner = newest; runner != nullptr;
         runner = runner->older) {
        const struct actor *actor = &runner->actor;

        if (runner->has_ended || thread_wait(&runner->ended, until_ns)) {
            continue;
        }
        if (actor->failed != nullptr && runner->lane == nullptr) {
            sim_fail("calls keep failing", "%s: %s: %s", actor->mount->name,
                     actor->failed->text, strerrorname_np(-actor->error));
        }
        sim_fail("no progress", "work%u on %s waits for: %s", actor->number,
                 actor->mount->name,
                 actor->latest != nullptr ? actor->latest->text : "the mount");
    }
}

static void complete(struct mount *mount, job_cb *job)
{
    start(mount, job, 0);
    await_all();
}

static void prepare(struct actor *actor)
{
    struct handle file;

    tree_create(actor);
    logfile_create(actor);
    documents_create(actor);
    for (unsigned i = 0; i < tree_count(); i++) {
        if (tree_open(actor, &tree_get(i)->file, O_RDWR, &file)) {
            (void)data_write(actor, &file, (struct span){ 0, RECORDS_MAX / 2 });
            (void)handle_sync(actor, &file);
            (void)handle_close(actor, &file);
        }
    }
}

void work_prepare(void)
{
    complete(mounts_get(0), prepare);
    cold = mount_new("cold", MOUNT_PLAIN);
}

static void age_calls(void *)
{
    while (now_ns() < work_end_ns) {
        thread_sleep(SECOND);
        calls_age();
    }
}

/* The steps of a lane come in bursts, which would all meet the same faults. */
static void read_cold(struct actor *actor)
{
    action_sleep(rng_scale(&actor->rng, SECOND, 8 * SECOND));
    cold_read_all(actor);
}

void work_start(int64_t end_ns)
{
    int64_t length_ns = end_ns - now_ns();
    int64_t n_programs = mounts_count() + choose("work.more_programs", 0, 4);
    int64_t n_steps = choose_scale("work.steps", 150, 900);

    work_end_ns = end_ns;
    beat_ns = choose_scale("work.beat_ms", 10, 3000) * MILLISECOND;
    steps_choose();
    for (unsigned i = 0; i < n_programs; i++) {
        start(mounts_get(i % mounts_count()), steps_take,
              length_ns * n_programs / n_steps);
    }
    if (choose_flag("op.snapshot", 35)) {
        start(mounts_get(1), snapshots_step, length_ns / 5);
    }
    /* Its reads end the other mounts' leases, so some seeds have few. */
    start(cold, read_cold, length_ns / choose_scale("work.cold_walks", 2, 16));
    (void)thread_start(nullptr, "age", age_calls, nullptr);
}

static void sync_mount(struct actor *actor)
{
    struct call *call = actor_begin(actor, "syncfs");
    int rc = sys_syncfs(actor->program);

    if (rc != 0) {
        actor_fail(actor, call, nullptr, rc);
    }
}

/* Change a name and data in each top directory. */
static void prove_recovery(struct actor *actor)
{
    documents_put(actor);
    for (unsigned i = 0; actor->program != nullptr && i < tree_count(); i++) {
        struct place place = tree_private_place(&tree_get(i)->directory);
        struct handle file;

        if (names_open(actor, &place, O_RDWR | O_CREAT, &file)) {
            (void)data_write(actor, &file, (struct span){ 0, 2 });
            (void)handle_sync(actor, &file);
            (void)handle_close(actor, &file);
            (void)names_remove(actor, &place, false);
        }
    }
    if (actor->program != nullptr) {
        sync_mount(actor);
    }
}

void work_finish(void)
{
    await_all();
    for (unsigned i = 0; i < mounts_count(); i++) {
        start(mounts_get(i), prove_recovery, 0);
    }
    await_all();
    complete(mounts_get(0), locks_take_all);
    complete(cold, cold_read_all);
    if (mount_unmount(cold) != 0) {
        sim_fail("unmount fails", "%s", cold->name);
    }
}

/* What the first pass finds constrains the second. */
static void verify(struct actor *actor)
{
    for (unsigned pass = 0; pass < 2; pass++) {
        walk_tree(actor, WORK_DIRECTORY);
        logfile_read(actor);
        documents_get_all(actor);
        snapshots_read_all(actor);
    }
}

void work_verify(struct mount *mount)
{
    complete(mount, verify);
}

static void remove_all(struct actor *actor)
{
    struct call *call;

    snapshots_delete_all(actor);
    call = actor_begin(actor, "remove everything");
    (void)actor_end(actor, call, nullptr,
                    walk_remove(actor->program, WORK_DIRECTORY));
    sync_mount(actor);
}

void work_remove(struct mount *mount)
{
    complete(mount, remove_all);
}
