/* A server begins with one, two or three disks. Its owner then does one thing
 * at a time, as docs/server.md describes it, while a mount writes (notes.h) and
 * crashes interrupt both (crashes.h). A command is repeated until it succeeds.
 *
 * Each step begins as soon as `gabion status` is healthy or lets a disk fail,
 * which it must within a bound. A disk is destroyed only on the word of that
 * status, and the notes are checked whenever the manual says that the server
 * serves. */
#include "tests/sim/cluster/server/server.h"

#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/admin/command.h"
#include "tests/sim/cluster/admin/scenario.h"
#include "tests/sim/cluster/mount/trap.h"
#include "tests/sim/cluster/os/branch.h"
#include "tests/sim/cluster/run/lane.h"
#include "tests/sim/cluster/server/crashes.h"
#include "tests/sim/cluster/server/host.h"
#include "tests/sim/cluster/server/notes.h"

constexpr unsigned PERCENT = 8;

constexpr int64_t GAP_NS = SECOND;
constexpr int64_t RETRY_NS = SECOND;
constexpr int64_t HEALTH_NS = 120 * SECOND;
constexpr int64_t CHANGE_NS = 180 * SECOND;
constexpr int64_t CATCH_UP_NS = 5 * SECOND;
constexpr int64_t TRIAL_NS = 4 * SECOND;
constexpr int64_t RUN_NS = 1800 * SECOND;

/* What status says about the loss of one disk. */
enum margin {
    MARGIN_NONE,
    MARGIN_MIRROR, /* no data is lost, but the other disk waits for a command */
    MARGIN_ONE,    /* the server continues */
};

static struct wait_queue change_ended;
static unsigned n_fewest; /* disks that the default policy needs */

/* ------------------------------------------------------------------- status */

static enum margin read_margin(const struct process *status)
{
    if (strstr(status->output, "either node may fail without data loss") !=
        nullptr) {
        return MARGIN_MIRROR;
    }
    return strstr(status->output, " may fail without data loss") != nullptr
               ? MARGIN_ONE
               : MARGIN_NONE;
}

/* Unless `needs_health`, a status that lets a disk fail is enough. */
static enum margin await_status(bool needs_health)
{
    for (int64_t end_ns = now_ns() + HEALTH_NS;; thread_sleep(RETRY_NS)) {
        const struct process *status = host_gabion("status");
        enum margin margin = read_margin(status);

        if (status->status == 0 || (margin != MARGIN_NONE && !needs_health)) {
            report_count("server.margin_%d_of_%u", margin, sim_host.n_drives);
            return margin;
        }
        if (now_ns() > end_ns) {
            sim_fail("server does not become healthy", "%s %s", status->output,
                     status->last_error);
        }
    }
}

/* The id by which status names the drive's node, or 0 unless that is up. */
static unsigned find_node(const struct drive *drive)
{
    json_t *status = gabion_json(host_gabion("status --json"));
    const json_t *nodes = json_object_get(status, "nodes");
    json_int_t id = 0;

    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        const char *path = json_string_value(json_object_get(node, "disk"));

        if (path != nullptr && strcmp(path, drive->path) == 0 &&
            json_is_true(json_object_get(node, "up"))) {
            id = json_integer_value(json_object_get(node, "id"));
        }
    }
    json_decref(status);
    return (unsigned)id;
}

/* ------------------------------------------------------------------- trials */

static bool is_command(const struct process *process)
{
    return strcmp(process->name, "gabion") == 0;
}

/* The disk may be a third one, which has been drained. */
static void detach_in_trial(const struct drive *drive)
{
    int64_t end_ns = now_ns() + CHANGE_NS;
    const struct process *command;

    while ((command = host_gabion("disk detach %s", drive->path))->status !=
               0 &&
           strstr(command->last_error, "needs to be detached") == nullptr) {
        if (now_ns() > end_ns) {
            sim_fail("promise is broken", "either disk may fail, but: %s",
                     command->last_error);
        }
        thread_sleep(RETRY_NS);
    }
}

/* A disk dies as soon as status allows it, even in the middle of a change. */
static const char *run_trial(void *rng)
{
    const struct drive *drive =
        sim_host.drives[rng_below(rng, sim_host.n_drives)];
    int64_t end_ns = now_ns() + TRIAL_NS;

    traps_forget();
    while (sim_host.machine->is_on && now_ns() < end_ns) {
        enum margin margin = find_node(drive) != 0
                                 ? read_margin(host_gabion("status"))
                                 : MARGIN_NONE;

        if (margin != MARGIN_NONE) {
            processes_kill_if(is_command);
            host_pull(drive, rng);
            if (margin == MARGIN_MIRROR) {
                detach_in_trial(drive);
            }
            notes_check("in a trial");
            return "status";
        }
        thread_sleep(RETRY_NS / 4);
    }
    return "no_promise";
}

/* Hold a trial in a branch, at the latest when the command has succeeded. */
static void await_trial(void *context)
{
    static const char *const spared[] = { "systemd", "child", "writer",
                                          "mount1", nullptr };
    struct rng *rng = context;

    (void)thread_wait(&change_ended,
                      now_ns() + rng_scale(rng, 20 * MILLISECOND, TRIAL_NS));
    branch_run("server.trial", spared, run_trial, rng);
    free(rng);
}

static void plan_trial(struct rng *rng)
{
    struct rng own = { rng_next(rng) };

    if (rng_below(&own, 4) < (uint64_t)choose("audit.trials", 0, 3)) {
        struct rng *kept = sim_alloc(sizeof *kept);

        *kept = own;
        (void)thread_start(nullptr, "trial", await_trial, kept);
    }
}

/* ----------------------------------------------------------------- commands */

/* Repeat the command `line`, which this frees, under crashes. If its error has
 * the text `done`, an interrupted attempt has made the change. */
static void change(char *line, const char *done, struct rng *rng)
{
    int64_t end_ns = now_ns() + CHANGE_NS;

    notes_hurry();
    crashes_arm(rng);
    plan_trial(rng);
    for (bool is_first = true;; is_first = false) {
        const struct process *command = host_gabion("%s", line);

        if (command->status == 0 ||
            (!is_first && done != nullptr &&
             strstr(command->last_error, done) != nullptr)) {
            break;
        }
        if (now_ns() > end_ns) {
            sim_fail("disk command fails", "gabion %s: %s", line,
                     command->last_error);
        }
        thread_sleep(RETRY_NS);
    }
    thread_wake_all(&change_ended);
    thread_sleep(MILLISECOND); /* the trial precedes the next step */
    crashes_await();
    free(line);
}

/* Give the server a new drive, which is in `sim_host.drives` already, by the
 * command `line` or by a restart with `option`. That may be NULL. */
static void introduce(const struct drive *drive,
                      char *line,
                      const char *option,
                      struct rng *rng)
{
    if (option == nullptr || !rng_one_in(rng, 4)) {
        change(line, "is not empty, it has node", rng);
        /* Until the owner lists the disk, the machine remembers its path. */
        if (choose_flag("server.lists_new_disks", 50)) {
            host_list_drives();
        }
        return;
    }
    report_count("server.option%s", option);
    free(line);
    host_list_with_option(option, drive);
    host_restart();
    crashes_arm(rng);
    crashes_await();
    host_await_ready();
    host_list_drives();
}

static void detach(const struct drive *drive, struct rng *rng)
{
    report_count("server.detach");
    change(sim_format("disk detach %s", drive->path), nullptr, rng);
    notes_check("on one of two disks");
}

/* `path` is NULL for a new mount point. Only the command replaces a disk that
 * works. */
static void replace(struct drive **place,
                    const char *path,
                    bool is_working,
                    struct rng *rng)
{
    const struct drive *old = *place;

    *place = host_new_drive(path);
    introduce(*place,
              path != nullptr
                  ? sim_format("disk replace %s", path)
                  : sim_format("disk replace %s %s", old->path, (*place)->path),
              is_working ? nullptr : "--replace", rng);
    notes_check("after a replacement");
}

/* -------------------------------------------------------------------- steps */

static struct drive **pick(struct rng *rng)
{
    return &sim_host.drives[rng_below(rng, sim_host.n_drives)];
}

/* Returns whether the server continues without the drive. */
static bool lose(const struct drive *drive, enum margin margin, struct rng *rng)
{
    bool detaches = rng_below(rng, 3) > 0;

    notes_hurry();
    thread_sleep(rng_scale(rng, MILLISECOND, 50 * MILLISECOND));
    notes_await_if_late();
    if (rng_one_in(rng, 3)) {
        crashes_arm(rng);
    }
    sim_host.may_refuse = sim_host.n_drives == 1;
    host_pull(drive, rng);
    crashes_await();
    if (margin == MARGIN_ONE) {
        notes_check("without a disk that status has let fail");
    } else if (margin == MARGIN_MIRROR && detaches) {
        detach(drive, rng);
    }
    return margin == MARGIN_ONE || (margin == MARGIN_MIRROR && detaches);
}

/* The disk that has continued alone vanishes too, and the outdated one returns
 * first. No start and no command may let that one serve. */
static void return_outdated_first(const struct drive *outdated, struct rng *rng)
{
    const struct drive *current =
        sim_host.drives[sim_host.drives[0] == outdated];

    report_count("fault.server_outdated_disk");
    sim_host.may_refuse = true;
    host_pull(current, rng);
    host_plug(outdated);
    if (rng_one_in(rng, 2)) {
        host_restart();
    }
    thread_sleep(5 * SECOND);
    if (host_gabion("disk detach %s", current->path)->status == 0) {
        sim_fail("outdated disk takes over", "%s", outdated->path);
    }
    host_plug(current);
}

static bool disk_vanishes(enum margin margin, struct rng *rng)
{
    const struct drive *drive = *pick(rng);
    bool continues;

    report_count("fault.server_disk_vanishes");
    continues = lose(drive, margin, rng);
    thread_sleep(rng_scale(rng, 100 * MILLISECOND, 10 * SECOND));
    if (continues && margin == MARGIN_MIRROR && rng_one_in(rng, 3)) {
        return_outdated_first(drive, rng);
    } else {
        host_plug(drive);
    }
    sim_host.may_refuse = false;
    crashes_arm(rng);
    crashes_await();
    return true;
}

/* A detached disk returns, and the other one vanishes while it catches up. If
 * the server then says that it has all files, it must have them. */
static bool source_vanishes(enum margin margin, struct rng *rng)
{
    const struct drive *first = *pick(rng);
    const struct drive *second = sim_host.drives[sim_host.drives[0] == first];

    if (margin != MARGIN_MIRROR) {
        return false;
    }
    report_count("fault.server_source_vanishes");
    host_pull(first, rng);
    detach(first, rng);
    host_plug(first);
    thread_sleep((int64_t)rng_below(rng, CATCH_UP_NS));
    sim_host.may_refuse = true;
    host_pull(second, rng);
    if (strstr(host_gabion("disk detach %s", second->path)->output,
               "All data has one copy") != nullptr) {
        notes_check("on a disk that was catching up");
    }
    host_plug(second);
    sim_host.may_refuse = false;
    return true;
}

static bool disk_dies(enum margin margin, struct rng *rng)
{
    struct drive **place = pick(rng);
    const struct drive *old = *place;
    bool moves = rng_one_in(rng, 2);

    if (margin == MARGIN_NONE) {
        return false;
    }
    report_count("fault.server_disk_dies");
    (void)lose(old, margin, rng);
    replace(place, moves ? nullptr : old->path, false, rng);
    if (moves && rng_one_in(rng, 2)) {
        report_count("fault.server_replaced_disk_returns");
        host_plug(old);
    }
    return true;
}

static bool replace_working_disk(enum margin margin, struct rng *rng)
{
    if (margin == MARGIN_NONE) {
        return false;
    }
    report_count("server.replace_working");
    (void)await_status(true);
    replace(pick(rng), nullptr, true, rng);
    return true;
}

static bool add_disk(enum margin, struct rng *rng)
{
    struct drive *drive;

    if (sim_host.n_drives == HOST_DRIVES_MAX) {
        return false;
    }
    report_count("server.add");
    (void)await_status(true);
    drive = host_new_drive(nullptr);
    sim_host.drives[sim_host.n_drives++] = drive;
    introduce(drive, sim_format("disk add %s", drive->path), "--add", rng);
    return true;
}

/* A server that began with three disks has a policy that needs three. */
static bool remove_disk(enum margin, struct rng *rng)
{
    struct drive **place = pick(rng);
    const struct drive *drive = *place;
    unsigned node;

    if (sim_host.n_drives <= n_fewest) {
        return false;
    }
    report_count("server.remove");
    (void)await_status(true);
    node = find_node(drive);
    if (node == 0) {
        sim_fail("status lacks a disk", "%s", drive->path);
    }
    change(sim_format("node drain %u", node), nullptr, rng);
    change(sim_format("node remove %u", node), "no node", rng);
    *place = sim_host.drives[--sim_host.n_drives];
    host_list_drives();
    host_pull(drive, rng);
    notes_check("after a removal");
    return true;
}

static bool crash_or_restart(enum margin, struct rng *rng)
{
    notes_hurry();
    crashes_arm(rng);
    if (rng_one_in(rng, 2)) {
        report_count("fault.server_restart");
        host_restart();
    }
    crashes_await();
    return true;
}

/* ------------------------------------------------------------------ the run */

/* `run` returns false, and has done nothing, if the step does not apply. */
static const struct {
    const char *choice;
    unsigned percent; /* of the seeds */
    unsigned weight;
    bool (*run)(enum margin margin, struct rng *rng);
} steps[] = {
    { "server.vanish", 90, 4, disk_vanishes },
    { "server.source_vanishes", 60, 2, source_vanishes },
    { "server.death", 90, 3, disk_dies },
    { "server.replace_working", 60, 1, replace_working_disk },
    { "server.add", 50, 1, add_disk },
    { "server.remove", 90, 4, remove_disk },
    { "server.restart", 90, 1, crash_or_restart },
};

constexpr size_t N_STEPS = sizeof steps / sizeof *steps;
constexpr unsigned N_DRAWS = 16;
constexpr unsigned WEIGHT_MAX = 4;

static void take_step(struct rng *rng)
{
    enum margin margin = await_status(false);

    for (unsigned n = 0; n < N_DRAWS; n++) {
        size_t i = rng_below(rng, N_STEPS);

        if (rng_below(rng, WEIGHT_MAX) < steps[i].weight &&
            choose_flag(steps[i].choice, steps[i].percent) &&
            steps[i].run(margin, rng)) {
            return;
        }
    }
}

static void fail_run(void *)
{
    sim_fail("server scenario does not end", "after %d s",
             (int)(RUN_NS / SECOND));
}

bool server_is_chosen(void)
{
    return choose_flag("run.server", scenario_is_requested() ? 0 : PERCENT);
}

void server_scenario_run(void)
{
    static const unsigned n_disks[] = { 1, 2, 2, 2, 3, 3 };
    static struct timer bound = { .fire = fail_run };
    struct rng rng = rng_named("server", 0);
    bool has_defaults = choose_flag("server.defaults", 15);
    int64_t length_ns =
        choose("server.seconds", 50, 100) * SECOND / (has_defaults ? 5 : 1);
    unsigned n = n_disks[rng_below(&rng, sizeof n_disks / sizeof *n_disks)];
    struct lane *lane;

    timer_set(&bound, length_ns + RUN_NS);
    host_start((unsigned)choose("server.disks", n, n), has_defaults);
    n_fewest = sim_host.n_drives > 2 ? 3 : 2;
    crashes_arm(&rng);
    crashes_await();
    host_await_ready();
    notes_start(sim_host.seeds);
    lane = lane_new("server", GAP_NS, now_ns() + length_ns);
    while (lane_next(lane, &rng)) {
        take_step(&rng);
    }
    (void)await_status(true);
    host_restart();
    host_await_ready();
    (void)await_status(true);
    notes_check("at the end");
    if (host_gabion("fsck")->status != 0) {
        sim_fail("fsck of the server fails", "at the end");
    }
}
