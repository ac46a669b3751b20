/* What os/ tells the simulated filesystems. No function may wait. */
#pragma once

struct machine;
struct process;

/* It ends cleanly. Fail the run if it still has a file of a disk open. */
void files_check_closed(const struct process *process);

/* Its threads are gone. Close its files, and release its locks and mappings. */
void files_end_process(struct process *process);

/* Its processes have ended. */
void files_cut_power(struct machine *machine);
