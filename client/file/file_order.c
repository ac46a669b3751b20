/* Where pending bytes stand among the changes of names that are deferred.
 *
 * These changes are counted (file_meta.now()), a count is a *moment*, and a
 * dirty file has been so `since` one. The mount may die after any message, so:
 *
 *   no change goes to a shard before the bytes that are pending there since an
 *   earlier moment, unless in one message with them.
 *
 * 1. A commit takes changes along only up to the `since` of the oldest file
 *    that it leaves behind (file_order_moment()).
 * 2. It must take along what made its own files, though. So files are flushed
 *    in the order of their `since`, and older ones with them (file_store.c).
 * 3. The files of a commit are no further apart than a message is long
 *    (file_flush.c).
 * 4. Bytes of a removed file are dropped only where that leaves no message
 *    between them and the removal (flush_batch.c, file_store_discard()).
 *
 * The rule is given up for bytes that cannot be stored. Nor does the opposite
 * hold: a commit has all that was written to its files, however late. */
#include "client/file/flush_batch.h"

uint32_t file_shard(const struct file *file)
{
    const struct file_meta *meta = file->store->config.meta;

    return object_pool_shard(meta->pool(meta, file->ino));
}

uint64_t file_since(struct file *file)
{
    uint64_t since;

    (void)pthread_mutex_lock(&file->lock);
    since = file->since;
    (void)pthread_mutex_unlock(&file->lock);
    return since;
}

void file_order_sort_locked(struct file **files, size_t n)
{
    /* By insertion: only files that have been flushed before are out of place.
     */
    for (size_t i = 1; i < n; i++) {
        struct file *file = files[i];
        size_t at = i;

        for (; at > 0 && files[at - 1]->since > file->since; at--) {
            files[at] = files[at - 1];
        }
        files[at] = file;
    }
}

static uint64_t earlier(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t later(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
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

/* The `since` of the oldest file that the items leave behind at their shard. */
static uint64_t find_left_behind(const struct flush_item *items, size_t n)
{
    struct file_store *store = items[0].file->store;
    uint32_t shard = file_shard(items[0].file);
    uint64_t since = MOMENT_NEVER;

    (void)pthread_mutex_lock(&store->lock);
    for (const struct file *file = TAILQ_FIRST(&store->dirty); file != NULL;
         file = TAILQ_NEXT(file, dirty_link)) {
        if (file->since < since && file_shard(file) == shard &&
            !is_taken(file, items, n)) {
            since = file->since;
        }
    }
    (void)pthread_mutex_unlock(&store->lock);
    return since;
}

uint64_t file_order_moment(const struct flush_item *items,
                           size_t n,
                           uint64_t now)
{
    struct file_meta *meta = items[0].file->store->config.meta;
    uint64_t behind = find_left_behind(items, n);
    uint64_t oldest = now;
    uint64_t moment;

    for (size_t i = 0; i < n; i++) {
        oldest = earlier(oldest, file_since(items[i].file));
    }
    moment = earlier(now, meta->reach(meta, items[0].file->ino, oldest));
    /* The change at `behind` may go, but most likely it makes that file. */
    moment = earlier(moment, behind > 0 ? behind - 1 : 0);
    for (size_t i = 0; i < n; i++) {
        struct file *file = items[i].file;
        uint64_t since = items[i].is_taken ? file_since(file) : 0;

        moment = later(moment, since <= behind
                                   ? since
                                   : meta->last_change(meta, file->ino, since));
    }
    return moment;
}
