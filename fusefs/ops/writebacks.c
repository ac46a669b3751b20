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
 *    and waits twice.
 *
 * The kernel also holds a write-back while another thread closes or syncs that
 * file (FUSE_NOWRITE). Nothing shows this to the client.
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
#include <sys/queue.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "fusefs/ops/channel.h"
#include "fusefs/ops/flush_request.h"
#include "fusefs/ops/inflight.h"
#include "fusefs/ops/intake.h"

#include "client/ledger/handover_marks.h"

#define MINOR_OF_LINUX_6_16 44u

/* How soon a wait notices a stall, or that its caller has been killed. */
#define TICK_MS 100

enum scope {
    SCOPE_NONE,
    SCOPE_NODE,
    SCOPE_ALL
};

/* A request that may have a slot. */
struct entry {
    LIST_ENTRY(entry) link;
    uint64_t unique;
    uint64_t node;
    uint64_t serial; /* `n_added` before it */
    int64_t since_ms;
    bool is_writeback;
} TRANSIENT;

struct call {
    enum scope scope;
    uint64_t unique;
    uint64_t node;
    bool has_slot; /* so it has overtaken none, and must not wait for one */
} TRANSIENT;

struct writebacks {
    struct writebacks_config config;
    pthread_mutex_t lock;       /* guards all below */
    pthread_cond_t removed;     /* an entry has been */
    LIST_HEAD(, entry) entries; /* owned */
    uint64_t n_entries;
    uint64_t n_writebacks; /* among them */
    uint64_t n_added;      /* entries, ever */
    uint64_t n_transfers;  /* of those, the reads and the direct writes */
    uint64_t n_written;    /* write-backs that have ended */
    uint64_t n_slots_used; /* at most, since the last look */
    unsigned n_draining;   /* threads in the intake */
} TRANSIENT;

static _Thread_local struct call added;

bool writebacks_are_late(uint32_t minor)
{
    return minor < MINOR_OF_LINUX_6_16;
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
        header->opcode == FUSE_WRITE ? (const void *)(header + 1) : NULL;
    bool is_writeback =
        write != NULL && (write->write_flags & FUSE_WRITE_CACHE) != 0;
    bool is_transfer =
        header->opcode == FUSE_READ ||
        (write != NULL && !is_writeback && (write->flags & O_DIRECT) != 0);
    struct entry *entry;

    if (table == NULL) {
        return 0;
    }
    added = (struct call){
        .scope = is_writeback ? SCOPE_NONE : scope_of(header, is_change),
        .unique = header->unique,
        .node = header->nodeid,
        .has_slot = is_writeback || is_transfer ||
                    header->opcode == FUSE_RELEASE ||
                    header->opcode == FUSE_RELEASEDIR,
    };
    if (!added.has_slot) {
        return 0;
    }
    entry = malloc(sizeof *entry);
    if (entry == NULL) {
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

    if (table == NULL) {
        return;
    }
    LOCK_GUARD(&table->lock);
    entry = LIST_FIRST(&table->entries);
    while (entry != NULL && entry->unique != unique) {
        entry = LIST_NEXT(entry, link);
    }
    if (entry == NULL) {
        return;
    }
    LIST_REMOVE(entry, link);
    table->n_entries--;
    if (entry->is_writeback) {
        assert(table->n_writebacks > 0);
        table->n_writebacks--;
        table->n_written++;
        table->n_slots_used += table->config.n_slots; /* case 4 */
    }
    free(entry);
    (void)pthread_cond_broadcast(&table->removed);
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

/* Whether the call depends on a write-back among the first `n_added`. */
static bool is_blocked_locked(const struct writebacks *table,
                              const struct call *call,
                              uint64_t n_added)
{
    bool holds_up_others = is_abandoned(table, call);
    const struct entry *entry;

    LIST_FOREACH (entry, &table->entries, link) {
        bool is_own = entry->node == call->node;

        if (entry->is_writeback && entry->serial < n_added &&
            (is_own || call->scope == SCOPE_ALL) &&
            ((is_own && !holds_up_others) || !has_stalled(table, entry))) {
            return true;
        }
    }
    return false;
}

void writebacks_await(struct writebacks *table)
{
    const struct call call = added;

    added.scope = SCOPE_NONE;
    if (table == NULL || call.scope == SCOPE_NONE ||
        !table->config.may_be_mapped(
            table->config.context, call.scope == SCOPE_NODE ? call.node : 0)) {
        return;
    }
    intake_await_earlier(table->config.intake, call.unique);
    LOCK_GUARD(&table->lock);
    for (int round = 0; round < 2; round++) {
        uint64_t n_added;

        if (!call.has_slot) {
            look_locked(table, &call);
        }
        n_added = table->n_added;
        while (table->n_writebacks > 0 &&
               is_blocked_locked(table, &call, n_added) && !has_ended(table)) {
            pause_locked(table);
        }
    }
}

bool writebacks_need_readers(struct writebacks *table)
{
    if (table == NULL) {
        return false;
    }
    LOCK_GUARD(&table->lock);
    return table->n_draining > 0;
}

/* --------------------------------------------------------------- life cycle */

int writebacks_new(const struct writebacks_config *config,
                   struct writebacks **ret_table)
{
    struct writebacks *table = calloc(1, sizeof *table);

    assert(config->n_slots > 0 && config->intake != NULL);
    if (table == NULL) {
        return -ENOMEM;
    }
    table->config = *config;
    table->n_slots_used = config->n_slots; /* by an earlier process */
    (void)pthread_mutex_init(&table->lock, NULL);
    clock_cond_init(&table->removed);
    *ret_table = table;
    return 0;
}

void writebacks_free(struct writebacks *table)
{
    if (table == NULL) {
        return;
    }
    while (!LIST_EMPTY(&table->entries)) {
        writebacks_remove(table, LIST_FIRST(&table->entries)->unique);
    }
    (void)pthread_cond_destroy(&table->removed);
    (void)pthread_mutex_destroy(&table->lock);
    free(table);
}
