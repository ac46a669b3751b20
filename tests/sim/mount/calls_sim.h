/* Faults of the network between one simulated mount and shards_sim.h. */
#pragma once

#include "client/meta/meta_client.h"

enum calls_sim_fault {
    CALLS_SIM_NONE,
    CALLS_SIM_LOSE_COMMITS, /* no CommitWrites arrives */
    CALLS_SIM_LOSE_RESULTS, /* ops are applied, but their replies are lost */
    CALLS_SIM_LOSE_COMMIT_RESULTS, /* the same, only for CommitWrites */
    CALLS_SIM_PARTITION,         /* nothing arrives; the session will expire */
    CALLS_SIM_SQUASH,            /* Op.ignores_flags is cleared */
    CALLS_SIM_SQUASH_LOSE_LINKS, /* also, no Link arrives on its own */
};

/* Replaces the previous fault, of whichever client. */
void calls_sim_set_fault(const struct meta_client *client,
                         enum calls_sim_fault fault);
