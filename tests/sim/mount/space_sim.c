#include "tests/sim/mount/space_sim.h"

#include "storaged/meta/session/space_grants.h"
#include "tests/sim/mount/thread_sim.h"

static enum space_sim_state current;

void space_sim_set(enum space_sim_state state)
{
    current = state;
}

uint64_t space_sim_grant(bool is_wanted)
{
    return is_wanted && current != SPACE_SIM_FULL &&
                   current != SPACE_SIM_NO_HISTORY
               ? SPACE_GRANT_MAX
               : 0;
}

static bool adds_name(const Gabion__Op *op)
{
    return op->body_case == GABION__OP__BODY_CREATE ||
           op->body_case == GABION__OP__BODY_LINK;
}

static bool adds_data(const Gabion__Op *op)
{
    bool adds = false;

    for (size_t i = 0; op->body_case == GABION__OP__BODY_COMMIT_WRITES &&
                       i < op->commit_writes->n_file;
         i++) {
        adds = adds || op->commit_writes->file[i]->n_extent > 0;
    }
    return adds;
}

bool space_sim_refuses(const Gabion__SubmitRequest *request)
{
    bool refuses = false;

    for (size_t i = 0; i < request->n_op && !refuses; i++) {
        const Gabion__Op *op = request->op[i];

        if (current == SPACE_SIM_NO_COMMITS) {
            refuses = adds_data(op);
        } else if (current == SPACE_SIM_NO_HISTORY) {
            refuses =
                op->body_case == GABION__OP__BODY_UNLINK && !op->is_granted;
        } else if (op->body_case == GABION__OP__BODY_LOCK_FILE) {
            refuses = current == SPACE_SIM_FULL && op->lock_file->type != 0 &&
                      !op->is_granted;
        } else if (adds_name(op) || adds_data(op)) {
            refuses =
                (current == SPACE_SIM_FULL && !op->is_granted) ||
                (current == SPACE_SIM_ERRATIC && thread_sim_random(4) == 0);
        }
    }
    return refuses;
}

bool space_sim_refuses_op(const Gabion__Op *op)
{
    return current == SPACE_SIM_ERRATIC && adds_name(op) &&
           thread_sim_random(4) == 0;
}
