/* Another program leaves a cluster a few dozen MiB, and files take 60 to 85 %
 * of that. A user overwrites several at once, clones, preallocates and removes
 * them, and now and then writes until the cluster is full. A snapshot, the
 * trash or a backup may keep old data, slots move, and some clusters have two
 * tiers. Faults occur all the time (mishaps.h).
 *
 * The only error is ENOSPC, and the accounts must explain it (accounts.h). */
#include "tests/sim/cluster/classes/full.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/administrator.h"
#include "tests/sim/cluster/admin/backups.h"
#include "tests/sim/cluster/admin/cluster.h"
#include "tests/sim/cluster/admin/scenario.h"
#include "tests/sim/cluster/classes/accounts.h"
#include "tests/sim/cluster/classes/mishaps.h"
#include "tests/sim/cluster/classes/pieces.h"
#include "tests/sim/cluster/disk/disk.h"
#include "tests/sim/cluster/run/lane.h"

constexpr unsigned PERCENT = 4;

constexpr uint64_t MIB = UINT64_C(1) << 20;
constexpr unsigned MIB_PIECES = (unsigned)(MIB / PIECE_SIZE);

/* Without parity. Objects have their smallest size in such a cluster. */
constexpr uint64_t CAPACITY = 960 * MIB;

/* A hot tier is full with less than this on a node. */
constexpr uint64_t HEADROOM = 16 * MIB;

constexpr int64_t GAP_NS = SECOND;
constexpr int64_t STEPS_NS = 50 * SECOND;
constexpr int64_t STEP_NS = 1800 * SECOND;

constexpr unsigned RUNS_MAX = 128;
constexpr unsigned RIVALS_MAX = 4;
constexpr unsigned N_SLOTS = 1024;

#define TIERS "ec:2+1,ssd --cold ec:2+1,hdd --after 30d"

/* The files before these are overwritten. */
enum {
    GRANTED = N_FILES - 2,
    FLOOD,
};

static bool has_tiers;
static bool has_trash;
static bool has_snapshot;
static unsigned n_rivals;
static uint64_t reserve; /* of each node */
static uint64_t room;    /* for data, at first */
static uint64_t target;  /* for the files */

/* ---------------------------------------------------------- keeping old data
 */

static void delete_snapshot(void)
{
    if (has_snapshot) {
        (void)gabion_require(SETTLE_NS, "snapshot delete /d@s");
        pieces_set_snapshot(has_snapshot = false);
    }
}

static void release_all(void)
{
    mishaps_hold();
    delete_snapshot();
    if (has_trash) {
        (void)gabion_require(SETTLE_NS, "trash empty /d");
    }
    backups_release();
    accounts_await_release();
    mishaps_release();
}

static void toggle_snapshot(struct rng *)
{
    mishaps_hold();
    if (has_snapshot) {
        delete_snapshot();
    } else if (choose_flag("full.snapshots", 60)) {
        const struct process *command =
            gabion_run(SETTLE_NS, "snapshot create /d s");

        /* snapshots.md: "`create` also fails if the cluster is full". */
        if (command->status != 0 &&
            strstr(command->last_error, "cluster is full") == nullptr) {
            sim_fail("gabion snapshot fails", "%s", command->last_error);
        }
        pieces_set_snapshot(has_snapshot = command->status == 0);
    }
    mishaps_release();
}

static void take_backup(struct rng *rng)
{
    if (choose_flag("full.backups", 25)) {
        (void)backups_attempt(rng);
    }
}

/* ------------------------------------------------------------------ writing */

/* Returns false if the write was refused, and rightly. */
static bool write_runs(unsigned file,
                       const struct run *runs,
                       size_t n_runs,
                       struct rng *rng)
{
    int64_t begin_ns = now_ns();
    uint64_t size = 0;

    if (pieces_write(file, runs, n_runs, rng)) {
        report_count("full.stored%s", file == GRANTED ? "_granted" : "");
        return true;
    }
    for (size_t i = 0; i < n_runs; i++) {
        size += (uint64_t)runs[i].length * PIECE_SIZE;
    }
    accounts_check_refusal(file == GRANTED ? NEED_GRANTED : NEED_BLOCKS, size,
                           begin_ns);
    return false;
}

static bool append(unsigned file, struct rng *rng)
{
    const struct run run = { pieces_length(file),
                             (unsigned)rng_scale(rng, MIB_PIECES / 2,
                                                 3 * (int64_t)MIB_PIECES) };

    return write_runs(file, &run, 1, rng);
}

/* Write some of the pieces that are only preallocated. */
static void fill_grant(struct rng *rng)
{
    unsigned length = (unsigned)rng_scale(rng, 4, MIB_PIECES);
    unsigned end = pieces_length(GRANTED);
    struct run runs[RUNS_MAX];
    size_t n = 0;

    for (unsigned i = 0; i < end && n < RUNS_MAX; i++) {
        struct run run = { i, 0 };

        while (i < end && run.length < length &&
               !pieces_is_written(GRANTED, i)) {
            run.length++;
            i++;
        }
        if (run.length > 0 && rng_one_in(rng, 2)) {
            runs[n++] = run;
        }
    }
    if (n > 0 && !write_runs(GRANTED, runs, n, rng)) {
        pieces_remove(GRANTED);
    }
}

/* The preallocated range must take data while the cluster is still full. */
static void give_up(unsigned file, struct rng *rng)
{
    if (pieces_length(GRANTED) > 0) {
        thread_sleep(rng_scale(rng, 10 * MILLISECOND, 3 * SECOND));
        fill_grant(rng);
    }
    pieces_remove(file);
    release_all();
}

static unsigned pick_file(struct rng *rng)
{
    return (unsigned)rng_below(rng, GRANTED);
}

static void grow(struct rng *rng)
{
    for (;;) {
        const struct piece_sums sums = pieces_sum();
        unsigned file = pick_file(rng);

        if (sums.distinct + sums.unwritten + 2 * MIB > target) {
            return;
        }
        if (!append(file, rng)) {
            give_up(file, rng);
            return;
        }
    }
}

/* A program that overwrites a file while others overwrite theirs. */
struct rival {
    struct rng rng;
    uint64_t size; /* that it has tried to write */
    struct wait_queue ended;
    unsigned file;
    unsigned pieces_max;
    bool is_refused;
    bool has_ended;
};

static void run_rival(void *context)
{
    struct rival *rival = context;
    struct rng *rng = &rival->rng;
    unsigned end = pieces_length(rival->file);
    unsigned length = (unsigned)rng_scale(rng, 1, MIB_PIECES);
    unsigned sum =
        (unsigned)rng_scale(rng, rival->pieces_max / 4, rival->pieces_max);
    struct run runs[RUNS_MAX];
    size_t n = MIN(howmany(MIN(sum, end / 2), length), RUNS_MAX);

    length = MIN(length, MIN(sum, end));
    for (size_t i = 0; i < n; i++) {
        runs[i] =
            (struct run){ (unsigned)rng_below(rng, end - length + 1), length };
    }
    rival->size = (uint64_t)n * length * PIECE_SIZE;
    rival->is_refused = n > 0 && !pieces_write(rival->file, runs, n, rng);
    rival->has_ended = true;
    thread_wake_all(&rival->ended);
}

/* The writes count as one change, which is no larger than that of one writer.
 */
static void overwrite_files(struct rng *rng)
{
    unsigned n = 1 + (unsigned)rng_below(rng, n_rivals);
    unsigned first = pick_file(rng);
    struct rival rivals[RIVALS_MAX];
    int64_t begin_ns = now_ns();
    unsigned refused = N_FILES;
    uint64_t size = 0;

    assert(n <= RIVALS_MAX);
    for (unsigned i = 0; i < n; i++) {
        rivals[i] = (struct rival){ .file = (first + i) % GRANTED,
                                    .rng = { rng_next(rng) },
                                    .pieces_max = 2 * MIB_PIECES / n };
        (void)thread_start(nullptr, "rival", run_rival, &rivals[i]);
    }
    for (struct rival *rival = rivals; rival < rivals + n; rival++) {
        while (!rival->has_ended) {
            (void)thread_wait(&rival->ended, NEVER);
        }
        size += rival->size;
        refused = rival->is_refused ? rival->file : refused;
    }
    if (refused == N_FILES) {
        report_count("full.stored%s", n > 1 ? "_together" : "");
        return;
    }
    accounts_check_refusal(NEED_BLOCKS, size, begin_ns);
    for (const struct rival *rival = rivals; rival < rivals + n; rival++) {
        if (rival->is_refused && rival->file != refused) {
            pieces_remove(rival->file);
        }
    }
    give_up(refused, rng);
}

/* The move goes on during the next steps. */
static void move_slots(void)
{
    static unsigned n_begun;

    if (sim_cluster.n_shards > 1 && choose_flag("full.moves_slots", 60) &&
        gabion_run(SETTLE_NS, "shards move 1-%u %u --no-wait", N_SLOTS - 1,
                   n_begun % sim_cluster.n_shards)
                ->status == 0) {
        report_count("full.moves_of_slots");
        n_begun++;
    }
}

/* Shard 0 gets files whose objects belong to shard 1, and their move back
 * stalls. Meanwhile another program takes the free space, so that a writer
 * soon has to wait. Faults are held. */
static void stall_move(struct rng *rng)
{
    const struct sim_node *nodes = sim_cluster.nodes;
    uint64_t taken[NODES_MAX] = {};

    (void)gabion_require(SETTLE_NS, "shards move 1-%u 1", N_SLOTS - 1);
    grow(rng);
    (void)gabion_require(SETTLE_NS, "shards move 1-%u 0", N_SLOTS - 1);
    overwrite_files(rng);
    mishaps_release();
    mishaps_mute(1);
    (void)gabion_require(SETTLE_NS, "shards move 1-%u 1 --no-wait",
                         N_SLOTS - 1);
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        uint64_t available = disk_available(nodes[i].disk);

        taken[i] = available - MIN(available, reserve);
        disk_leave(nodes[i].disk, available - taken[i]);
    }
    while (append(FLOOD, rng) && mishaps_is_mute(1, true)) {
        mishaps_mute(1);
    }
    give_up(FLOOD, rng);
    mishaps_hold();
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        disk_leave(nodes[i].disk, disk_available(nodes[i].disk) + taken[i]);
    }
    report_count("full.stalled_moves");
}

/* A burst leaves the cleaner no time to work unasked. */
static void overwrite(struct rng *rng)
{
    if (rng_one_in(rng, 3)) {
        move_slots();
    }
    for (int64_t n = rng_scale(rng, 1, 8); n > 0; n--) {
        overwrite_files(rng);
    }
}

static void preallocate(struct rng *rng)
{
    unsigned length =
        (unsigned)rng_scale(rng, MIB_PIECES, 6 * (int64_t)MIB_PIECES);
    int64_t begin_ns;

    pieces_remove(GRANTED);
    accounts_note_grant();
    begin_ns = now_ns();
    if (!pieces_preallocate(GRANTED, length, rng)) {
        accounts_check_refusal(NEED_GRANT, (uint64_t)length * PIECE_SIZE,
                               begin_ns);
        pieces_remove(GRANTED);
    }
}

static void flood(struct rng *rng)
{
    if (rng_one_in(rng, 2)) {
        preallocate(rng);
    }
    while (append(FLOOD, rng)) {
        if ((uint64_t)pieces_length(FLOOD) * PIECE_SIZE > 3 * room / 2) {
            sim_fail("more is stored than fits", "%u pieces",
                     pieces_length(FLOOD));
        }
    }
    give_up(FLOOD, rng);
}

static void clone_file(struct rng *rng)
{
    unsigned file = pick_file(rng);
    unsigned original = pick_file(rng);
    int64_t begin_ns;

    pieces_remove(file);
    begin_ns = now_ns();
    if (pieces_length(original) > 0 && !pieces_clone(file, original, rng)) {
        accounts_check_refusal(NEED_BLOCKS, 0, begin_ns);
        give_up(file, rng);
    }
}

static void move_or_count(struct rng *rng)
{
    if (has_tiers && rng_one_in(rng, 2)) {
        (void)gabion_run(SETTLE_NS, "tier /d --%s",
                         rng_one_in(rng, 2) ? "hot" : "cold");
    } else {
        accounts_check_sums();
    }
}

/* ------------------------------------------------------------------ the run */

static void form_cluster(void)
{
    unsigned n = has_tiers ? 6 : (unsigned)choose("full.nodes", 3, 6);
    unsigned m = n == 3 ? 1 : 2;
    unsigned k = has_tiers ? 2 : n - m;
    uint64_t capacity = CAPACITY / k;
    struct layout layout = { has_tiers ? 2 : 1, k, 0, capacity / 100 };

    /* With the default, no orphan is deleted while the writers run. */
    if (choose_flag("full.keeps_orphans", 75)) {
        choice_preset("setting.orphan_after", 3600);
    }
    choice_preset("shape.m", m);
    choice_preset("shape.k", n - m);
    mishaps_spare_time();
    cluster_form_plain(n, capacity);
    layout.min_write = has_tiers ? 3 : sim_cluster.min_write;
    accounts_init(layout);
    reserve = layout.reserve;
    (void)gabion_require(SETTLE_NS, "config set dead_after 1h");
    pieces_start();
    if (has_tiers) {
        (void)gabion_require(SETTLE_NS, "node class 1 2 3 ssd");
        (void)gabion_require(SETTLE_NS, "node class 4 5 6 hdd");
        (void)gabion_require(SETTLE_NS, "policy /d " TIERS);
    }
    if (has_trash) {
        (void)gabion_require(SETTLE_NS, "trash set /d --keep 1d");
    }
    room = (uint64_t)choose("full.room_mib", 32, 48) * MIB;
    for (unsigned i = 0; i < n; i++) {
        disk_leave(sim_cluster.nodes[i].disk,
                   layout.reserve + (has_tiers && i < 3 ? HEADROOM + 4 * MIB
                                                        : room / layout.k));
    }
    room += has_tiers ? (HEADROOM + 4 * MIB) * layout.k : 0;
    target = room / 100 * (uint64_t)choose("full.percent", 60, 85);
}

static void fail_step(void *)
{
    sim_fail("step in a full cluster does not end", "after %d s",
             (int)(STEP_NS / SECOND));
}

static void renew_bound(void)
{
    static struct timer bound = { .fire = fail_step };

    timer_cancel(&bound);
    timer_set(&bound, now_ns() + STEP_NS);
}

bool full_is_chosen(void)
{
    return choose_flag("run.full",
                       scenario_is_requested() || choices_are_overridden("run.")
                           ? 0
                           : PERCENT);
}

void full_scenario_run(void)
{
    static void (*const steps[])(struct rng * rng) = {
        overwrite,   overwrite,     overwrite,       overwrite,
        overwrite,   overwrite,     overwrite,       overwrite,
        grow,        grow,          preallocate,     preallocate,
        fill_grant,  clone_file,    flood,           flood,
        take_backup, move_or_count, toggle_snapshot,
    };
    struct rng rng = rng_named("full", 0);
    struct lane *lane;

    has_tiers = choose_flag("full.tiers", 15);
    has_trash = choose_flag("full.trash", 25);
    n_rivals = (unsigned)choose("full.rivals", 1, RIVALS_MAX);
    renew_bound();
    form_cluster();
    mishaps_start();
    if (sim_cluster.n_shards > 1 && choose_flag("full.stalls_move", 10)) {
        stall_move(&rng);
    }
    mishaps_release();
    grow(&rng);
    lane = lane_new("full", GAP_NS, now_ns() + STEPS_NS);
    while (lane_next(lane, &rng)) {
        renew_bound();
        PICK(&rng, steps)(&rng);
    }
    mishaps_hold();
    renew_bound();
    accounts_check_sums();
    accounts_check_orphans();
    if (choose_flag("full.rests", 15)) {
        accounts_await_clean();
    }
    pieces_verify();
    for (unsigned i = 0; i < N_FILES; i++) {
        pieces_remove(i);
    }
    release_all();
    accounts_await_empty();
}
