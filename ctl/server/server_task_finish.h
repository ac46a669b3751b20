/* The last task of a server's start (server_tasks.h). */
#pragma once

#include "ctl/server/server_task_view.h"

/* TASK_FINISH. Errors are described in `msg`. */
MUST_CHECK int task_finish(struct task *task, struct errmsg *msg);

/* TASK_FIND_REMOVED. Returns 0. */
int task_find_removed(struct task *task, struct errmsg *msg);
