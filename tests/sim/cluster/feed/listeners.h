/* Listeners to the feed of changes: the real `gabion watch`, each on its own
 * machine. Call these functions in this order. They do nothing in a seed
 * without listeners, and end the run if a check fails. */
#pragma once

struct mount;

/* Start them, while nothing changes and there are no faults. */
void listeners_prepare(void);

/* Start the lane of their own faults. */
void listeners_disturb(void);

/* Kill them. From now on they run only with --once. */
void listeners_stop(void);

/* Before the mounts are unmounted: let them answer the shards' questions. */
void listeners_await_closes(void);

void listeners_catch_up(void);

/* The metadata has been restored, which each must notice. */
void listeners_expect_gap(void);

/* Compare their events with the model, and with the tree that `mount` shows. */
void listeners_verify(struct mount *mount);

/* Read the events of the final removal, and compare them with the tree. */
void listeners_verify_removal(struct mount *mount);
