/* The scenario of overwrites and preallocations in a nearly full cluster. */
#pragma once

/* The choice `run.full`. It is false by default if an override concerns another
 * scenario. */
bool full_is_chosen(void);

void full_scenario_run(void);
