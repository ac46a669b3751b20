/* The request SYNCFS, which the kernel sends for sync(2) and syncfs(2). */
#include <errno.h>
#include <stdatomic.h>
#include <sys/wait.h>

#include "common/log.h"
#include "fusefs/ops/caller.h"
#include "fusefs/ops/ops.h"

static bool is_own_child(pid_t pid)
{
    siginfo_t unused;

    return pid > 0 &&
           waitid(P_PID, (id_t)pid, &unused, WEXITED | WNOHANG | WNOWAIT) == 0;
}

/* A loss is reported once. sync(2) discards the result, so it does not count.
 */
static bool take_loss(struct ops_context *ops, pid_t caller)
{
    uint64_t n_losses = ops_n_losses(ops);

    return ops->n_losses_reported < n_losses && !ops_is_interrupted() &&
           caller_system_call((uint32_t)caller).kind != SYSTEM_CALL_SYNC &&
           atomic_exchange(&ops->n_losses_reported, n_losses) < n_losses;
}

void ops_syncfs(fuse_req_t req)
{
    const struct fs_caller caller = ops_begin_caller(req);
    int rc = fs_cache_write_all_mapped(caller.client);

    /* Before it detaches a busy mount, this process runs `sync -f` for the
     * mapped pages. The detaching must not wait for the cluster. */
    if (rc == 0 && !is_own_child(caller.pid)) {
        rc = fs_sync(caller.client);
    }
    if (rc != 0) {
        log_warn("sync failed error=\"%s\"", err_text(rc));
    }
    if ((rc == 0 || rc == -EIO) && take_loss(ops_context(req), caller.pid)) {
        rc = -EIO;
    }
    ops_reply_error(req, rc);
}
