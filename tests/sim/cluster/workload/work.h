/* The programs that use the filesystem, and the checks of their results. Call
 * these functions in this order, from the simulation's own threads. Each ends
 * the run if a check fails. */
#pragma once

#include <stdint.h>

struct mount;

/* All files of the programs are below this directory. The administrator may
 * give it policies, a trash and a quota that is never reached. Snapshots whose
 * names begin with "work" belong to the programs. */
#define WORK_DIRECTORY "/work"

/* Create WORK_DIRECTORY and the first files. The mounts must have been started,
 * and no fault yet. */
void work_prepare(void);

/* Start programs on all mounts and gateways. They begin no step after
 * `end_ns`. */
void work_start(int64_t end_ns);

/* Once any faults that are left are within the tolerance: wait until the
 * programs have closed their files, and check that calls succeed again on every
 * mount. Both have a bound. */
void work_finish(void);

/* Read every name, file and snapshot through `mount`, and compare them with the
 * model. This may be repeated. */
void work_verify(struct mount *mount);

/* Delete the programs' snapshots and everything below WORK_DIRECTORY. The trash
 * is left to the caller. */
void work_remove(struct mount *mount);
