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
 *    flushed in order of `since`, together with older ones (file_store.c).
 * 3. The changes between the files of one commit fit into one message
 *    (file_flush.c).
 * 4. The data of a removed file is dropped only if no message lies between
 *    the data and the removal (flush_batch.c, file_store_discard()).
 *
 * The invariant is waived for data that cannot be stored and has not been
 * promised (file_promise.c). Its converse does not hold: a commit includes all
 * data of its files, however recent. */
#include <sys/param.h>

#include "common/thread/lock_guard.h"

#include "client/file/flush_batch.h"

uint32_t file_pool(const struct file *file)
{
    return file->store->config.meta->pool(file->store->config.meta, file->ino);
}

uint32_t file_shard(const struct file *file)
{
    return object_pool_shard(file_pool(file));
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
static uint64_t find_left_behind(const struct flush_item *items, size_t n)
{
    struct file_store *store = items[0].file->store;
    uint32_t shard = file_shard(items[0].file);
    uint64_t since = OP_POSITION_NONE;

    LOCK_GUARD(&store->lock);
    for (const struct file *file = TAILQ_FIRST(&store->dirty); file != NULL;
         file = TAILQ_NEXT(file, dirty_link)) {
        if (file->since < since && file_shard(file) == shard &&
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
    uint64_t behind = find_left_behind(items, n);
    uint64_t oldest = now;
    uint64_t op_position;

    for (size_t i = 0; i < n; i++) {
        oldest = MIN(oldest, items[i].file->since);
    }
    op_position = session_message_limit(session, items[0].file->ino, oldest);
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
    return op_position;
}
