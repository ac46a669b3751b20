/* The scenario of one machine that runs the real `gabion server`. */
#pragma once

/* The choice `run.server`. No seed makes it if an override concerns the
 * ordinary scenario. */
bool server_is_chosen(void);

void server_scenario_run(void);
