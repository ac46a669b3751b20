#include "fusefs/ops/inflight.h"

#include <errno.h>
#include <linux/fuse.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"
#include "fusefs/ops/channel.h"

#include "client/ledger/handover_marks.h"

/* How often the watchdog checks callers, while there are requests. */
constexpr int TICK_MS = 100;

constexpr int STALL_MS = 1000;

/* Even a caller that must not wait gives the shards that are up this long. */
constexpr int BRIEF_MS = 250;

struct entry {
    struct entry *older TRANSIENT; /* owned */
    struct inflight_request request TRANSIENT;
    const void *handle TRANSIENT; /* see inflight_enter(); only compared */
    int64_t since_ms TRANSIENT;
    bool is_signaled TRANSIENT;
    bool is_abandoned TRANSIENT;
};

struct inflight {
    struct inflight_config config TRANSIENT;
    struct worker watchdog;
    pthread_mutex_t lock;           /* guards all below, and the entries */
    pthread_cond_t ended;           /* an abandoned request has ended */
    struct entry *newest TRANSIENT; /* owned */
    /* Borrowed: see inflight_report_callers(); -1: none. */
    int report_fd TRANSIENT;
    size_t n_entries TRANSIENT;
    size_t n_abandoned TRANSIENT; /* also read atomically without the lock */
    size_t n_signaled TRANSIENT;  /* also read atomically without the lock */
};

/* The request that this thread has added and not yet entered. Only this thread
 * can reply to it until then. */
static thread_local struct entry *added;

/* ------------------------------------------------------------------ entries */

static bool is_release(uint32_t opcode)
{
    return opcode == FUSE_RELEASE || opcode == FUSE_RELEASEDIR;
}

static bool is_read_only(uint32_t opcode)
{
    switch (opcode) {
    case FUSE_LOOKUP:
    case FUSE_GETATTR:
    case CHANNEL_STATX:
    case FUSE_READLINK:
    case FUSE_READ:
    case FUSE_STATFS:
    case FUSE_FSYNC:
    case FUSE_GETXATTR:
    case FUSE_LISTXATTR:
    case FUSE_OPENDIR:
    case FUSE_READDIR:
    case FUSE_READDIRPLUS:
    case FUSE_FSYNCDIR:
    case FUSE_SYNCFS:
    case FUSE_GETLK:
    case FUSE_LSEEK:
        return true;
    default:
        return false;
    }
}

static bool has_node(const struct inflight_request *request, uint64_t node)
{
    return node != 0 &&
           (request->nodes[0] == node || request->nodes[1] == node);
}

static bool changes_lock(uint32_t opcode)
{
    return opcode == FUSE_SETLK || opcode == FUSE_SETLKW;
}

/* An unlock may be waiting for the inode lock that another call has
 * (fusefs/ops/writebacks.c). Calls that concern locks never have that. */
static bool depends_on(uint32_t opcode, uint32_t abandoned)
{
    if (changes_lock(abandoned) && !is_release(opcode)) {
        return changes_lock(opcode) || opcode == FUSE_GETLK ||
               opcode == FUSE_FLUSH;
    }
    return is_release(opcode) || !is_read_only(abandoned);
}

/* Whether an older, abandoned request must end before this one begins. */
static bool is_blocked_locked(const struct entry *entry)
{
    const struct inflight_request *request = &entry->request;

    for (const struct entry *e = entry->older; e != nullptr; e = e->older) {
        if (e->is_abandoned &&
            (has_node(&e->request, request->nodes[0]) ||
             has_node(&e->request, request->nodes[1])) &&
            depends_on(request->opcode, e->request.opcode)) {
            return true;
        }
    }
    return false;
}

/* The link that points to the request's entry, or to NULL. */
static struct entry **find_locked(struct inflight *table, uint64_t unique)
{
    struct entry **link = &table->newest;

    while (*link != nullptr && (*link)->request.unique != unique) {
        link = &(*link)->older;
    }
    return link;
}

bool inflight_has_caller(struct inflight *table, uint32_t tid)
{
    if (table != nullptr) {
        LOCK_GUARD(&table->lock);
        for (const struct entry *e = table->newest; e != nullptr;
             e = e->older) {
            if (e->request.tid == tid) {
                return true;
            }
        }
    }
    return false;
}

bool inflight_has(struct inflight *table, uint32_t opcode, uint64_t node)
{
    if (table != nullptr) {
        LOCK_GUARD(&table->lock);
        for (const struct entry *e = table->newest; e != nullptr;
             e = e->older) {
            if (e->request.opcode == opcode && has_node(&e->request, node)) {
                return true;
            }
        }
    }
    return false;
}

int64_t inflight_oldest_ms(struct inflight *table)
{
    int64_t age_ms = -1;

    if (table != nullptr) {
        LOCK_GUARD(&table->lock);
        int64_t now_ms = clock_mono_ms();

        for (const struct entry *e = table->newest; e != nullptr;
             e = e->older) {
            age_ms = MAX(age_ms, now_ms - e->since_ms);
        }
    }
    return age_ms;
}

/* A caller that a full pipe leaves out is reported with its next request. */
static void report_locked(const struct inflight *table,
                          const struct entry *entry)
{
    const uint32_t *tid = &entry->request.tid;

    if (table->report_fd >= 0 && *tid != 0) {
        ssize_t n = write(table->report_fd, tid, sizeof *tid);

        (void)n;
    }
}

void inflight_report_callers(struct inflight *table, int fd)
{
    if (table != nullptr) {
        LOCK_GUARD(&table->lock);
        table->report_fd = fd;
        for (const struct entry *e = table->newest; e != nullptr;
             e = e->older) {
            report_locked(table, e);
        }
    }
}

int inflight_add(struct inflight *table, const struct inflight_request *request)
{
    struct entry *entry;

    if (table == nullptr) {
        return 0;
    }
    entry = malloc(sizeof *entry);
    if (entry == nullptr) {
        return -ENOMEM;
    }
    *entry = (struct entry){ .request = *request, .since_ms = clock_mono_ms() };
    (void)pthread_mutex_lock(&table->lock);
    entry->older = table->newest;
    table->newest = entry;
    table->n_entries++;
    report_locked(table, entry);
    (void)pthread_mutex_unlock(&table->lock);
    worker_wake_in(&table->watchdog, TICK_MS);
    added = entry;
    return 0;
}

/* The kernel ignores the result of a RELEASE, but allows only so many
 * background requests: one that must wait gets its reply first. */
static void wait_for_abandoned(struct inflight *table,
                               const struct entry *entry)
{
    bool is_blocked;

    (void)pthread_mutex_lock(&table->lock);
    is_blocked = is_blocked_locked(entry);
    (void)pthread_mutex_unlock(&table->lock);
    if (is_blocked && is_release(entry->request.opcode)) {
        table->config.reply(table->config.context, entry->request.unique, 0);
    }
    (void)pthread_mutex_lock(&table->lock);
    while (is_blocked_locked(entry)) {
        (void)pthread_cond_wait(&table->ended, &table->lock);
    }
    (void)pthread_mutex_unlock(&table->lock);
}

void inflight_enter(struct inflight *table, const void *handle)
{
    struct entry *entry = added;

    if (table == nullptr || entry == nullptr) {
        return;
    }
    added = nullptr;
    __atomic_store_n(&entry->handle, handle, __ATOMIC_RELAXED);
    if (__atomic_load_n(&table->n_abandoned, __ATOMIC_SEQ_CST) > 0) {
        wait_for_abandoned(table, entry);
    }
}

struct inflight_request inflight_remove(struct inflight *table, uint64_t unique)
{
    struct inflight_request request = { .unique = 0 };
    struct entry **link;
    struct entry *entry;

    if (table == nullptr) {
        return request;
    }
    (void)pthread_mutex_lock(&table->lock);
    link = find_locked(table, unique);
    entry = *link;
    if (entry != nullptr) {
        *link = entry->older;
        request = entry->request;
        table->n_entries--;
    }
    if (entry != nullptr && entry->is_signaled) {
        (void)__atomic_sub_fetch(&table->n_signaled, 1, __ATOMIC_SEQ_CST);
    }
    if (entry != nullptr && entry->is_abandoned) {
        (void)__atomic_sub_fetch(&table->n_abandoned, 1, __ATOMIC_SEQ_CST);
        (void)pthread_cond_broadcast(&table->ended);
    }
    (void)pthread_mutex_unlock(&table->lock);
    if (entry == added) {
        added = nullptr;
    }
    free(entry);
    return request;
}

/* ------------------------------------------------------------------ signals */

static void signal_locked(struct inflight *table, struct entry *entry)
{
    if (!entry->is_signaled) {
        entry->is_signaled = true;
        (void)__atomic_add_fetch(&table->n_signaled, 1, __ATOMIC_SEQ_CST);
    }
}

size_t inflight_recall_waits(struct inflight *table)
{
    if (table == nullptr) {
        return 0;
    }
    LOCK_GUARD(&table->lock);
    for (struct entry *e = table->newest; e != nullptr; e = e->older) {
        if (e->request.opcode == FUSE_SETLKW && !e->is_signaled) {
            e->request.is_recalled = true;
            signal_locked(table, e);
        }
    }
    return table->n_entries;
}

bool inflight_interrupt(struct inflight *table, uint64_t unique)
{
    struct entry *entry;

    if (table == nullptr) {
        return false;
    }
    (void)pthread_mutex_lock(&table->lock);
    entry = *find_locked(table, unique);
    if (entry != nullptr) {
        entry->request.is_recalled = false;
        signal_locked(table, entry);
    }
    (void)pthread_mutex_unlock(&table->lock);
    return entry != nullptr;
}

/* A copy of the handle's entry; zeroed if there is none. */
static struct entry copy_entry(struct inflight *table, const void *handle)
{
    struct entry copy = { .older = nullptr };

    LOCK_GUARD(&table->lock);
    for (const struct entry *e = table->newest; e != nullptr; e = e->older) {
        if (__atomic_load_n(&e->handle, __ATOMIC_RELAXED) == handle) {
            copy = *e;
            break;
        }
    }
    return copy;
}

bool inflight_is_signaled(struct inflight *table, const void *handle)
{
    return table != nullptr &&
           __atomic_load_n(&table->n_signaled, __ATOMIC_SEQ_CST) > 0 &&
           copy_entry(table, handle).is_signaled;
}

bool inflight_is_abandoned(struct inflight *table, uint64_t unique)
{
    const struct entry *entry;

    if (table == nullptr ||
        __atomic_load_n(&table->n_abandoned, __ATOMIC_SEQ_CST) == 0) {
        return false;
    }
    LOCK_GUARD(&table->lock);
    entry = *find_locked(table, unique);
    return entry != nullptr && entry->is_abandoned;
}

bool inflight_is_cancelled(struct inflight *table, const void *handle)
{
    struct entry entry;

    if (table == nullptr ||
        __atomic_load_n(&table->n_abandoned, __ATOMIC_SEQ_CST) == 0) {
        return false;
    }
    entry = copy_entry(table, handle);
    return entry.is_abandoned && entry.request.opcode != FUSE_FLUSH;
}

/* ----------------------------------------------------------------- watchdog */

/* A slow request whose caller may have been killed, or must not wait. */
struct suspect {
    struct inflight_request request;
    int64_t age_ms;
    bool is_signaled;
    bool may_be_killed;
    bool is_slow_lookup;
};

/* Whether the request is a step in resolving a path or listing a directory. */
static bool examines_path(uint32_t opcode)
{
    return opcode == FUSE_LOOKUP || opcode == FUSE_GETATTR ||
           opcode == CHANNEL_STATX || opcode == FUSE_GETXATTR ||
           opcode == FUSE_READLINK || opcode == FUSE_OPENDIR ||
           opcode == FUSE_READDIR || opcode == FUSE_READDIRPLUS;
}

/* No INTERRUPT comes for the FLUSH of an exiting process, nor for direct I/O,
 * which the kernel sends as background requests. */
static bool is_suspect(const struct entry *entry)
{
    uint32_t opcode = entry->request.opcode;

    return !entry->is_abandoned && !entry->request.is_recalled &&
           !is_release(opcode) &&
           (entry->is_signaled || opcode == FUSE_FLUSH || opcode == FUSE_READ ||
            opcode == FUSE_WRITE);
}

/* `ret_suspects` has room for all entries. Returns how many it holds. */
static size_t list_suspects_locked(const struct inflight *table,
                                   struct suspect *ret_suspects)
{
    int64_t min_ms = table->n_abandoned > 0 ? 0 : table->config.killed_ms;
    int64_t now_ms = clock_mono_ms();
    size_t n = 0;

    for (const struct entry *e = table->newest; e != nullptr; e = e->older) {
        int64_t age_ms = now_ms - e->since_ms;
        bool may_be_killed = is_suspect(e) && age_ms >= min_ms;
        bool is_slow_lookup = !e->is_abandoned && age_ms >= BRIEF_MS &&
                              examines_path(e->request.opcode);

        if (may_be_killed || is_slow_lookup) {
            /* A FLUSH behind an abandoned request is most likely the exit of
             * the same process. */
            bool is_exit =
                e->request.opcode == FUSE_FLUSH && is_blocked_locked(e);

            ret_suspects[n++] =
                (struct suspect){ .request = e->request,
                                  .age_ms = age_ms,
                                  .is_signaled = e->is_signaled || is_exit,
                                  .may_be_killed = may_be_killed,
                                  .is_slow_lookup = is_slow_lookup };
        }
    }
    return n;
}

static bool must_abandon(const struct inflight_config *config,
                         const struct suspect *suspect)
{
    if (suspect->is_slow_lookup && config->must_not_wait != nullptr &&
        config->must_not_wait(config->context, suspect->request.tid)) {
        return true;
    }
    if (!suspect->may_be_killed) {
        return false;
    }
    switch (config->caller_state(suspect->request.tid)) {
    case CALLER_KILLED:
        return true;
    case CALLER_EXITING:
        return suspect->request.opcode == FUSE_FLUSH &&
               suspect->age_ms >= config->exiting_ms;
    case CALLER_UNKNOWN:
        return suspect->is_signaled && suspect->age_ms >= config->unknown_ms;
    default:
        return false;
    }
}

/* After EINTR the kernel would drop its entry of the name, and detach the
 * mounts below it (fuse_rename_common(), fuse_rmdir(), fuse_unlink()). */
static int error_of_abandoned(uint32_t opcode)
{
    return opcode == FUSE_RENAME || opcode == FUSE_RENAME2 ||
                   opcode == FUSE_RMDIR || opcode == FUSE_UNLINK
               ? -ETIMEDOUT
               : -EINTR;
}

/* The mark precedes the reply, so every request that follows from the reply
 * sees it. */
static void abandon(struct inflight *table,
                    const struct inflight_request *request)
{
    uint64_t unique = request->unique;
    struct entry *entry;

    (void)pthread_mutex_lock(&table->lock);
    entry = *find_locked(table, unique);
    if (entry != nullptr) {
        entry->is_abandoned = true;
        (void)__atomic_add_fetch(&table->n_abandoned, 1, __ATOMIC_SEQ_CST);
    }
    (void)pthread_mutex_unlock(&table->lock);
    if (entry != nullptr) {
        table->config.reply(table->config.context, unique,
                            error_of_abandoned(request->opcode));
    }
}

static bool has_stall(struct inflight *table)
{
    int64_t stalled_ms = clock_mono_ms() - STALL_MS;

    LOCK_GUARD(&table->lock);
    for (const struct entry *e = table->newest; e != nullptr; e = e->older) {
        if (e->since_ms < stalled_ms && e->request.opcode != FUSE_SETLKW) {
            return true;
        }
    }
    return false;
}

/* The watchdog's step. It reads /proc without the lock. */
static int64_t check_callers(void *context)
{
    struct inflight *table = context;
    struct suspect *suspects = nullptr;
    int64_t delay_ms = WORKER_NO_TIMER;
    size_t n = 0;

    (void)pthread_mutex_lock(&table->lock);
    if (table->n_entries > 0) {
        delay_ms = TICK_MS;
        suspects = calloc(table->n_entries, sizeof *suspects);
        n = suspects != nullptr ? list_suspects_locked(table, suspects) : 0;
    }
    (void)pthread_mutex_unlock(&table->lock);
    for (size_t i = 0; i < n; i++) {
        if (must_abandon(&table->config, &suspects[i])) {
            abandon(table, &suspects[i].request);
        }
    }
    free(suspects);
    if (table->config.note_stall != nullptr && has_stall(table)) {
        table->config.note_stall(table->config.context);
    }
    return delay_ms;
}

/* --------------------------------------------------------------- life cycle */

int inflight_new(const struct inflight_config *config,
                 struct inflight **ret_table)
{
    struct inflight *table = calloc(1, sizeof *table);
    int rc;

    if (table == nullptr) {
        return -ENOMEM;
    }
    table->config = *config;
    table->report_fd = -1;
    (void)pthread_mutex_init(&table->lock, nullptr);
    (void)pthread_cond_init(&table->ended, nullptr);
    rc = worker_start(&table->watchdog, "inflight", check_callers, table, 0);
    if (rc != 0) {
        inflight_free(table);
        return rc;
    }
    *ret_table = table;
    return 0;
}

void inflight_free(struct inflight *table)
{
    if (table == nullptr) {
        return;
    }
    worker_stop(&table->watchdog);
    while (table->newest != nullptr) {
        inflight_remove(table, table->newest->request.unique);
    }
    (void)pthread_cond_destroy(&table->ended);
    (void)pthread_mutex_destroy(&table->lock);
    free(table);
}
