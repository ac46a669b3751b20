/* Plants the TXN_PLANT_* bugs in the transaction coordinator. The linker's
 * --wrap option routes the coordinator's calls through these functions. */
#include "storaged/meta/txn/txn_internal.h"
#include "tests/sim/shard/shard_sim_world.h"

/* NOLINTBEGIN(readability-identifier-naming) */
__typeof__(txn_plan) __real_txn_plan, __wrap_txn_plan;
__typeof__(txn_run) __real_txn_run, __wrap_txn_run;
/* NOLINTEND(readability-identifier-naming) */

static bool is_planted(unsigned bug)
{
    return (sim_world->options.coordinator_plants & bug) != 0;
}

/* Remove the part that takes the directory-move lock. The cycle check then runs
 * first, because the locks of the other parts could hide the bug. */
static void remove_move_lock(struct txn_plan *plan)
{
    if (plan->last == 0) {
        return;
    }
    plan->n_parts--;
    plan->walk_before = 1;
    for (size_t i = plan->last; i < plan->n_parts; i++) {
        plan->parts[i] = plan->parts[i + 1];
        for (size_t j = 0; j < plan->parts[i].n; j++) {
            plan->parts[i].pointers[j] = &plan->parts[i].steps[j];
        }
    }
    plan->last = 0;
}

enum txn_need __wrap_txn_plan(const Gabion__Op *op,
                              const struct txn_map *map,
                              const struct txn_peeks *facts,
                              Gabion__TxnPeek *ret_peek,
                              struct txn_plan *ret_plan)
{
    enum txn_need need = __real_txn_plan(op, map, facts, ret_peek, ret_plan);

    if (need == TXN_IS_PLANNED && is_planted(TXN_PLANT_NO_MOVES_LOCK)) {
        remove_move_lock(ret_plan);
    }
    if (need == TXN_IS_PLANNED && is_planted(TXN_PLANT_NO_WALK)) {
        ret_plan->n_walks = 0;
    }
    return need;
}

void __wrap_txn_run(struct txn_coordinator *c,
                    struct txn_op *client_op,
                    int64_t now_ms,
                    const Gabion__OpResult *begun)
{
    if (begun != NULL && is_planted(TXN_PLANT_EARLY_ANSWER)) {
        Gabion__OpResult result = *begun;

        c->host->answer(c->context, client_op->cookie, 0,
                        (Gabion__OpResult *[]){ &result }, 1);
        client_op->cookie = NULL;
    }
    __real_txn_run(c, client_op, now_ms, begun);
}
