/* A scenario without faults that counts and bounds what everyday patterns of
 * system calls cost a mount: see docs/simulation.md. */
#pragma once

/* Override the seed's choices with those of an ordinary, fast cluster. */
void patterns_fix_choices(void);

/* Run the patterns whose "NAME/SITUATION" matches, as for fnmatch(3). */
void patterns_run(const char *wanted);
