/* The lanes of faults. Time is divided into *spells* of a few seconds. A spell
 * is calm, or has its faults on one node, or has them anywhere. The programs
 * thus make progress in spite of several faults a second. */
#pragma once

#include "tests/sim/cluster/admin/action.h"
#include "tests/sim/cluster/admin/cluster.h"
#include "tests/sim/cluster/admin/permit.h"
#include "tests/sim/cluster/mount/mount.h"
#include "tests/sim/cluster/run/report.h"

/* Call both, in this order. The first returns once its faults have ended. */
void faults_disturb_formation(void);
void faults_start(void);

/* In a tolerant run, some faults of nodes are *permanent*: they outlast the
 * other actions, until this call. */
void faults_end_permanent(void);

/* ------------------------------------------------- for the tables of faults */

extern const struct action node_faults[];
extern const struct action blackout_faults[];
extern const struct action mount_faults[];
extern const struct action session_faults[];
extern const struct action network_faults[];
extern const struct action connection_faults[];
extern const struct action disk_faults[];

/* Start the lane of request_faults.c, if the seed has it. */
void request_faults_start(void);

struct sim_node *fault_pick_node(struct rng *rng);
struct mount *fault_pick_mount(struct rng *rng);

/* Most faults are brief. A few outlast sessions and `dead_after`. */
int64_t fault_length_ns(struct rng *rng);

/* Record an event of history.h, and wait for as long as a fault lasts. */
void fault_last(unsigned kinds, const struct machine *machine, struct rng *rng);
void fault_last_on(unsigned kinds,
                   const struct sim_node *node,
                   struct rng *rng);

/* Only wait, for as long as a fault of nodes lasts, or a permanent one. */
void fault_await_end(struct rng *rng);
void fault_await_last_end(void);

/* Pause a process, if possible in the middle of some work. Returns false if it
 * is NULL or has ended. */
bool fault_catch(struct process *process, struct rng *rng);

/* Each of these injects a fault, waits, and ends it. `kinds` is its event. They
 * return whether that was possible. */
bool fault_pause(struct process *process, unsigned kinds, struct rng *rng);
bool fault_cut_power(struct process *process, unsigned kinds, struct rng *rng);
bool fault_step_clock(struct machine *machine, struct rng *rng);
