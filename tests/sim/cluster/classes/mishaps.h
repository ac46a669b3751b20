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

/* For two minutes from now, let a shard reply as if it had no leader to the
 * calls that a move of slots needs, and in some seeds to MakeRoom. Mounts keep
 * their sessions, and no other fault begins. Faults must not be held. */
void mishaps_mute(unsigned shard);

/* Whether that fault lasts, and hits such a call. */
bool mishaps_is_mute(unsigned shard, bool is_for_move);

/* End all faults, begin no further one, and wait until all nodes are up. Holds
 * nest. */
void mishaps_hold(void);
void mishaps_release(void);
