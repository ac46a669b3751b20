/* The programs that `gabion server` runs. */
#pragma once

#include "ctl/server/children.h"
#include "ctl/server/server_disks.h"

/* Execute the node of a disk. Returns an exit status if that fails. */
int server_programs_exec_node(const struct server_disks *disks,
                              const struct server_disk *disk);

/* The children that serve users. They borrow `disks`. */
struct child server_programs_gateway(struct server_disks *disks);
struct child server_programs_dashboard(struct server_disks *disks);
struct child server_programs_notifier(struct server_disks *disks);

/* Run gabion-storaged with the arguments `words`, which end with NULL, and wait
 * for it. Its stdout goes to the descriptor `output`, or nowhere if that is -1.
 * Errors: -ECHILD it has failed, and `msg` has its last line */
MUST_CHECK int server_programs_run_tool(const char *const *words,
                                        int output,
                                        struct errmsg *msg);
