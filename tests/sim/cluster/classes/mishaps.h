/* Faults for the scenarios of nearly full clusters: crashes, power cuts,
 * pauses, changes of leaders, outages of one or two nodes, and brief faults of
 * links, connections and disks. None destroys synced data, and all end, so a
 * hard mount must hide them. */
#pragma once

/* Call before the cluster is formed. Most seeds then avoid the choices that
 * take much CPU time, such as small blocks, in favour of more faults. */
void mishaps_spare_time(void);

/* Start the lanes. They begin with one hold. */
void mishaps_start(void);

/* Faults begin only between these calls and for a moment afterwards, so that
 * they hit that work or the jobs that it causes. The calls nest. */
void mishaps_begin_work(void);
void mishaps_end_work(void);

/* End all faults, begin no further one, and wait until all nodes are up. Holds
 * nest. */
void mishaps_hold(void);
void mishaps_release(void);
