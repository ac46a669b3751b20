/* The scenario of background moves in a cluster that is nearly full. */
#pragma once

/* The choice `run.moves`. It is false by default if an override concerns
 * another scenario. */
bool moves_are_chosen(void);

void moves_scenario_run(void);
