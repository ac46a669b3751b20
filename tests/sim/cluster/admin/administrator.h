/* The administrator, who runs commands during the faults. Any of them may fail
 * then, and some are killed. Afterwards each change must come to an end. */
#pragma once

#include "tests/sim/cluster/admin/action.h"
#include "tests/sim/cluster/admin/command.h"

/* For a change to complete once there are no faults. */
constexpr int64_t SETTLE_NS = 180 * SECOND;

/* Before the programs start. */
void administrator_prepare(void);

void administrator_start(void);

/* Once the actions have ended and the nodes are up: complete or cancel what was
 * begun, and restore the settings. */
void administrator_finish(void);

/* Turn off and empty the trash of the programs' directory. */
void administrator_end_trash(void);

/* Check that all data with two tiers becomes cold while no program runs. */
void tier_commands_await_cold(void);

/* ------------------------------------------------ for the tables of commands
 */

extern const struct action node_commands[];
extern const struct action setting_commands[];
extern const struct action shard_commands[];
extern const struct action inspections[];

/* Whether the cluster may have a node that `sim_cluster` does not list yet. */
bool node_commands_is_adding(void);

/* Options of `gabion node add`, each after a space. The text is static. */
const char *node_commands_draw_options(const struct machine *host,
                                       struct rng *rng);

/* Divide all hosts among a few zones, with one command for each. If `attend` is
 * not NULL, it waits for them. Returns whether all have succeeded. */
bool node_commands_set_zones(struct rng *rng,
                             bool (*attend)(struct process *command,
                                            struct rng *rng));

void node_commands_finish(void);
void setting_commands_prepare(void);
void setting_commands_finish(void);
void setting_commands_restore_default(void);
void shard_commands_finish(void);
void tier_commands_prepare(void);
void tier_commands_start(int64_t gap_ns);

/* Give the class that a tier names all nodes, so that any may leave. */
void tier_commands_finish(void);

/* Set a policy of the programs' directory. */
bool setting_commands_set_policy(struct rng *rng);

/* Wait for a started command, or kill it at some point. Returns whether it has
 * exited with 0. The second function also records an EVENT_CHANGE. */
bool administrator_attend(struct process *command, struct rng *rng);
bool administrator_change(struct process *command, struct rng *rng);
