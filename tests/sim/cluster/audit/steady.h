/* Progress under conditions that last. Brief faults hide a job that is stuck or
 * starved, because each election starts it again. So here the seed chooses
 * conditions that do not change: a node that is down, slow disks or links, and
 * busy writers. Some files are then damaged at random, also beyond their
 * tolerance, and some are removed. Within a bound, and while the conditions
 * last:
 *
 * - each damaged block that a reader, fsck or scrub has met is rebuilt, if its
 *   stripe has enough others;
 * - the blocks of the removed files are deleted;
 * - files with enough blocks have their right content. */
#pragma once

/* No other file may still be needed, because blocks share sectors. */
void steady_check(void);
