/* The scenario of a cluster with SSDs and hard disks, which fill up. */
#pragma once

/* The choice `run.classes`. It is false by default if an override concerns the
 * ordinary scenario. */
bool classes_are_chosen(void);

void classes_scenario_run(void);
