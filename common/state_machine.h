/* State machines whose transitions are checked against a table.
 *
 * The user defines an enum of at most 32 states, of which 0 is the initial one,
 * and a constant struct state_machine. Each object stores only its state, and
 * changes it with state_move(). The user provides any locking. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include "common/log.h"

constexpr unsigned STATES_MAX = 32;

/* A set with one state. Sets are joined with `|`. */
#define STATE_BIT(state) (UINT32_C(1) << (state))

/* A value of a machine's enum. */
typedef uint8_t state_id;

struct state_rule {
    const char *name;
    /* The states that may follow. A state follows itself only if it is listed.
     */
    uint32_t next;
};

struct state_machine {
    const char *name;
    struct state_rule states[STATES_MAX];
};

static inline bool state_is_in(state_id state, uint32_t set)
{
    return state < STATES_MAX && (STATE_BIT(state) & set) != 0;
}

static inline const char *state_name(const struct state_machine *machine,
                                     state_id state)
{
    return state < STATES_MAX && machine->states[state].name != nullptr
               ? machine->states[state].name
               : "invalid";
}

static inline bool state_can_move(const struct state_machine *machine,
                                  state_id from,
                                  state_id to)
{
    return from < STATES_MAX && state_is_in(to, machine->states[from].next);
}

/* Set `*state` to `to`. A transition that the table lacks is a bug: it is
 * logged, and the process aborts. */
static inline void state_move(const struct state_machine *machine,
                              state_id *state,
                              state_id to)
{
    if (!state_can_move(machine, *state, to)) {
        log_error("invalid transition machine=%s from=%s to=%s", machine->name,
                  state_name(machine, *state), state_name(machine, to));
        abort();
    }
    *state = to;
}

/* As state_move(), for a state that other threads read without the lock. */
static inline void state_move_atomic(const struct state_machine *machine,
                                     _Atomic state_id *state,
                                     state_id to)
{
    state_id moved = *state;

    state_move(machine, &moved, to);
    *state = moved;
}
