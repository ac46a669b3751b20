/* Encrypts a master secret of S3 that is stored in the clear, as by release
 * 0.6.0 or by a leader on another host. The replicas then purge their files of
 * it (storaged/meta/db/meta_purge.h). */
#pragma once

#include "ctl/server/server_task_view.h"

/* TASK_SEAL_MASTER. It waits for the feature level, however long that takes.
 * Errors are described in `msg`. */
MUST_CHECK int task_seal_master(struct task *task, struct errmsg *msg);
