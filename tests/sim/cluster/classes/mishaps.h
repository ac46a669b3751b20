/* Faults of the nodes for the scenarios of nearly full clusters: crashes, power
 * cuts, pauses, changes of leaders, and outages of one or two nodes. None
 * destroys synced data, and all end, so a hard mount must hide them. */
#pragma once

/* Start the lane. It begins with one hold. */
void mishaps_start(void);

/* Work is about to begin. Faults wait a while for this call, so that they hit
 * that work. */
void mishaps_note_work(void);

/* Begin no further fault, and wait until all nodes are up. Holds nest. */
void mishaps_hold(void);
void mishaps_release(void);
