/* The tasks that make a second disk a mirror of the first (server_tasks.h). */
#pragma once

#include "ctl/server/server_task_view.h"

task_condition_fn task_can_mirror;

/* TASK_MIRROR and TASK_COMPLETE_MIRROR. Errors are described in `msg`. */
MUST_CHECK int task_make_mirror(struct task *task, struct errmsg *msg);
MUST_CHECK int task_complete_mirror(struct task *task, struct errmsg *msg);
