/* What os/ tells the simulated filesystems. Neither function may wait. */
#pragma once

struct machine;
struct process;

/* Its threads are gone. Close its files, and release its locks and mappings. */
void files_end_process(struct process *process);

/* Its processes have ended. */
void files_cut_power(struct machine *machine);
