/* A cluster has two to four SSDs and as many hard disks. The run takes random
 * steps, one at a time: a class fills up or gets room again, a node fails for a
 * while on the word of status, the metadata grows, or data moves between the
 * tiers. Right after each step the user writes to every directory (user.h).
 *
 * There are no other faults, so the free space and the running nodes decide
 * what each call must return (room.h). */
#include "tests/sim/cluster/classes/classes.h"

#include "tests/sim/cluster/admin/administrator.h"
#include "tests/sim/cluster/admin/scenario.h"
#include "tests/sim/cluster/admin/service.h"
#include "tests/sim/cluster/audit/trial.h"
#include "tests/sim/cluster/audit/verdict.h"
#include "tests/sim/cluster/classes/user.h"
#include "tests/sim/cluster/run/lane.h"

constexpr unsigned PERCENT = 15;

constexpr int64_t GAP_NS = SECOND;
constexpr int64_t STEPS_NS = 50 * SECOND;
constexpr int64_t SPILL_NS = 30 * SECOND;
constexpr int64_t RUN_NS = 1800 * SECOND;

/* For the planner to count a node as failed, or as up again. */
constexpr int64_t NOTICE_NS = 8 * SECOND;

/* For a mount to get a new map, and to use a node that has returned or has
 * space again. */
constexpr int64_t MAP_NS = SECOND;
constexpr int64_t RETURN_NS = 4 * SECOND;

static enum level levels[N_CLASSES];
static const struct sim_node *failed; /* borrowed; NULL: none */
static int64_t noticed_ns;            /* its failure or return */

/* ------------------------------------------------------------------- checks */

/* tiers.md, "A full or failed hot tier". */
static bool must_spill(void)
{
    unsigned n_up = room_count_nodes(CLASS_SSD) -
                    (failed != nullptr && room_class_of(failed) == CLASS_SSD);

    return room_has_nodes(user_tier(CLASS_HDD)) &&
           levels[CLASS_HDD] != LEVEL_FULL &&
           (levels[CLASS_SSD] != LEVEL_ROOMY ||
            n_up <= user_tier(CLASS_SSD)->k);
}

/* verdict_condition */
static char *is_spill_right(const struct claim *claim,
                            const struct sim_census *,
                            void *)
{
    room_refill();
    return claim->classes[CLASS_SSD].is_spilling == must_spill() ||
                   room_is_exhausted() ||
                   (levels[CLASS_HDD] == LEVEL_FULL &&
                    room_may_suffice(user_tier(CLASS_HDD)))
               ? nullptr
               : sim_format("the SSDs must%s spill",
                            must_spill() ? "" : " not");
}

static void check_spilling(struct rng *rng)
{
    (void)thread_wait(nullptr, noticed_ns);
    verdict_await("wrong state of the hot tier", SPILL_NS, is_spill_right,
                  nullptr);
    thread_sleep(MAP_NS);
    /* Full hard disks may gain space at any moment, which resumes spilling. */
    if (!room_is_exhausted() && levels[CLASS_HDD] != LEVEL_FULL) {
        user_check_tier(must_spill(), rng);
    }
}

/* The class is in the lowest bits of the serial, and 1 stands for hard disks
 * (common/object_id.h). Every policy of this scenario names a class. */
static enum sim_class class_of_copy(const struct copy *copy)
{
    return copy->object.serial % 4 == 1 ? CLASS_HDD : CLASS_SSD;
}

/* Check status, and that "a faster class never" takes a block (tiers.md). */
static struct claim check_status(void)
{
    struct claim claim;
    struct sim_census *census = verdict_check(&claim);

    for (size_t i = 0; i < census->copies.n; i++) {
        const struct copy *copy = &census->copies.items[i];

        if (room_class_of(copy->node) > class_of_copy(copy)) {
            sim_fail("block is on a faster class", "%s",
                     counted_describe(sim_census_find(census, copy->object),
                                      copy->stripe));
        }
    }
    sim_census_free(census);
    return claim;
}

/* -------------------------------------------------------------------- steps */

static void set_level(enum sim_class class, enum level level, struct rng *rng)
{
    levels[class] = level;
    room_set_level(class, level, rng);
}

/* Hard disks are larger, so they are full less often. */
static void change_level(struct rng *rng)
{
    if (levels[CLASS_HDD] != LEVEL_ROOMY) {
        set_level(CLASS_HDD, LEVEL_ROOMY, rng);
    } else if (rng_one_in(rng, 6)) {
        set_level(CLASS_HDD, LEVEL_FULL, rng);
    } else {
        set_level(CLASS_SSD, (levels[CLASS_SSD] + 1 + rng_below(rng, 2)) % 3,
                  rng);
    }
    report_count("fault.class_level");
    user_write(rng);
    thread_sleep(RETURN_NS);
    check_spilling(rng);
}

static void bring_back(void)
{
    if (failed != nullptr) {
        service_release(failed);
        failed = nullptr;
        noticed_ns = now_ns() + NOTICE_NS;
    }
    services_await();
}

static void fail_or_bring_back(struct rng *rng)
{
    if (failed != nullptr) {
        bring_back();
        thread_sleep(RETURN_NS);
    } else if (check_status().n_losable[DOMAIN_NODE] > 0) {
        failed = cluster_pick(rng);
        trace(TRACE_STEPS, "fault: node %u is killed", failed->id);
        report_count("fault.class_node_kill");
        service_hold(failed);
        process_kill(failed->process);
        noticed_ns = now_ns() + NOTICE_NS;
    }
}

static void grow_metadata(struct rng *rng)
{
    /* It is costly, and matters only where space is short. */
    bool is_short =
        levels[CLASS_SSD] == LEVEL_FULL || levels[CLASS_HDD] == LEVEL_FULL;

    user_write_small(room_reserve() / (is_short ? 1 : 32), rng);
    user_remove(rng);
}

static void move_data(struct rng *rng)
{
    (void)gabion_run(SPILL_NS, "tier /tiered --%s",
                     rng_one_in(rng, 2) ? "hot" : "cold");
    if (levels[CLASS_SSD] != LEVEL_FULL && levels[CLASS_HDD] != LEVEL_FULL) {
        thread_sleep(rng_scale(rng, 10 * MILLISECOND, 2 * SECOND));
        trial_hold(rng);
    }
}

static void make_room(struct rng *rng)
{
    set_level(CLASS_HDD, LEVEL_ROOMY, rng);
    set_level(CLASS_SSD, LEVEL_ROOMY, rng);
    bring_back();
    (void)gabion_require(SETTLE_NS, "repair");
}

/* failures.md, "Full disks": a follower may fill its disk completely, but the
 * others must go on. The administrator then makes room. */
static void take_step(struct rng *rng)
{
    static void (*const steps[])(struct rng * rng) = {
        change_level,       change_level,       change_level,
        fail_or_bring_back, fail_or_bring_back, fail_or_bring_back,
        fail_or_bring_back, grow_metadata,      grow_metadata,
        grow_metadata,      move_data,          check_spilling,
    };

    PICK(rng, steps)(rng);
    if (room_is_exhausted()) {
        report_count("classes.exhausted");
        user_remove(rng);
        make_room(rng);
    }
    user_write(rng);
}

/* ------------------------------------------------------------------ the run */

static void fail_run(void *)
{
    sim_fail("scenario of classes does not end", "after %d s",
             (int)(RUN_NS / SECOND));
}

bool classes_are_chosen(void)
{
    return choose_flag("run.classes", scenario_is_requested() ? 0 : PERCENT);
}

void classes_scenario_run(void)
{
    static struct timer bound = { .fire = fail_run };
    struct rng rng = rng_named("classes", 0);
    struct lane *lane;

    timer_set(&bound, RUN_NS);
    room_form_cluster();
    user_start();
    (void)gabion_require(SETTLE_NS, "rebalance");
    (void)check_status();
    lane = lane_new("classes", GAP_NS, now_ns() + STEPS_NS);
    while (lane_next(lane, &rng)) {
        take_step(&rng);
    }
    make_room(&rng);
    check_spilling(&rng);
    (void)check_status();
    user_verify();
}
