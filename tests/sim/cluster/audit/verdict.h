/* Checks each claim of `gabion status` against the disks. */
#pragma once

#include "tests/sim/cluster/audit/census.h"

/* Run the command, and end the run if a claim is false. Returns the census from
 * just before it, which the caller frees. */
struct sim_census *verdict_check(struct claim *ret_claim);

/* The nodes on which status may count a block of the object that is not there.
 * "A block that is lost between its write and the commit of its object is found
 * by a second search [...] or else by the daily search" (design/integrity.md).
 */
unsigned verdict_find_excused(const struct counted *object);

/* A condition returns NULL if it holds, or else a new string that says why not.
 */
typedef char *verdict_condition(const struct claim *claim,
                                const struct sim_census *census,
                                void *context);

/* Repeat verdict_check(), ever more rarely, until the condition holds. After
 * `limit_ns` the run fails with `check`. */
void verdict_await(const char *check,
                   int64_t limit_ns,
                   verdict_condition *condition,
                   void *context);
