/* The disk space of the shards of shards_sim.h. */
#pragma once

#include <stdint.h>

#include "proto/metadata.pb-c.h"

enum space_sim_state {
    SPACE_SIM_AMPLE,
    SPACE_SIM_FULL,       /* no new grants; only granted ops are accepted */
    SPACE_SIM_NO_HISTORY, /* full, and a snapshot makes removals need space */
    SPACE_SIM_ERRATIC,    /* grants, but refuses any op or message that adds, at
                             random */
    SPACE_SIM_NO_COMMITS, /* grants, but refuses every message with data */
};

void space_sim_set(enum space_sim_state state);

/* The grant for a reply. */
uint64_t space_sim_grant(bool is_wanted);

/* Whether to refuse the whole message with ENOSPC; whether one op. */
bool space_sim_refuses(const Gabion__SubmitRequest *request);
bool space_sim_refuses_op(const Gabion__Op *op);
