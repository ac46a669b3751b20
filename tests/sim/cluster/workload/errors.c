#include "tests/sim/cluster/workload/errors.h"

#include <errno.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/cluster.h"
#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/workload/contact.h"
#include "tests/sim/cluster/workload/redundancy.h"

/* The leases of a dead mount last for 15 s, and longer after an election. */
#define AFTERMATH_NS (30 * SECOND)

/* A client may end its retries this much early, or notice a fault late. */
#define SLACK_NS SECOND

static bool is_writer(const struct handle *handle)
{
    return handle != NULL && (handle->flags & O_ACCMODE) != O_RDONLY;
}

/* durability.md, "Errors of writeback": a descriptor that can write also
 * reports older errors of its inode, until an fsync succeeds. */
static int64_t unsynced_cause_ns(const struct call *call,
                                 const struct handle *handle)
{
    return (is_writer(handle) ? handle->synced_ns : call->begin_ns) -
           AFTERMATH_NS;
}

/* The same for an error that also ends when an fsync has reported it. */
static int64_t unreported_cause_ns(const struct call *call,
                                   const struct handle *handle,
                                   int rc)
{
    int64_t from_ns = unsynced_cause_ns(call, handle);

    return is_writer(handle) && handle->reported_error == rc
               ? MAX(from_ns, handle->reported_ns - AFTERMATH_NS)
               : from_ns;
}

static bool follows(unsigned kinds, int64_t from_ns)
{
    return events_between(kinds, NULL, from_ns, now_ns());
}

/* failures.md, "Full disks". */
static bool may_lack_space(int64_t from_ns)
{
    return follows(EVENT_DISK_FULL, from_ns) &&
           redundancy_may_lack_nodes(from_ns);
}

/* mount.md, "Timeouts and `hard`". A call fails before its own time is over
 * only if it depends on an older block transfer, which an outage has held up.
 */
static bool may_time_out(const struct call *call, int64_t from_ns)
{
    const struct mount_options *options = &call->mount->options;
    int64_t limit_ns = options->timeout_ns - SLACK_NS;
    int64_t first_try_ns = now_ns() - limit_ns;

    return !options->hard && redundancy_may_stall(from_ns, limit_ns) &&
           (call->begin_ns <= first_try_ns ||
            events_between(EVENT_OUTAGE, NULL, from_ns, first_try_ns));
}

/* Nodes that are down, slow or cut off lose no blocks. Those that lose power
 * lose only blocks that their writer still has. */
static bool may_lack_blocks(const struct call *call,
                            const struct handle *handle)
{
    int64_t from_ns = unsynced_cause_ns(call, handle);

    return follows(EVENT_DISK_FAILING | EVENT_DAMAGE, from_ns) &&
           redundancy_may_lack_blocks(from_ns);
}

/* durability.md, "Errors of writeback": data that was refused or has timed out
 * may be discarded. So may data whose blocks have become orphans
 * (design/repair.md). */
static bool may_report_discard(const struct call *call,
                               const struct handle *handle,
                               int64_t from_ns)
{
    int64_t limit_ns =
        MIN(call->mount->options.timeout_ns, sim_cluster.orphan_after_ns) -
        SLACK_NS;

    if (handle == NULL && !call->is_change) {
        return false;
    }
    return may_lack_space(from_ns) ||
           (follows(EVENT_OUTAGE, from_ns) &&
            redundancy_may_stall(from_ns, limit_ns) &&
            ((call->is_change && now_ns() - call->begin_ns >= limit_ns) ||
             calls_were_held_up(call, handle != NULL ? handle->inode : NULL,
                                limit_ns)));
}

/* durability.md, "Conflicts after a pause" and "Expired locks". No fsync ends a
 * fence, or brings back a file that was removed during the pause. */
static bool may_report_expiry(const struct call *call,
                              const struct handle *handle)
{
    int64_t from_ns = unsynced_cause_ns(call, handle);

    if (handle != NULL && !is_writer(handle)) {
        from_ns = handle->opened_ns - AFTERMATH_NS;
    } else if (handle != NULL && handle->inode != NULL &&
               (handle->inode->was_locked ||
                inode_may_be_removed(handle->inode, 0))) {
        from_ns = 0;
    }
    return contact_may_have_expired(call->mount, from_ns);
}

/* durability.md, "Conflicts after a pause": another mount's late removal makes
 * later writes to the file fail. */
static bool may_report_late_removal(const struct call *call,
                                    const struct handle *handle)
{
    return is_writer(handle) && handle->inode != NULL &&
           inode_may_be_removed_late(handle->inode, call->mount);
}

bool error_is_allowed(const struct call *call,
                      const struct handle *handle,
                      int rc)
{
    const struct mount *mount = call->mount;
    int64_t since_ns = handle != NULL ? handle->opened_ns : call->begin_ns;
    int64_t recent_ns = call->begin_ns - AFTERMATH_NS;
    int64_t from_ns = unreported_cause_ns(call, handle, rc);

    switch (-rc) {
    case ENOTCONN: /* mount.md, "After a crash" */
        return !mount->is_up || mount->lost_ns >= since_ns ||
               follows(EVENT_MOUNT_DOWN, recent_ns) ||
               (mount->n_respawns > 0 && follows(EVENT_DELAY, recent_ns));
    case ENOSPC:
        return may_lack_space(from_ns);
    case ETIMEDOUT:
        return may_time_out(call, from_ns);
    case EHOSTUNREACH: /* client/api/fs_whole.h */
        return mount->kind == MOUNT_GATEWAY && may_time_out(call, from_ns);
    case ESTALE: /* durability.md, "Conflicts after a pause" */
    case ENOENT:
        return handle != NULL && contact_may_have_expired(mount, since_ns);
    case EACCES: /* clients.md, "Evicting a mount" */
        return events_between(EVENT_EVICTION, mount->machine, since_ns,
                              now_ns());
    case EIO:
        return may_report_expiry(call, handle) ||
               may_report_late_removal(call, handle) ||
               may_lack_blocks(call, handle) ||
               may_report_discard(call, handle, from_ns);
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
