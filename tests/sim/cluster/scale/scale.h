/* A scenario with many nodes, which bounds what each of them costs: see
 * docs/simulation.md. */
#pragma once

#include <stdint.h>

/* Override the seed's choices. The cluster has `n_nodes` once one is added. */
void scale_choose(int64_t n_nodes);
bool scale_is_chosen(void);

void scale_run(void);
