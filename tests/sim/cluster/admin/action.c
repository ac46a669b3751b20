#include "tests/sim/cluster/admin/action.h"

#include <stdlib.h>
#include <sys/param.h>

#include "tests/sim/cluster/os/thread.h"
#include "tests/sim/cluster/run/lane.h"
#include "tests/sim/cluster/run/report.h"

struct step {
    const struct action *action; /* borrowed */
    struct rng rng;
};

static int64_t actions_end_ns;
static unsigned n_running;
static struct wait_queue finished;

void actions_init(int64_t end_ns)
{
    actions_end_ns = end_ns;
}

int64_t actions_left_ns(void)
{
    return MAX(actions_end_ns - now_ns(), 0);
}

void action_sleep(int64_t ns)
{
    thread_sleep(MIN(ns, actions_left_ns()));
}

static void run_step(void *context)
{
    struct step *step = context;

    if (step->action->run(&step->rng)) {
        report_count("%s", step->action->name);
    }
    free(step);
    n_running--;
    thread_wake_all(&finished);
}

/* `used` has a bit for each action of the seed. A rare action stays rare if the
 * seed has few others, so the result may be NULL. */
static const struct action *draw(const struct action *actions,
                                 unsigned n_actions,
                                 uint64_t used,
                                 struct rng *rng)
{
    struct rng own = { rng_next(rng) };

    for (unsigned i = 0; i < 2 * n_actions; i++) {
        uint64_t index = rng_below(&own, n_actions);

        if (rng_below(&own, 100) < actions[index].weight &&
            (used >> index & 1) != 0) {
            return &actions[index];
        }
    }
    return nullptr;
}

static void run_lane(void *context)
{
    struct action_lane *own = context;
    struct rng rng = rng_named(own->name, UINT64_MAX);
    unsigned n_actions = 0;
    uint64_t used = 0;
    struct lane *lane;

    for (const struct action *a = own->actions; a->name != nullptr; a++) {
        used |= (uint64_t)choose_flag(a->name, a->percent) << n_actions++;
    }
    /* The first burst would otherwise always find an empty filesystem. */
    action_sleep((int64_t)rng_below(&rng, 2 * own->gap_ns));
    lane = lane_new(own->name, own->gap_ns, actions_end_ns);
    while (used != 0 && lane_next(lane, &rng)) {
        const struct action *action = draw(own->actions, n_actions, used, &rng);
        struct step *step;

        if (action == nullptr ||
            (own->is_resting != nullptr && own->is_resting())) {
            continue;
        }
        step = sim_alloc(sizeof *step);
        *step = (struct step){ action, rng };
        n_running++;
        if (own->overlaps) {
            (void)thread_start(nullptr, own->name, run_step, step);
        } else {
            run_step(step);
        }
    }
    free(own);
}

void actions_start(const struct action_lane *lane)
{
    struct action_lane *own = sim_alloc(sizeof *own);

    *own = *lane;
    (void)thread_start(nullptr, lane->name, run_lane, own);
}

void actions_await(void)
{
    thread_sleep(actions_left_ns());
    while (n_running > 0) {
        (void)thread_wait(&finished, NEVER);
    }
}
