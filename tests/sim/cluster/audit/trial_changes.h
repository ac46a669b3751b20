/* The changes of the cluster map that a trial begins. None is completed or
 * undone, so they are only for a branch. */
#pragma once

#include "tests/sim/cluster/admin/cluster.h"
#include "tests/sim/cluster/run/seed.h"

/* For a command of a trial, and for a promise. */
constexpr int64_t TRIAL_PATIENCE_NS = 8 * SECOND;
constexpr int64_t TRIAL_POLL_NS = 700 * MILLISECOND;

/* Run one of all the commands that change the map, for `subject` if it needs a
 * node. Returns the name of the change, or NULL if the cluster refuses it. */
const char *trial_change_any(const struct sim_node *subject, struct rng *rng);

/* Drain the node, and add another one if that is needed. Returns whether the
 * drain has begun. */
bool trial_change_drain(const struct sim_node *node, struct rng *rng);

/* Repeat `gabion node VERB ID` until it succeeds. Returns whether it has. */
bool trial_change_insist(const char *verb, const struct sim_node *node);
