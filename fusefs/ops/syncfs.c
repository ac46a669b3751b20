/* The request SYNCFS, which the kernel sends for sync(2) and syncfs(2), and the
 * visits of fusefs/ops/sync_gate.h, which take its place elsewhere. */
#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/wait.h>

#include "common/clock.h"
#include "common/log.h"
#include "fusefs/ops/caller.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/sync_gate.h"

#include "client/ledger/ledger_journal.h"

/* How long a commit is awaited in any case. An outage may concern only shards
 * and nodes that the changes do not need. */
constexpr int ATTEMPT_MS = 2000;

constexpr int POLL_MS = 250;

/* `gate` is NULL unless this is for a visit. */
static int make_durable(struct ops_context *ops,
                        struct sync_gate *gate,
                        struct errmsg *msg)
{
    int64_t attempt_ms = clock_mono_ms() + ATTEMPT_MS;
    uint64_t ticket;
    int rc = saver_request(&ops->saver, SAVE_ALL, &ticket);

    for (rc = rc != 0 ? rc : -EINPROGRESS; rc == -EINPROGRESS;) {
        rc = saver_await(&ops->saver, SAVE_ALL, ticket,
                         clock_mono_ms() + POLL_MS, msg);
        bool is_overdue = rc == -EINPROGRESS && clock_mono_ms() >= attempt_ms;

        if (((is_overdue && ops->is_cut_off) || rc == -ETIMEDOUT ||
             rc == -EHOSTUNREACH) &&
            ledger_sync_journal(ops->ledger) == 0) {
            rc = 0;
        } else if ((is_overdue && ops_is_interrupted()) ||
                   (rc == -EINPROGRESS && gate != nullptr &&
                    sync_gate_is_closing(gate))) {
            rc = -EINTR;
        }
    }
    if (rc != 0 && msg->text[0] == '\0') {
        errmsg_set(msg, "%s", err_text(rc));
    }
    return rc;
}

int ops_make_durable(struct ops_context *ops, struct errmsg *msg)
{
    return make_durable(ops, nullptr, msg);
}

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

/* Most visits are not for a sync, so they drop pages only as a last resort. */
static int write_mapped(const struct ops_context *ops)
{
    struct sync_gate *gate = ops->channel.gate;
    uint64_t *inos;
    size_t n;
    int rc = fs_cache_list_stored(ops->client, &inos, &n);

    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = sync_gate_flush(gate, inos[i]);
        rc = fs_cache_may_be_mapped(ops->client, inos[i]) ? rc : 0;
    }
    free(inos);
    return rc != 0 && !sync_gate_is_closing(gate)
               ? fs_cache_write_all_mapped(ops->client)
               : 0;
}

/* The kernel discards the result of a visit. The journal therefore takes what
 * the cluster refuses (S2). */
static void serve_visit(fuse_req_t req)
{
    struct ops_context *ops = ops_context(req);
    struct sync_gate *gate = ops->channel.gate;

    if (sync_gate_begin_visit(gate)) {
        (void)ops_begin(req);
        int rc = write_mapped(ops);

        rc = rc != 0 ? rc : make_durable(ops, gate, &(struct errmsg){ "" });
        if (rc != 0 && rc != -EINTR && ledger_sync_journal(ops->ledger) != 0) {
            log_warn("sync failed error=\"%s\"", err_text(rc));
        }
    }
    (void)fuse_reply_attr(ops_end(req), &(struct stat){ .st_mode = S_IFREG },
                          0);
    sync_gate_end_visit(gate);
}

static void serve_syncfs(fuse_req_t req)
{
    const struct fs_caller caller = ops_begin_caller(req);
    int rc = fs_cache_write_all_mapped(caller.client);

    /* Before it detaches a busy mount, this process runs `sync -f` for the
     * mapped pages. The detaching must not wait for the cluster. */
    if (rc == 0 && !is_own_child(caller.pid)) {
        rc = ops_make_durable(ops_context(req), &(struct errmsg){ "" });
    }
    if (rc != 0) {
        log_warn("sync failed error=\"%s\"", err_text(rc));
    }
    if ((rc == 0 || rc == -EIO) && take_loss(ops_context(req), caller.pid)) {
        rc = -EIO;
    }
    ops_reply_error(req, rc);
}

void ops_syncfs(fuse_req_t req)
{
    (sync_gate_is_visit() ? serve_visit : serve_syncfs)(req);
}
