/* Where a write-back can be when a later call is served, in Linux 6.1 and 6.12
 * (fs/fuse/file.c and dev.c), and how the call finds it:
 *
 * 1. A worker is serving it. It is in `entries`.
 * 2. A worker has read it, and has not added it yet. intake_await_earlier()
 *    waits for that.
 * 3. It waits for a *slot*. The kernel queues only so many background requests
 *    at a time, and others overtake the rest. `n_slots_used` is an upper bound.
 *    Once that reaches the number of slots, look() lets the workers empty the
 *    queue until a slot has stayed free.
 * 4. It has a page of which an older write-back is in progress. The kernel
 *    queues it on the reply to that one. So a call looks after each such reply,
 *    and waits again.
 * 5. Another thread closes or syncs the file. It has the inode's lock, and
 *    holds new write-backs until it wakes after the earlier ones have ended
 *    (FUSE_NOWRITE). Nothing shows this to the client. So the end of each
 *    write-back leaves a *doubt*, and its worker then takes that lock once, as
 *    a *probe*. A request that is sent under the lock proves as much, and must
 *    itself not wait for the probe. An unlock also probes its own file, in case
 *    that thread had no write-back to wait for and was preempted.
 *
 * Direct I/O can keep all slots in use for ever. It waits for a slot before it
 * joins the queue, so the queue has moved past the call once enough of it has
 * come without a write-back. */
#include "fusefs/ops/writebacks.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/queue.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "fusefs/ops/channel.h"
#include "fusefs/ops/flush_request.h"
#include "fusefs/ops/inflight.h"
#include "fusefs/ops/intake.h"

#include "client/ledger/handover_marks.h"

constexpr unsigned MINOR_OF_LINUX_6_16 = 44;

/* How soon a wait notices a stall, or that its caller has been killed. */
constexpr int TICK_MS = 100;

/* A write-back can be behind another that case 5 holds, by case 4. */
constexpr int N_ROUNDS = 3;

/* How long a call waits for a probe if it may have that file's lock itself: an
 * ioctl, or a change of a name that the client does not know as the file's. */
constexpr int UNKNOWN_LOCK_MS = 1000;

enum scope {
    SCOPE_NONE,
    SCOPE_NODE,
    SCOPE_ALL
};

/* A request that may have a slot, or the doubt that a write-back has left. */
struct entry {
    LIST_ENTRY(entry) link;
    uint64_t unique TRANSIENT;
    uint64_t node TRANSIENT;
    uint64_t serial TRANSIENT; /* `n_added` before it */
    int64_t since_ms TRANSIENT;
    bool is_writeback TRANSIENT;
    bool is_probed TRANSIENT; /* a probe has begun since the doubt arose */
};

LIST_HEAD(entries, entry);

/* A thread that probes, on its stack. */
struct prober {
    LIST_ENTRY(prober) link;
    uint64_t node TRANSIENT;
};

struct call {
    enum scope scope;
    const struct fuse_in_header *header; /* borrowed, until it is served */
    uint64_t unique;
    uint64_t node;
    bool has_slot; /* so it has overtaken none, and must not wait for one */
};

struct writebacks {
    struct writebacks_config config TRANSIENT;
    pthread_mutex_t lock;             /* guards all below */
    pthread_cond_t removed;           /* an entry has been */
    struct entries entries TRANSIENT; /* owned */
    /* Owned: for each node, up to one of each kind. */
    struct entries doubts TRANSIENT;
    LIST_HEAD(, prober) probers TRANSIENT;
    uint64_t n_entries TRANSIENT;
    uint64_t n_writebacks TRANSIENT; /* among them */
    uint64_t n_added TRANSIENT;      /* entries, ever */
    /* Of those, the reads and the direct writes. */
    uint64_t n_transfers TRANSIENT;
    uint64_t n_written TRANSIENT; /* write-backs and doubts that have ended */
    uint64_t n_slots_used TRANSIENT; /* at most, since the last look */
    unsigned n_draining TRANSIENT;   /* threads in the intake */
    unsigned n_probes TRANSIENT;     /* in progress */
    bool is_stopping TRANSIENT;      /* no probe may begin */
};

static thread_local struct call added;

bool writebacks_are_late(uint32_t minor)
{
    return minor < MINOR_OF_LINUX_6_16;
}

/* ------------------------------------------------------------------- doubts */

/* The kernel may have queued more write-backs just now (cases 4 and 5). */
static void note_written_locked(struct writebacks *table)
{
    table->n_written++;
    table->n_slots_used += table->config.n_slots;
    (void)pthread_cond_broadcast(&table->removed);
}

static struct entry *find_doubt_locked(const struct writebacks *table,
                                       uint64_t node,
                                       bool is_probed)
{
    struct entry *doubt = LIST_FIRST(&table->doubts);

    while (doubt != nullptr &&
           (doubt->node != node || doubt->is_probed != is_probed)) {
        doubt = LIST_NEXT(doubt, link);
    }
    return doubt;
}

static void end_doubt_locked(struct writebacks *table, struct entry *doubt)
{
    LIST_REMOVE(doubt, link);
    free(doubt);
    note_written_locked(table);
}

static void end_probed_locked(struct writebacks *table, uint64_t node)
{
    struct entry *doubt = find_doubt_locked(table, node, true);

    if (doubt != nullptr) {
        end_doubt_locked(table, doubt);
    }
}

static bool has_prober_locked(const struct writebacks *table, uint64_t node)
{
    const struct prober *prober = LIST_FIRST(&table->probers);

    while (prober != nullptr && prober->node != node) {
        prober = LIST_NEXT(prober, link);
    }
    return prober != nullptr;
}

/* The lock is released meanwhile. */
static void probe_locked(struct writebacks *table, uint64_t node)
{
    if (!table->is_stopping) {
        table->n_probes++;
        (void)pthread_mutex_unlock(&table->lock);
        table->config.probe(table->config.context, node);
        (void)pthread_mutex_lock(&table->lock);
        table->n_probes--;
    }
}

/* Turn a write-back that has ended into a doubt, and have that probed. */
static void doubt_locked(struct writebacks *table, struct entry *writeback)
{
    struct prober self = { .node = writeback->node };
    struct entry *doubt = find_doubt_locked(table, self.node, false);

    if (doubt != nullptr) {
        assert(has_prober_locked(table, self.node));
        doubt->serial = MIN(doubt->serial, writeback->serial);
        free(writeback);
        return;
    }
    writeback->since_ms = clock_mono_ms();
    LIST_INSERT_HEAD(&table->doubts, writeback, link);
    if (has_prober_locked(table, self.node)) {
        return;
    }
    LIST_INSERT_HEAD(&table->probers, &self, link);
    while ((doubt = find_doubt_locked(table, self.node, false)) != nullptr) {
        doubt->is_probed = true;
        probe_locked(table, self.node);
        end_probed_locked(table, self.node);
    }
    LIST_REMOVE(&self, link);
}

/* The node whose lock the caller has, if the request names it; or 0. */
static uint64_t locked_node(const struct fuse_in_header *header)
{
    const void *in = header + 1;
    const struct fuse_write_in *write = in;

    switch (header->opcode) {
    case FUSE_WRITE:
        return (write->write_flags & FUSE_WRITE_CACHE) == 0 ? header->nodeid
                                                            : 0;
    case FUSE_LINK:
        return ((const struct fuse_link_in *)in)->oldnodeid;
    case FUSE_COPY_FILE_RANGE:
        return ((const struct fuse_copy_file_range_in *)in)->nodeid_out;
    case FUSE_SETATTR:
    case FUSE_SETXATTR:
    case FUSE_REMOVEXATTR:
    case FUSE_FALLOCATE:
    case FUSE_FSYNC:
    case FUSE_LSEEK:
        return header->nodeid;
    default:
        return 0;
    }
}

/* Whether the request removes or renames the node, and so has its lock. */
static bool names_node(const struct writebacks *table,
                       const struct fuse_in_header *header,
                       uint64_t node)
{
    const struct writebacks_config *config = &table->config;
    const struct fuse_rename_in *rename = (const void *)(header + 1);
    const char *name = (const char *)(header + 1);

    if (header->opcode == FUSE_UNLINK) {
        return config->has_name(config->context, node, header->nodeid, name);
    }
    name += header->opcode == FUSE_RENAME ? sizeof(struct fuse_rename_in)
                                          : sizeof(struct fuse_rename2_in);
    return config->has_name(config->context, node, header->nodeid, name) ||
           config->has_name(config->context, node, rename->newdir,
                            name + strlen(name) + 1);
}

static bool removes_name(const struct fuse_in_header *header)
{
    return header->opcode == FUSE_UNLINK || header->opcode == FUSE_RENAME ||
           header->opcode == FUSE_RENAME2;
}

/* End the doubts about the files whose locks the caller has. */
static void dispel_locked(struct writebacks *table,
                          const struct fuse_in_header *header)
{
    struct entry *next;

    for (struct entry *doubt = LIST_FIRST(&table->doubts); doubt != nullptr;
         doubt = next) {
        next = LIST_NEXT(doubt, link);
        if (doubt->node == locked_node(header) ||
            (removes_name(header) && names_node(table, header, doubt->node))) {
            end_doubt_locked(table, doubt);
        }
    }
}

/* ----------------------------------------------------------------- requests */

static enum scope scope_of(const struct fuse_in_header *header, bool is_change)
{
    const void *in = header + 1;

    switch (header->opcode) {
    case FUSE_SETLK:
    case FUSE_SETLKW:
        return ((const struct fuse_lk_in *)in)->lk.type != F_WRLCK ? SCOPE_ALL
                                                                   : SCOPE_NONE;
    case FUSE_FLUSH: /* it releases locks */
    case FUSE_FSYNCDIR:
    case FUSE_SYNCFS:
    case FUSE_IOCTL:
        return SCOPE_ALL;
    case FUSE_GETXATTR:
        return strcmp((const char *)in + sizeof(struct fuse_getxattr_in),
                      FLUSH_REQUEST_XATTR) == 0
                   ? SCOPE_ALL
                   : SCOPE_NONE;
    case FUSE_GETATTR:
    case CHANNEL_STATX: /* with a handle, it precedes a read */
        return (((const struct fuse_getattr_in *)in)->getattr_flags &
                FUSE_GETATTR_FH) == 0
                   ? SCOPE_NODE
                   : SCOPE_NONE;
    case FUSE_WRITE: /* the kernel orders the writes of each page */
        return (((const struct fuse_write_in *)in)->flags & O_APPEND) != 0
                   ? SCOPE_ALL
                   : SCOPE_NONE;
    case FUSE_LSEEK:
        return SCOPE_NODE;
    default:
        return is_change ? SCOPE_ALL : SCOPE_NONE;
    }
}

int writebacks_add(struct writebacks *table,
                   const struct fuse_in_header *header,
                   bool is_change)
{
    const struct fuse_write_in *write =
        header->opcode == FUSE_WRITE ? (const void *)(header + 1) : nullptr;
    bool is_writeback =
        write != nullptr && (write->write_flags & FUSE_WRITE_CACHE) != 0;
    bool is_transfer =
        header->opcode == FUSE_READ ||
        (write != nullptr && !is_writeback && (write->flags & O_DIRECT) != 0);
    struct entry *entry;

    if (table == nullptr) {
        return 0;
    }
    added = (struct call){
        .scope = is_writeback ? SCOPE_NONE : scope_of(header, is_change),
        .header = header,
        .unique = header->unique,
        .node = header->nodeid,
        .has_slot = is_writeback || is_transfer ||
                    header->opcode == FUSE_RELEASE ||
                    header->opcode == FUSE_RELEASEDIR,
    };
    if (!added.has_slot && locked_node(header) != 0) {
        LOCK_GUARD(&table->lock);
        dispel_locked(table, header);
    }
    if (!added.has_slot) {
        return 0;
    }
    entry = malloc(sizeof *entry);
    if (entry == nullptr) {
        return -ENOMEM;
    }
    LOCK_GUARD(&table->lock);
    *entry = (struct entry){ .unique = header->unique,
                             .node = header->nodeid,
                             .serial = table->n_added++,
                             .since_ms = clock_mono_ms(),
                             .is_writeback = is_writeback };
    LIST_INSERT_HEAD(&table->entries, entry, link);
    table->n_entries++;
    table->n_writebacks += is_writeback;
    table->n_transfers += is_transfer;
    table->n_slots_used++;
    return 0;
}

void writebacks_remove(struct writebacks *table, uint64_t unique)
{
    struct entry *entry;

    if (table == nullptr) {
        return;
    }
    LOCK_GUARD(&table->lock);
    entry = LIST_FIRST(&table->entries);
    while (entry != nullptr && entry->unique != unique) {
        entry = LIST_NEXT(entry, link);
    }
    if (entry == nullptr) {
        return;
    }
    LIST_REMOVE(entry, link);
    table->n_entries--;
    if (entry->is_writeback) {
        assert(table->n_writebacks > 0);
        table->n_writebacks--;
        note_written_locked(table);
        doubt_locked(table, entry);
    } else {
        free(entry);
        (void)pthread_cond_broadcast(&table->removed);
    }
}

/* ------------------------------------------------------------------ waiting */

static void pause_locked(struct writebacks *table)
{
    (void)clock_cond_wait(&table->removed, &table->lock,
                          clock_mono_ms() + TICK_MS);
}

/* Later requests on its inode wait for an abandoned call (inflight.h, I2). */
static bool is_abandoned(const struct writebacks *table,
                         const struct call *call)
{
    return inflight_is_abandoned(table->config.inflight, call->unique);
}

static bool has_stalled(const struct writebacks *table,
                        const struct entry *entry)
{
    return clock_mono_ms() - entry->since_ms >= table->config.stall_ms;
}

static bool has_ended(const struct writebacks *table)
{
    return table->config.has_ended(table->config.context);
}

/* Have all requests added that the kernel has queued. Returns how many slots
 * may have been in use at that moment. The lock is released meanwhile. */
static uint64_t drain_locked(struct writebacks *table)
{
    uint64_t n_removed = table->n_added - table->n_entries;

    table->n_draining++;
    (void)pthread_mutex_unlock(&table->lock);
    while (!intake_drain(table->config.intake, table->config.device) &&
           !has_ended(table)) {
    }
    (void)pthread_mutex_lock(&table->lock);
    table->n_draining--;
    return table->n_added - n_removed;
}

/* Return when the kernel holds back no write-back that precedes the call. */
static void look_locked(struct writebacks *table, const struct call *call)
{
    uint64_t n_slots = table->config.n_slots;
    uint64_t n_written = table->n_written;
    uint64_t n_transfers = table->n_transfers;

    while (table->n_slots_used >= n_slots && !is_abandoned(table, call) &&
           !has_ended(table)) {
        if (table->n_writebacks > 0 || table->n_written != n_written) {
            n_written = table->n_written;
            n_transfers = table->n_transfers;
        } else if (table->n_transfers - n_transfers >= 2 * n_slots) {
            return;
        }
        if (table->n_entries < n_slots) {
            uint64_t n_used = drain_locked(table);

            if (n_used < n_slots && table->n_written == n_written) {
                table->n_slots_used = n_used;
            }
            if (n_used < n_slots) {
                return;
            }
        } else if (has_stalled(table, LIST_FIRST(&table->entries))) {
            return; /* even the newest has */
        } else {
            pause_locked(table);
        }
    }
}

/* A query does not wait, because its system call may have the file's lock. */
static bool is_doubtful_locked(const struct writebacks *table,
                               const struct call *call,
                               uint64_t n_added)
{
    int64_t limit_ms =
        removes_name(call->header) || call->header->opcode == FUSE_IOCTL
            ? UNKNOWN_LOCK_MS
            : table->config.stall_ms;
    const struct entry *doubt;

    LIST_FOREACH (doubt, &table->doubts, link) {
        if (call->scope == SCOPE_ALL && doubt->serial < n_added &&
            clock_mono_ms() - doubt->since_ms < limit_ms) {
            return true;
        }
    }
    return false;
}

/* Whether the call depends on a write-back among the first `n_added`. */
static bool is_blocked_locked(struct writebacks *table,
                              const struct call *call,
                              uint64_t n_added)
{
    const struct entry *entry;

    dispel_locked(table, call->header);
    LIST_FOREACH (entry, &table->entries, link) {
        bool is_own = entry->node == call->node;

        if (entry->is_writeback && entry->serial < n_added &&
            (is_own || call->scope == SCOPE_ALL) &&
            ((is_own && !is_abandoned(table, call)) ||
             !has_stalled(table, entry))) {
            return true;
        }
    }
    return is_doubtful_locked(table, call, n_added);
}

static bool is_unlock(const struct call *call)
{
    return call->header->opcode == FUSE_SETLK ||
           call->header->opcode == FUSE_SETLKW;
}

void writebacks_await(struct writebacks *table)
{
    const struct call call = added;

    added.scope = SCOPE_NONE;
    if (table == nullptr || call.scope == SCOPE_NONE ||
        !table->config.may_be_mapped(
            table->config.context, call.scope == SCOPE_NODE ? call.node : 0)) {
        return;
    }
    bool probes = is_unlock(&call) &&
                  table->config.may_be_mapped(table->config.context, call.node);

    intake_await_earlier(table->config.intake, call.unique);
    LOCK_GUARD(&table->lock);
    if (probes) {
        probe_locked(table, call.node);
        table->n_slots_used += table->config.n_slots; /* so it looks */
    }
    for (int round = 0; round < N_ROUNDS; round++) {
        uint64_t n_added;

        if (!call.has_slot) {
            look_locked(table, &call);
        }
        n_added = table->n_added;
        while (is_blocked_locked(table, &call, n_added) && !has_ended(table)) {
            pause_locked(table);
        }
    }
}

void writebacks_stop(struct writebacks *table)
{
    if (table == nullptr) {
        return;
    }
    LOCK_GUARD(&table->lock);
    table->is_stopping = true;
    while (table->n_probes > 0) {
        pause_locked(table);
    }
}

bool writebacks_need_readers(struct writebacks *table)
{
    if (table == nullptr) {
        return false;
    }
    LOCK_GUARD(&table->lock);
    return table->n_draining > 0 || table->n_probes > 0;
}

/* --------------------------------------------------------------- life cycle */

int writebacks_new(const struct writebacks_config *config,
                   struct writebacks **ret_table)
{
    struct writebacks *table = calloc(1, sizeof *table);

    assert(config->n_slots > 0 && config->intake != nullptr);
    if (table == nullptr) {
        return -ENOMEM;
    }
    table->config = *config;
    table->n_slots_used = config->n_slots; /* by an earlier process */
    (void)pthread_mutex_init(&table->lock, nullptr);
    clock_cond_init(&table->removed);
    *ret_table = table;
    return 0;
}

void writebacks_free(struct writebacks *table)
{
    if (table == nullptr) {
        return;
    }
    assert(table->n_probes == 0);
    table->is_stopping = true;
    while (!LIST_EMPTY(&table->entries)) {
        writebacks_remove(table, LIST_FIRST(&table->entries)->unique);
    }
    assert(LIST_EMPTY(&table->doubts));
    (void)pthread_cond_destroy(&table->removed);
    (void)pthread_mutex_destroy(&table->lock);
    free(table);
}
