/* A *branch* is a copy of the whole simulation, made by fork(2). It can destroy
 * anything to see what would happen, and the run then continues unharmed. */
#pragma once

/* Call `run` in a branch, which takes no simulated time for the caller. A check
 * that fails in the branch fails the run. `run` returns a short text that
 * describes the outcome, which is counted as "`name`.OUTCOME".
 *
 * The simulation's own threads stand still in the branch, except for the caller
 * and those whose names are in `spared`. That list ends with NULL. Paused
 * processes continue. */
void branch_run(const char *name,
                const char *const *spared,
                const char *(*run)(void *context),
                void *context);
