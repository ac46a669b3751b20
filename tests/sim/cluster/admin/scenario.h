/* The course of a run. */
#pragma once

/* Returns if all checks have passed. */
void scenario_run(void);
