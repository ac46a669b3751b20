/* A *lane* is the sequence of steps of one actor: the calls of a program, the
 * commands of the administrator, or faults. The earliest time and the random
 * numbers of a step depend only on the seed, the lane and its index. Any subset
 * of the steps is therefore a valid run, which is how a failure is reduced. */
#pragma once

#include <stdio.h>

#include "tests/sim/cluster/run/seed.h"

struct lane;

/* Steps come in bursts, on average `gap_ns` apart, from now until `end_ns`.
 * `name` is copied. It is unique, and has no space or "=". */
struct lane *lane_new(const char *name, int64_t gap_ns, int64_t end_ns);

/* Wait until the next step is due. Returns false once the lane has ended. A
 * step makes all its decisions with `*ret_rng`, and must make sense whichever
 * steps have run before it. */
bool lane_next(struct lane *lane, struct rng *ret_rng);

/* Keep only these steps of a lane: "NAME=0-5,9". The text is borrowed. */
void lane_keep(const char *text);

/* Print how far each lane has come. */
void lanes_print(FILE *file);
