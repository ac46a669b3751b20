/* An error of a call needs an *excuse*: a sentence of the manual, and a
 * condition that ties it to the call's mount, file and time. Most conditions
 * have two parts. The history must have faults beyond the tolerance, and the
 * mount itself must have met them, as contact.h and setbacks.h show. The first
 * part alone would excuse nearly every call, because some fault is always
 * active. The second alone would let the product excuse itself.
 *
 * scripts/check-docs checks that each sentence is still on its page. */
#include "tests/sim/cluster/workload/errors.h"

#include <errno.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/permit.h"
#include "tests/sim/cluster/workload/contact.h"
#include "tests/sim/cluster/workload/redundancy.h"
#include "tests/sim/cluster/workload/setbacks.h"

/* A call *meets* a fault that has ended no longer than this before it. */
constexpr int64_t MEETING_NS = 2 * SECOND;

/* Until nodes and clients have noticed that a disk has room again. */
constexpr int64_t ROOM_NS = 10 * SECOND;

/* For which a mount protects the originals of lost data. */
constexpr int64_t PROTECTION_NS = 10 * SECOND;

/* What is to be excused. All pointers are borrowed. */
struct failure {
    const struct call *call;
    const struct mount *mount;
    const struct handle *handle; /* NULL: a call by name */
    const struct inode *inode;   /* of the handle, or NULL */
    int64_t opened_ns;           /* the handle, or else the call's beginning */

    /* It may report the failures of writeback since then. That is the call's
     * beginning, unless the mount has had unsaved data of the file. */
    int64_t dirty_ns;
};

static bool has_setback(const struct failure *f,
                        enum setback kind,
                        int64_t from_ns)
{
    return setback_last_ns(f->mount, kind) >= MAX(from_ns, 0);
}

static bool follows(unsigned kinds, int64_t from_ns)
{
    return events_between(kinds, nullptr, from_ns, now_ns());
}

static bool is_writer(const struct handle *handle)
{
    return handle != nullptr && (handle->flags & O_ACCMODE) != O_RDONLY;
}

static bool stores(const struct failure *f)
{
    return f->call->is_change || f->call->is_sync || is_writer(f->handle);
}

/* ----------------------------------------------------------- the mount's end
 */

static bool has_crashed(const struct failure *f)
{
    return !f->mount->is_up || f->mount->lost_ns >= f->opened_ns;
}

static bool is_evicted(const struct failure *f)
{
    return events_between(EVENT_EVICTION, f->mount->machine, f->opened_ns,
                          now_ns());
}

/* ----------------------------------------------------------------- timeouts */

static int64_t patience_ns(const struct failure *f)
{
    return f->mount->options.timeout_ns - TIMEOUT_SLACK_NS;
}

static bool has_waited(const struct failure *f)
{
    return !f->mount->options.hard &&
           now_ns() - f->call->begin_ns >= patience_ns(f) &&
           redundancy_may_stall(f->call->begin_ns, patience_ns(f));
}

/* Returns when a request of the mount last timed out with a cause, or -1. */
static int64_t find_timeout_ns(const struct failure *f)
{
    int64_t ns = setback_last_ns(f->mount, SETBACK_TIMEOUT);

    return ns >= 0 && !f->mount->options.hard &&
                   redundancy_may_stall(ns - patience_ns(f), patience_ns(f))
               ? ns
               : -1;
}

static bool follows_timeout(const struct failure *f)
{
    int64_t ns = find_timeout_ns(f);

    return ns >= 0 && has_setback(f, SETBACK_UNREACHED, f->call->begin_ns) &&
           redundancy_stays_exceeded(ns, f->call->begin_ns);
}

static bool has_stalled_data(const struct failure *f)
{
    return find_timeout_ns(f) >= f->dirty_ns;
}

/* -------------------------------------------------------------------- disks */

static bool lacks_space(const struct failure *f)
{
    return stores(f) &&
           (f->call->checks_room ||
            has_setback(f, SETBACK_SPACE, f->dirty_ns - MEETING_NS)) &&
           follows(EVENT_DISK_FULL, f->dirty_ns - ROOM_NS) &&
           redundancy_may_lack_nodes(f->dirty_ns);
}

static bool lacks_blocks(const struct failure *f)
{
    return has_setback(f, SETBACK_READ, f->call->begin_ns);
}

static bool has_unstored_data(const struct failure *f)
{
    return stores(f) && has_setback(f, SETBACK_PUT, f->dirty_ns) &&
           follows(EVENT_DISK_FAILING, f->dirty_ns - MEETING_NS) &&
           redundancy_may_lack_nodes(f->dirty_ns);
}

/* ------------------------------------------------------------- lost changes */

/* Data is also discarded once its blocks have become orphans. */
static bool has_discarded(const struct failure *f,
                          const struct inode *file,
                          int64_t from_ns)
{
    int64_t limit_ns =
        MIN(patience_ns(f), sim_cluster.orphan_after_ns - TIMEOUT_SLACK_NS);

    return has_setback(f, SETBACK_DISCARD, from_ns) &&
           (f->call->has_own_files
                ? redundancy_may_stall(f->call->begin_ns, limit_ns)
                : calls_were_held_up(f->call, file, limit_ns));
}

static bool has_discarded_data(const struct failure *f)
{
    return stores(f) && (f->inode != nullptr || f->call->has_own_files) &&
           has_discarded(f, f->inode, f->dirty_ns);
}

static bool protects_originals(const struct failure *f)
{
    int64_t from_ns = f->call->begin_ns - PROTECTION_NS;

    return f->call->is_change && (has_discarded(f, nullptr, from_ns) ||
                                  contact_may_have_expired(f->mount, from_ns));
}

static bool has_expired_meanwhile(const struct failure *f)
{
    return stores(f) && contact_may_have_expired(f->mount, f->dirty_ns);
}

static bool syncs_after_expiry(const struct failure *f)
{
    return f->call->is_sync &&
           contact_may_have_expired(f->mount,
                                    MAX(f->opened_ns, f->handle->synced_ns));
}

/* An fsync succeeds only once all earlier losses have been reported. */
static bool syncs_first_after_expiry(const struct failure *f)
{
    return f->call->is_sync && f->handle->synced_ns == 0 &&
           contact_may_have_expired(f->mount, f->handle->mount_synced_ns);
}

/* A successor does not know which descriptors the loss had concerned. */
static bool inherits_loss(const struct failure *f)
{
    int64_t from_ns = f->inode != nullptr && f->inode->synced_by == f->mount
                          ? f->inode->synced_ns
                          : 0;

    return f->call->is_sync &&
           MAX(f->mount->crashed_ns, f->mount->upgraded_ns) > from_ns &&
           contact_may_have_expired(f->mount, from_ns);
}

/* Another descriptor may have the lock. No fsync ends a fence. */
static bool is_fenced(const struct failure *f)
{
    return f->inode != nullptr && f->inode->was_locked &&
           contact_may_have_expired(f->mount, stores(f) ? 0 : f->opened_ns);
}

/* The session had kept the inode, or has not created it. */
static bool has_lost_file(const struct failure *f)
{
    return f->inode != nullptr &&
           contact_may_have_expired(f->mount, f->opened_ns) &&
           inode_may_be_gone(f->inode, -ESTALE);
}

static bool is_removed_late(const struct failure *f)
{
    return is_writer(f->handle) && f->inode != nullptr &&
           inode_may_be_removed_late(f->inode, f->mount);
}

/* ---------------------------------------------------------------- the table */

#define EXCUSE(applies, page, sentence, ...)   \
    {                                          \
#applies, applies, page ": " sentence, \
        {                                      \
            __VA_ARGS__                        \
        }                                      \
    }

static const struct excuse {
    const char *name;
    bool (*applies)(const struct failure *failure);
    const char *source;
    int errors[4]; /* 0 ends them */
} excuses[] = {
    EXCUSE(has_crashed,
           "mount.md",
           "If the parent is killed too, all calls fail with `ENOTCONN`.",
           ENOTCONN),
    EXCUSE(is_evicted,
           "clients.md",
           "Its programs get errors: `EACCES` at first, then `EIO`",
           EACCES,
           EIO),
    EXCUSE(has_waited,
           "mount.md",
           "A call that cannot reach the cluster fails with `ETIMEDOUT`",
           ETIMEDOUT),
    EXCUSE(has_stalled_data,
           "durability.md",
           "The next `write`, `close` or `fsync` of the file reports an error "
           "of background writeback.",
           ETIMEDOUT),
    EXCUSE(follows_timeout,
           "mount.md",
           "once a call has timed out because too few nodes are reachable, "
           "later calls that need them fail at once",
           ETIMEDOUT),
    EXCUSE(lacks_space, "mount.md", "full nodes give `ENOSPC`", ENOSPC),
    EXCUSE(lacks_blocks,
           "mount.md",
           "Lost or damaged data still gives `EIO`",
           EIO),
    EXCUSE(has_unstored_data,
           "durability.md",
           "The next `write`, `close` or `fsync` of the file reports an error "
           "of background writeback.",
           EIO),
    EXCUSE(has_discarded_data,
           "durability.md",
           "If data was discarded, the next `fsync` also fails on every "
           "descriptor that was open at the time",
           EIO),
    EXCUSE(has_expired_meanwhile,
           "durability.md",
           "After 15 s, that client wins: the mount loses its locks, and its "
           "programs get `EIO`.",
           EIO),
    EXCUSE(protects_originals,
           "durability.md",
           "for 10 s, removing, replacing or truncating a file with data fails "
           "with `EIO`.",
           EIO),
    EXCUSE(syncs_after_expiry,
           "durability.md",
           "the next `fsync` on each of its descriptors fails with `EIO`.",
           EIO),
    EXCUSE(syncs_first_after_expiry,
           "durability.md",
           "Until one has reported the loss, that includes new descriptors.",
           EIO),
    EXCUSE(inherits_loss,
           "durability.md",
           "After an upgrade or a crash, the first `fsync` of that file or "
           "directory fails also on a new descriptor.",
           EIO),
    EXCUSE(is_fenced,
           "durability.md",
           "Until the close that would have released the lock, every change of "
           "the file on that mount fails with `EIO`",
           EIO),
    EXCUSE(has_lost_file,
           "durability.md",
           "If another client then needs one of its leases or locks, it loses "
           "them all.",
           EIO,
           ESTALE,
           ENOENT),
    EXCUSE(is_removed_late,
           "durability.md",
           "If that other mount then writes to the file, its `fsync` and "
           "`close` fail with `EIO`.",
           EIO),
};

constexpr int ANY_ERROR = 0;

static bool covers(const struct excuse *excuse, int error)
{
    for (const int *e = excuse->errors; *e != 0; e++) {
        if (*e == error || error == ANY_ERROR) {
            return true;
        }
    }
    return false;
}

static const struct excuse *find_excuse(const struct call *call,
                                        const struct handle *handle,
                                        int error)
{
    struct failure f = { call,    call->mount,    handle,
                         nullptr, call->begin_ns, call->begin_ns };

    if (run_is_tolerant()) {
        return nullptr;
    }
    if (handle != nullptr) {
        f.inode = handle->inode;
        f.opened_ns = handle->fd >= 0 ? handle->opened_ns : call->begin_ns;
    }
    if (f.inode != nullptr && stores(&f)) {
        f.dirty_ns = calls_unreported_ns(call, f.inode, handle->synced_ns);
    }
    /* A mount reports it as ETIMEDOUT (client/api/fs_whole.h). */
    if (error == EHOSTUNREACH && call->mount->kind == MOUNT_GATEWAY) {
        error = ETIMEDOUT;
    }
    for (size_t i = 0; i < sizeof excuses / sizeof *excuses; i++) {
        if (covers(&excuses[i], error) && excuses[i].applies(&f)) {
            return &excuses[i];
        }
    }
    return nullptr;
}

static bool use(const struct excuse *excuse)
{
    if (excuse != nullptr) {
        report_count("excuse.%s", excuse->name);
        trace(TRACE_STEPS, "excused by %s", excuse->source);
    }
    return excuse != nullptr;
}

bool error_is_allowed(const struct call *call,
                      const struct handle *handle,
                      int rc)
{
    return rc < 0 && use(find_excuse(call, handle, -rc));
}

bool error_may_be_hidden(const struct call *call, const struct handle *handle)
{
    return use(find_excuse(call, handle, ANY_ERROR));
}

void errors_count_excusable(const struct call *call,
                            const struct handle *handle)
{
    const struct excuse *excuse;

    if (!follows(EVENT_ANY_FAULT, call->begin_ns - MEETING_NS)) {
        return;
    }
    report_count("calls.in_faults.%s",
                 run_is_tolerant() ? "tolerant" : "harsh");
    excuse = find_excuse(call, handle, ANY_ERROR);
    if (excuse != nullptr) {
        report_count("calls.excusable.%s", excuse->name);
    }
    if (excuse != nullptr && find_excuse(call, handle, EIO) != nullptr) {
        report_count("calls.may_get_eio");
    }
}
