#include "tests/sim/cluster/workload/errors.h"

#include <errno.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/cluster.h"
#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/workload/contact.h"

/* The leases of a dead mount last for 15 s, and longer after an election. */
#define AFTERMATH_NS (30 * SECOND)

#define DELAYS (EVENT_ANY_FAULT & ~EVENT_CLOCK)

/* A client may end its retries this much early, or notice a fault late. */
#define SLACK_NS SECOND

/* A descriptor that can write also reports earlier errors of writeback
 * (durability.md, "Errors of writeback"). */
static bool is_writer(const struct handle *handle)
{
    return handle != NULL && (handle->flags & O_ACCMODE) != O_RDONLY;
}

static int64_t earliest_cause_ns(const struct call *call,
                                 const struct handle *handle)
{
    return is_writer(handle) ? 0 : call->begin_ns - AFTERMATH_NS;
}

static bool follows(unsigned kinds,
                    const struct call *call,
                    const struct handle *handle)
{
    return events_between(kinds, NULL, earliest_cause_ns(call, handle),
                          now_ns());
}

/* mount.md, "Timeouts and `hard`". A call fails before its own time is over
 * only if it depends on an older block transfer, which an outage has held up.
 */
static bool may_time_out(const struct call *call, const struct handle *handle)
{
    const struct mount_options *options = &call->mount->options;
    int64_t first_try_ns = now_ns() - options->timeout_ns + SLACK_NS;

    if (options->hard) {
        return false;
    }
    return call->begin_ns <= first_try_ns
               ? follows(DELAYS, call, handle)
               : events_between(EVENT_OUTAGE, NULL,
                                earliest_cause_ns(call, handle), first_try_ns);
}

/* durability.md, "Overwrites". Nodes that are only down, slow or cut off lose
 * no blocks. A rename reports the loss of any age in the file that it moves. */
static bool may_lack_blocks(const struct call *call,
                            const struct handle *handle)
{
    return follows(EVENT_NODE_POWER | EVENT_DAMAGE, call, handle) ||
           (call->is_change &&
            events_between(EVENT_NODE_POWER, NULL, 0, now_ns())) ||
           (handle != NULL && handle->inode != NULL &&
            calls_may_be_unreadable(handle->inode));
}

/* durability.md, "Errors of writeback": data that was refused or has timed out
 * may be discarded. So may data whose blocks have become orphans
 * (design/repair.md). */
static bool may_report_discard(const struct call *call,
                               const struct handle *handle)
{
    int64_t limit_ns =
        MIN(call->mount->options.timeout_ns, sim_cluster.orphan_after_ns) -
        SLACK_NS;

    if (handle == NULL && !call->is_change) {
        return false;
    }
    return follows(EVENT_DISK_FULL, call, handle) ||
           (follows(EVENT_OUTAGE, call, handle) &&
            ((call->is_change && now_ns() - call->begin_ns >= limit_ns) ||
             calls_were_held_up(call, handle != NULL ? handle->inode : NULL,
                                limit_ns)));
}

bool error_is_allowed(const struct call *call,
                      const struct handle *handle,
                      int rc)
{
    const struct mount *mount = call->mount;
    int64_t since_ns = handle != NULL ? handle->opened_ns : call->begin_ns;

    switch (-rc) {
    case ENOTCONN: /* mount.md, "After a crash" */
        return !mount->is_up || mount->lost_ns >= since_ns ||
               follows(EVENT_MOUNT_DOWN, call, NULL) ||
               (mount->n_respawns > 0 && follows(DELAYS, call, NULL));
    case ENOSPC: /* failures.md, "Full disks" */
        return follows(EVENT_DISK_FULL, call, handle);
    case ETIMEDOUT:
        return may_time_out(call, handle);
    case EHOSTUNREACH: /* client/api/fs_whole.h */
        return mount->kind == MOUNT_GATEWAY && may_time_out(call, handle);
    case ESTALE: /* durability.md, "Conflicts after a pause" */
    case ENOENT:
        return handle != NULL && contact_may_have_expired(mount, since_ns);
    case EACCES: /* clients.md, "Evicting a mount" */
        return events_between(EVENT_EVICTION, mount->machine, since_ns,
                              now_ns());
    case EIO: /* durability.md, "Conflicts after a pause" and "Expired locks" */
        return contact_may_have_expired(
                   mount, is_writer(handle) ? 0 : since_ns - AFTERMATH_NS) ||
               may_lack_blocks(call, handle) ||
               may_report_discard(call, handle);
    default:
        return false;
    }
}

bool error_may_be_hidden(const struct call *call, const struct handle *handle)
{
    static const int errors[] = { ENOTCONN, ENOSPC, ETIMEDOUT, EIO };

    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        if (error_is_allowed(call, handle, -errors[i])) {
            return true;
        }
    }
    return false;
}
