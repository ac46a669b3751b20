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
 *    (file_flush.c).
 * 4. The data of a removed file is dropped only if no message lies between
 *    the data and the removal (flush_batch.c, file_store_discard()).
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
 *    needs the same message. If that is too small, or a flush has already
 *    chosen its files, the later change waits until the promises are kept.
 * 7. It also waits until that flush has succeeded, because a retry takes the
 *    file's newer data too, but no further files. */
#include <sys/param.h>

#include "common/thread/lock_guard.h"

#include "client/file/flush_batch.h"

/* One commit has room for this many files of any size; and for more, if they
 * have few bytes. */
#define FEW_FILES       48u
#define FEW_SMALL_FILES 192u
#define FEW_BYTES       (512u << 10)

uint32_t file_pool(const struct file *file)
{
    return file->store->config.meta->pool(file->store->config.meta, file->ino);
}

uint32_t file_shard(const struct file *file)
{
    return object_pool_shard(file_pool(file));
}

/* ------------------------------------------------------------------ changes */

/* Whether one commit can have all dirty files of this one's shard. */
static bool fits_one_commit_locked(const struct file *file)
{
    const struct file_store *store = file->store;
    size_t room = store->promised <= FEW_BYTES ? FEW_SMALL_FILES : FEW_FILES;
    uint32_t pool = file_pool(file);

    for (const struct file *other = TAILQ_FIRST(&store->dirty); other != NULL;
         other = TAILQ_NEXT(other, dirty_link)) {
        uint32_t other_pool = file_pool(other);

        if (object_pool_shard(other_pool) == object_pool_shard(pool) &&
            !file_is_stuck(other) &&
            (room-- == 0 || other_pool != pool ||
             other->policy != file->policy)) {
            return false;
        }
    }
    return true;
}

/* Returns whether the file's next commit can follow these promises. */
static bool follow(struct file *file, const struct session_order *now)
{
    struct file_order *order = &file->order;
    LOCK_GUARD(&file->store->lock);
    bool interleaves =
        file->since != OP_POSITION_NONE && now->shard == file_shard(file);

    if (order->is_frozen || order->may_retry ||
        (interleaves && !(now->has_few_ops && fits_one_commit_locked(file)))) {
        return false;
    }
    order->follows = MAX(order->follows, now->last);
    file->store->followed = MAX(file->store->followed, now->last);
    order->op_position = MAX(order->op_position, now->op_position);
    order->is_interleaved = order->is_interleaved || interleaves;
    return true;
}

/* The latest promise that the file's next commit is certain not to precede. */
static uint64_t covered(const struct file *file)
{
    return MAX(file->order.follows, file->order.own);
}

int file_order_change(struct file *file)
{
    struct session *session = file->store->config.session;
    const struct session_order now = session_order_get(session);
    int rc = 0;

    if (now.shard != SESSION_NO_SHARD && now.last > covered(file) &&
        !follow(file, &now)) {
        rc = session_order_flush(session);
    }
    return file_error_is_transient(rc) ? rc : 0;
}

int file_order_promise(struct file *file)
{
    int rc =
        session_order_await_turn(file->store->config.session, file_shard(file));

    return file_error_is_transient(rc) ? rc : file_order_change(file);
}

bool file_order_hold_locked(struct file *file)
{
    struct session *session = file->store->config.session;
    uint64_t next = covered(file) + 1;

    if (!session_order_hold(session, file_shard(file))) {
        return false;
    }
    file_order_release_locked(file);
    state_move_atomic(&file_hold_machine, &file->order.hold, HOLD_ACTIVE);
    if (session_order_get(session).last == next) {
        file->order.own = next;
    }
    return true;
}

void file_order_release_locked(struct file *file)
{
    if (file->order.hold != HOLD_NONE) {
        state_move_atomic(&file_hold_machine, &file->order.hold, HOLD_NONE);
        session_order_release(file->store->config.session);
    }
}

/* ------------------------------------------------------------------ commits */

bool file_order_freeze(struct file *file, uint64_t last)
{
    LOCK_GUARD(&file->store->lock);
    bool is_wanted = file->order.follows <= last || file_has_failed(file);

    file->order.is_frozen = file->order.is_frozen || is_wanted;
    return is_wanted;
}

void file_order_taken_locked(struct file *file)
{
    if (file->order.hold == HOLD_ACTIVE) {
        state_move_atomic(&file_hold_machine, &file->order.hold, HOLD_TAKEN);
    }
    LOCK_GUARD(&file->store->lock);
    file->order.is_frozen = false;
    file->order.may_retry = true;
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
    struct file_store *store = items[0].file->store;
    uint32_t shard = file_shard(items[0].file);
    uint64_t since = OP_POSITION_NONE;

    LOCK_GUARD(&store->lock);
    for (const struct file *file = TAILQ_FIRST(&store->dirty); file != NULL;
         file = TAILQ_NEXT(file, dirty_link)) {
        if (file->since < since && file_shard(file) == shard &&
            (!only_promised || file->promised > 0) &&
            !is_taken(file, items, n)) {
            since = file->since;
        }
    }
    return since;
}

void file_store_dirty_since(struct file_store *store, uint64_t *ret_since)
{
    for (size_t i = 0; i < SHARDS_MAX; i++) {
        ret_since[i] = OP_POSITION_NONE;
    }
    LOCK_GUARD(&store->lock);
    for (const struct file *file = TAILQ_FIRST(&store->dirty); file != NULL;
         file = TAILQ_NEXT(file, dirty_link)) {
        uint64_t *since = &ret_since[file_shard(file)];

        *since = MIN(*since, file->since);
    }
}

uint64_t file_order_position(const struct flush_item *items,
                             size_t n,
                             uint64_t now)
{
    struct session *session = items[0].file->store->config.session;
    uint64_t behind = find_left_behind(items, n, false);
    uint64_t followed = 0;
    uint64_t oldest = now;
    uint64_t op_position;

    for (size_t i = 0; i < n; i++) {
        oldest = MIN(oldest, items[i].file->since);
        followed = MAX(followed, items[i].file->order.op_position);
    }
    op_position = session_message_limit(session, items[0].file->ino, oldest,
                                        followed > oldest);
    followed = MIN(MIN(followed, now), op_position);
    /* The change at `behind` could be sent, but it probably creates that
     * file. */
    op_position = MIN(MIN(op_position, now), behind > 0 ? behind - 1 : 0);
    for (size_t i = 0; i < n; i++) {
        uint64_t since = items[i].is_taken ? items[i].file->since : 0;
        uint64_t needed =
            since <= behind
                ? since
                : session_last_deferred_on(session, items[i].file->ino, since);

        op_position = MAX(op_position, needed);
    }
    if (followed > op_position) { /* past data that waits for nodes */
        behind = find_left_behind(items, n, true);
        op_position = MAX(op_position, MIN(followed, behind));
    }
    return op_position;
}
