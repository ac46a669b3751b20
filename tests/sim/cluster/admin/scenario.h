/* The course of a run. */
#pragma once

/* Returns if all checks have passed. */
void scenario_run(void);

/* Whether an override concerns this scenario, so that no other should run. */
bool scenario_is_requested(void);
