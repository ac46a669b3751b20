/* The order between pending data and deferred namespace changes.
 *
 * Deferred changes are numbered in sequence (session_last_deferred()). A
 * position in that sequence is an *op position*, and `since` is the position at
 * which a file became dirty. The mount may crash after any message, so this
 * invariant holds:
 *
 *   No change reaches a shard before that shard's data that was dirty at an
 *   earlier position, except in the same message.
 *
 * 1. A commit carries changes only up to the `since` of the oldest file that
 *    it does not include (file_order_position()).
 * 2. It must carry the changes that created its own files. So files are
 *    flushed in order of `since`, together with older ones (file_list.c).
 * 3. The changes between the files of one commit fit into one message
 *    (flush_list.c).
 * 4. The data of a removed file is dropped only if no message lies between
 *    the data and the removal (file_may_drop(), file_store_discard()).
 *
 * The invariant is waived for data that cannot be stored and has not been
 * promised (file_promise.c).
 *
 * Conversely, a commit includes all data of its files, however recent, so it
 * must not precede the promises made before their last change (W5):
 *
 * 5. Those for another shard are kept first, and those for the same shard join
 *    the flush (file_list.c).
 * 6. A file with changes both before and after a promise is *interleaved*, and
 *    needs the same message. Such files, and those that became dirty between
 *    their changes, form a *chain*, which no batch divides (flush_list.c). If a
 *    chain would grow too large, or a flush has already chosen its files, the
 *    later change waits until the promises are kept.
 * 7. It also waits until that flush has succeeded, because a retry takes the
 *    file's newer data too, but no further files. */
#include "client/file/file_order.h"

#include <assert.h>
#include <stdatomic.h>
#include <sys/param.h>

#include "common/clock.h"

#include "client/file/flush_batch.h"

/* One commit has room for this many files of any size; and for more, if they
 * have few bytes. */
constexpr unsigned FEW_FILES = 48;
constexpr unsigned FEW_SMALL_FILES = 192;
constexpr unsigned FEW_BYTES = 512u << 10;

/* However long the queue is, a commit can carry half a message of ops from its
 * oldest file on (session_message_limit()). That is enough for this many
 * changes, a deferred commit for each, and those of FEW_FILES. */
constexpr unsigned FEW_CHANGES = 32;

static const struct state_machine file_hold_machine = {
    "file_hold",
    { [HOLD_NONE] = { "none", STATE_BIT(HOLD_ACTIVE) },
      [HOLD_ACTIVE] = { "active",
                        STATE_BIT(HOLD_TAKEN) | STATE_BIT(HOLD_NONE) },
      [HOLD_TAKEN] = { "taken", STATE_BIT(HOLD_NONE) } }
};

/* ----------------------------------------------------------- the dirty list */

static void append_locked(struct file_order *order)
{
    order->dirty_since_ms = clock_mono_ms();
    TAILQ_INSERT_TAIL(&order->store->dirty, order, dirty_link);
    worker_wake_in(&order->store->writeback, FILE_STORE_TICK_MS);
    if (order->store->config.dirtied != nullptr) {
        order->store->config.dirtied(order->store->config.context);
    }
}

void file_order_join_locked(struct file_order *order)
{
    order->dirty_number = ++order->store->n_dirtied;
    order->since = order->active_since;
    append_locked(order);
}

void file_order_leave_locked(struct file_order *order)
{
    order->active_since = OP_POSITION_NONE;
    order->since = OP_POSITION_NONE;
    order->is_interleaved = false;
    order->is_frozen = false;
    order->may_retry = false;
    TAILQ_REMOVE(&order->store->dirty, order, dirty_link);
}

void file_order_restart_timer(struct file_order *order)
{
    LOCK_GUARD(&order->store->lock);
    assert(order->since != OP_POSITION_NONE);
    TAILQ_REMOVE(&order->store->dirty, order, dirty_link);
    append_locked(order);
}

void file_order_expedite(struct file_order *order)
{
    LOCK_GUARD(&order->store->lock);
    if (order->dirty_since_ms != 0) {
        order->dirty_since_ms = 0;
        worker_wake(&order->store->writeback);
    }
}

void file_order_renew_locked(struct file_order *order)
{
    LOCK_GUARD(&order->store->lock);
    order->since = order->active_since;
}

/* ------------------------------------------------------------------ changes */

/* The `since` of the first file in the chain that this one would join. */
static uint64_t chain_start_locked(const struct file_order *order)
{
    uint64_t start = order->since;
    uint64_t before;

    do {
        const struct file_order *other;

        before = start;
        TAILQ_FOREACH (other, &order->store->dirty, dirty_link) {
            if (other->is_interleaved && other->op_position >= start) {
                start = MIN(start, other->since);
            }
        }
    } while (start < before);
    return start;
}

/* Whether one commit can have the files of this one's shard that are dirty
 * since `start` or later, and the ops that have been deferred since. */
static bool fits_one_commit_locked(const struct file_order *order,
                                   const struct session_order *now,
                                   uint64_t start)
{
    const struct file_store *store = order->store;
    size_t room = now->has_few_ops && store->promised <= FEW_BYTES
                      ? FEW_SMALL_FILES
                      : FEW_FILES;
    const struct file_order *other;
    uint32_t pool = file_pool(order->file);

    TAILQ_FOREACH (other, &store->dirty, dirty_link) {
        uint32_t other_pool;

        if (other->since < start) {
            continue;
        }
        other_pool = file_pool(other->file);
        if (object_pool_shard(other_pool) != object_pool_shard(pool)) {
            continue;
        }
        if (!now->has_few_ops &&
            other->since + FEW_CHANGES < now->op_position) {
            return false;
        }
        if (!file_is_stuck(other->file) &&
            (room-- == 0 || other_pool != pool ||
             file_policy(other->file) != file_policy(order->file))) {
            return false;
        }
    }
    return true;
}

/* Returns whether the file's next commit can follow these promises. */
static bool follow(struct file_order *order, const struct session_order *now)
{
    LOCK_GUARD(&order->store->lock);
    bool interleaves = order->since != OP_POSITION_NONE &&
                       now->shard == file_shard(order->file);

    if (order->is_frozen || order->may_retry ||
        (interleaves &&
         !fits_one_commit_locked(order, now, chain_start_locked(order)))) {
        return false;
    }
    order->follows = MAX(order->follows, now->last);
    order->store->followed = MAX(order->store->followed, now->last);
    order->op_position = MAX(order->op_position, now->op_position);
    order->is_interleaved = order->is_interleaved || interleaves;
    return true;
}

/* The latest promise that the file's next commit is certain not to precede. */
static uint64_t covered(const struct file_order *order)
{
    return MAX(order->follows, order->own);
}

/* The commit that a rename awaits precedes that rename. It must not take along
 * a later change, whose ctime the rename would replace with an earlier one. */
static bool may_be_awaited(const struct file_order *order)
{
    return order->since != OP_POSITION_NONE &&
           session_awaiting(order->store->config.session,
                            file_view(order->file)->ino, 0) != 0;
}

int file_order_change(struct file *file)
{
    struct file_order *order = file_order(file);
    struct session *session = order->store->config.session;
    const struct session_order now = session_order_get(session);
    int rc = 0;

    if (now.shard != SESSION_NO_SHARD && now.last > covered(order) &&
        (may_be_awaited(order) || !follow(order, &now))) {
        rc = session_order_flush(session);
    }
    return file_error_is_transient(rc) ? rc : 0;
}

int file_order_promise(struct file *file)
{
    int rc = session_order_await_turn(file_order(file)->store->config.session,
                                      file_shard(file));

    return file_error_is_transient(rc) ? rc : file_order_change(file);
}

bool file_order_hold_locked(struct file_order *order)
{
    struct session *session = order->store->config.session;
    uint64_t next = covered(order) + 1;

    if (!session_order_hold(session, file_shard(order->file))) {
        return false;
    }
    file_order_release_locked(order);
    state_move_atomic(&file_hold_machine, &order->hold, HOLD_ACTIVE);
    if (session_order_get(session).last == next) {
        order->own = next;
    }
    return true;
}

void file_order_release_locked(struct file_order *order)
{
    if (order->hold != HOLD_NONE) {
        state_move_atomic(&file_hold_machine, &order->hold, HOLD_NONE);
        session_order_release(order->store->config.session);
    }
}

/* ------------------------------------------------------------------ commits */

bool file_order_freeze(struct file_order *order, uint64_t last)
{
    LOCK_GUARD(&order->store->lock);
    bool is_wanted = order->follows <= last || file_has_failed(order->file);

    order->is_frozen = order->is_frozen || is_wanted;
    return is_wanted;
}

void file_order_taken_locked(struct file_order *order)
{
    if (order->hold == HOLD_ACTIVE) {
        state_move_atomic(&file_hold_machine, &order->hold, HOLD_TAKEN);
    }
    LOCK_GUARD(&order->store->lock);
    order->is_frozen = false;
    order->may_retry = true;
}

static bool is_taken(const struct file *file,
                     const struct flush_item *items,
                     size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (items[i].file == file) {
            return items[i].is_taken;
        }
    }
    return false;
}

/* The `since` of the shard's oldest dirty file that is not among the items. */
static uint64_t find_left_behind(const struct flush_item *items,
                                 size_t n,
                                 bool only_promised)
{
    struct file_store *store = items[0].order->store;
    uint32_t shard = file_shard(items[0].file);
    uint64_t since = OP_POSITION_NONE;
    const struct file_order *order;

    LOCK_GUARD(&store->lock);
    TAILQ_FOREACH (order, &store->dirty, dirty_link) {
        if (order->since < since && file_shard(order->file) == shard &&
            (!only_promised || file_is_promised(order->file)) &&
            !is_taken(order->file, items, n)) {
            since = order->since;
        }
    }
    return since;
}

void file_store_dirty_since(struct file_store *store, uint64_t *ret_since)
{
    const struct file_order *order;

    for (size_t i = 0; i < SHARDS_MAX; i++) {
        ret_since[i] = OP_POSITION_NONE;
    }
    LOCK_GUARD(&store->lock);
    TAILQ_FOREACH (order, &store->dirty, dirty_link) {
        uint64_t *since = &ret_since[file_shard(order->file)];

        *since = MIN(*since, order->since);
    }
}

uint64_t file_order_position(const struct flush_item *items,
                             size_t n,
                             uint64_t now)
{
    struct session *session = items[0].order->store->config.session;
    uint64_t behind = find_left_behind(items, n, false);
    uint64_t followed = 0;
    uint64_t oldest = now;
    uint64_t op_position;

    for (size_t i = 0; i < n; i++) {
        oldest = MIN(oldest, items[i].order->since);
        followed = MAX(followed, items[i].order->op_position);
    }
    op_position = session_message_limit(session, items[0].view->ino, oldest,
                                        followed > oldest);
    followed = MIN(MIN(followed, now), op_position);
    /* The change at `behind` could be sent, but it probably creates that
     * file. */
    op_position = MIN(MIN(op_position, now), behind > 0 ? behind - 1 : 0);
    for (size_t i = 0; i < n; i++) {
        uint64_t since = items[i].is_taken ? items[i].order->since : 0;
        uint64_t needed =
            since <= behind
                ? since
                : session_last_deferred_on(session, items[i].view->ino, since);

        op_position = MAX(op_position, needed);
    }
    if (followed > op_position) { /* past data that waits for nodes */
        behind = find_left_behind(items, n, true);
        op_position = MAX(op_position, MIN(followed, behind));
    }
    return op_position;
}

/* ------------------------------------------------------------------ writers */

struct file_writer file_store_writer(struct file_store *store, pid_t thread)
{
    return (struct file_writer){
        thread, store->n_writes, session_order_get(store->config.session).last
    };
}

bool file_is_written_after(struct file *file, struct file_writer writer)
{
    return file_order(file)->write_number > writer.after;
}

void file_note_writer(struct file *file, pid_t thread)
{
    struct file_order *order = file_order(file);
    pid_t previous = atomic_exchange(&order->write_thread, thread);
    uint64_t number = ++order->store->n_writes;

    if (previous != thread && (previous != 0 || order->write_number != 0)) {
        order->unsure_number = number;
    }
    order->write_number = number;
}
