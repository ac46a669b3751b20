/* Flushing many files. They are grouped into batches, whose files share objects
 * and one commit. If a batch fails in a way that may concern only some of its
 * files, those are flushed again singly. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/file/flush_batch.h"

/* Bounds of one commit. */
constexpr unsigned BATCH_EXTENTS_MAX = 16384;
constexpr unsigned BATCH_INLINE_MAX = 1u << 20;

/* How often one batch waits for a file that another thread is flushing. */
constexpr unsigned WAITS_MAX = 6;

/* --------------------------------------------------------- choosing a batch */

/* A batch being assembled. */
struct choice {
    struct flush_item *items; /* borrowed */
    size_t n_items;
    struct flush_load load;
    uint64_t oldest;  /* `since` of its files */
    uint64_t limit;   /* files that became dirty later are excluded */
    uint64_t skipped; /* another such limit: `since` of the skipped files */
    uint64_t last;    /* for file_order_freeze() */
    size_t chain_end; /* the index after the latest chain that it has begun */
    bool is_interleaved; /* one of its files is */
    bool may_wait; /* for a busy file, which an interleaved one may follow */
};

/* The file's flush_lock is held. Returns false, and releases it, if the file is
 * skipped. */
static bool choose(struct choice *choice, struct file *file)
{
    struct file_order *order = file_order(file);
    uint64_t since = order->since;

    if (!file_order_freeze(order, choice->last)) {
        (void)pthread_mutex_unlock(&order->flush_lock);
        return false;
    }
    choice->is_interleaved |= order->is_interleaved;
    if (since < choice->oldest || order->is_interleaved) {
        choice->oldest = MIN(choice->oldest, since);
        choice->limit = session_message_limit(
            order->store->config.session, file_view(file)->ino, choice->oldest,
            choice->is_interleaved);
    }
    choice->load = file_add_load(file, choice->load);
    choice->items[choice->n_items++] = flush_item_of(file);
    return true;
}

/* Whether one more file of the batch's shard joins it. */
enum fit {
    FIT_LOCKED, /* it does, and its flush_lock is held */
    FIT_BUSY,   /* another thread has its flush_lock */
    FIT_OTHER,  /* it belongs to another pool or policy */
    FIT_END,    /* the batch ends before it */
};

static bool is_within_bounds(struct flush_load load)
{
    return load.n_extents <= BATCH_EXTENTS_MAX &&
           load.inline_size <= BATCH_INLINE_MAX;
}

static enum fit lock_next(const struct choice *choice, struct file *file)
{
    struct file_order *order = file_order(file);
    struct flush_load sum = file_add_load(file, choice->load);
    uint64_t since = order->since;

    if (since != OP_POSITION_NONE &&
        since > MIN(choice->limit, choice->skipped)) {
        return FIT_END;
    }
    /* Interleaved files need one commit even if a policy has changed since.
     * Their objects are then stored separately. */
    if (file_pool(file) != file_pool(choice->items[0].file) ||
        (file_policy(file) != file_policy(choice->items[0].file) &&
         !choice->is_interleaved)) {
        return FIT_OTHER;
    }
    if (!is_within_bounds(sum)) {
        return FIT_END;
    }
    return pthread_mutex_trylock(&order->flush_lock) == 0 ? FIT_LOCKED
                                                          : FIT_BUSY;
}

/* Whether the batch has room for the whole chain (file_order.c) that begins
 * with files[first], if one does. It always has room for its first. */
static bool admit_chain(struct choice *choice,
                        struct file *const *files,
                        size_t first,
                        size_t n)
{
    uint32_t shard = file_shard(files[first]);
    uint64_t end = file_order(files[first])->since;
    struct flush_load sum = choice->load;
    size_t n_files = choice->n_items;
    bool is_chain = false;
    size_t i = first;

    if (first < choice->chain_end || end == OP_POSITION_NONE) {
        return true;
    }
    for (; i < n; i++) {
        const struct file_order *order =
            files[i] != nullptr ? file_order(files[i]) : nullptr;

        if (order == nullptr || order->since == OP_POSITION_NONE ||
            file_shard(files[i]) != shard) {
            continue;
        }
        if (order->since > end) {
            break;
        }
        if (order->is_interleaved) {
            is_chain = true;
            end = MAX(end, order->op_position);
        }
        sum = file_add_load(files[i], sum);
        n_files++;
    }
    choice->chain_end = i;
    return !is_chain || choice->n_items == 0 ||
           (end <= MIN(choice->limit, choice->skipped) &&
            n_files <= FLUSH_FILES_MAX && is_within_bounds(sum));
}

/* In reverse, so that a thread that waits for the first finds all unlocked. */
static void unlock_batch(const struct flush_item *items, size_t n)
{
    while (n > 0) {
        (void)pthread_mutex_unlock(&items[--n].order->flush_lock);
    }
}

/* Choose files of one pool and policy for a batch, and lock them. Blocks only
 * for the first file's lock. No file overtakes an older one of its shard, so
 * that a crash loses only the latest writes. Entries that have stalled are set
 * to NULL. Returns the entry of a busy file that the batch needs, or NULL. */
static struct file **try_batch(struct file **files,
                               size_t n,
                               struct choice *choice,
                               bool *ret_has_stalled)
{
    uint32_t shard = 0;

    for (size_t i = 0; i < n && choice->n_items < FLUSH_FILES_MAX; i++) {
        struct file *file = files[i];
        enum fit fit = FIT_LOCKED;

        if (file == nullptr ||
            (choice->n_items > 0 && file_shard(file) != shard)) {
            continue;
        }
        if (choice->n_items == 0 && !file_lock_unless_stalled(file)) {
            files[i] = nullptr;
            *ret_has_stalled = true;
            continue;
        }
        if (!admit_chain(choice, files, i, n)) {
            break;
        }
        if (choice->n_items == 0) {
            shard = file_shard(file);
        } else {
            fit = lock_next(choice, file);
        }
        if (fit == FIT_LOCKED) {
            files[i] = choose(choice, file) ? file : nullptr;
        } else if (fit == FIT_BUSY && choice->is_interleaved &&
                   choice->may_wait) {
            return &files[i];
        } else if (fit == FIT_END || file_order(file)->hold != HOLD_NONE) {
            break;
        } else {
            uint64_t since = file_order(file)->since;

            choice->skipped = MIN(choice->skipped, since);
        }
    }
    return nullptr;
}

/* As try_batch(), waiting for busy files. The chosen entries are set to NULL.
 */
static size_t choose_batch(const struct file_list *left,
                           struct flush_item *ret_items,
                           bool *ret_has_stalled)
{
    for (size_t n_waits = 0;; n_waits++) {
        struct choice choice = { .items = ret_items,
                                 .oldest = OP_POSITION_NONE,
                                 .limit = OP_POSITION_NONE,
                                 .skipped = OP_POSITION_NONE,
                                 .last = left->last,
                                 .may_wait = n_waits < WAITS_MAX };
        struct file **busy =
            try_batch(left->files, left->n, &choice, ret_has_stalled);

        if (busy == nullptr) {
            for (size_t i = 0, n = 0; n < choice.n_items; i++) {
                if (left->files[i] == ret_items[n].file) {
                    left->files[i] = nullptr;
                    n++;
                }
            }
            return choice.n_items;
        }
        unlock_batch(ret_items, choice.n_items);
        if (file_lock_unless_stalled(*busy)) {
            (void)pthread_mutex_unlock(&file_order(*busy)->flush_lock);
        } else {
            *busy = nullptr;
            *ret_has_stalled = true;
        }
    }
}

/* ----------------------------------------------------------------- flushing */

/* Whether to flush a file again on its own, after its batch. Only then can
 * pinned data go inline. A full shard accepts the commit that frees the blocks
 * of a removed file, unless other data comes with it. */
static bool needs_own_flush(const struct file_store *store,
                            const struct flush_item *item)
{
    const struct flush_rule rule = flush_rule_of(item->result.outcome);

    if (rule.stops == STOPS_SHARD) {
        return objio_must_retry(store->config.objio, item->result.error);
    }
    return rule.splits_batch || (item->is_pinned && !flush_item_is_ok(item)) ||
           (item->is_dropped && item->result.outcome == FLUSH_NO_SPACE);
}

/* Flush the files of the items, whose flush_locks are held. The outcome is
 * FLUSH_RESTART if the session was lost, because late data is grouped
 * differently. */
static struct flush_result flush_batch(struct file_store *store,
                                       struct flush_item *items,
                                       size_t n,
                                       enum flush_how how)
{
    uint64_t number = session_number(store->config.session);
    struct flush_result all = { .outcome = FLUSH_OK };

    if (n > 1) {
        flush_batch_run(store, items, n, how, LOG_WAIT_BRIEF);
        if (session_number(store->config.session) != number) {
            return flush_result_for(FLUSH_RESTART);
        }
    }
    for (size_t i = 0; i < n; i++) {
        struct flush_result result = items[i].result;

        if (n == 1 || needs_own_flush(store, &items[i])) {
            result = flush_rule_of(all.outcome).stops != STOPS_NONE
                         ? all
                         : file_flush_held(items[i].file, how, LOG_WAIT_BRIEF);
        }
        assert(result.outcome != FLUSH_RESTART &&
               result.outcome != FLUSH_NOT_READY);
        file_note_result(items[i].file, result);
        all = flush_result_combine(all, result);
    }
    return all;
}

/* Flush the files in batches. Data that waits for nodes is left behind (W4). */
static struct flush_result flush_many(struct file_store *store,
                                      const struct file_list *list,
                                      enum flush_how how)
{
    struct flush_item items[FLUSH_FILES_MAX];
    struct flush_result all = { .outcome = FLUSH_OK };
    enum flush_stops stops = STOPS_NONE;
    struct file_list left = *list;
    bool has_stalled = false;
    size_t n_items;

    left.files = list->files != nullptr
                     ? calloc(list->n + 1, sizeof(struct file *))
                     : nullptr;
    if (left.files == nullptr) {
        return flush_result_of(-ENOMEM);
    }
    memcpy(left.files, list->files, list->n * sizeof(struct file *));
    while (stops != STOPS_LATER &&
           (n_items = choose_batch(&left, items, &has_stalled)) > 0) {
        uint32_t pool = file_pool(items[0].file);
        struct flush_result result = flush_batch(store, items, n_items, how);

        unlock_batch(items, n_items);
        if (result.outcome == FLUSH_RESTART) {
            memcpy(left.files, list->files, left.n * sizeof(struct file *));
            continue;
        }
        stops = flush_rule_of(result.outcome).stops;
        for (size_t i = 0; stops == STOPS_SHARD && i < left.n; i++) {
            if (left.files[i] != nullptr && file_pool(left.files[i]) == pool) {
                left.files[i] = nullptr;
            }
        }
        all = flush_result_combine(all, result);
    }
    free(left.files);
    return has_stalled && all.outcome == FLUSH_OK
               ? flush_result_for(FLUSH_STALLED)
               : all;
}

static bool has_file(const struct file_list *list, const struct file *file)
{
    for (size_t i = 0; i < list->n; i++) {
        if (list->files[i] == file) {
            return true;
        }
    }
    return false;
}

/* Flush the wanted files and all promised ones singly, in the order of their
 * dirty_number, in which none has to wait for a later one. */
static struct flush_result flush_by_number(struct file_store *store,
                                           const struct file_list *wanted,
                                           enum flush_how how)
{
    struct file_list list = file_list_collect(store, FILES_ALL_DIRTY);
    struct file_list one = { .n = 1, .last = list.last };
    struct flush_result all = { .outcome = FLUSH_OK };

    if (list.files == nullptr) {
        return flush_result_of(-ENOMEM);
    }
    for (size_t i = 0;
         i < list.n && flush_rule_of(all.outcome).stops != STOPS_SHARD; i++) {
        for (size_t j = i + 1; j < list.n; j++) {
            struct file *other = list.files[j];

            if (file_order(other)->dirty_number <
                file_order(list.files[i])->dirty_number) {
                list.files[j] = list.files[i];
                list.files[i] = other;
            }
        }
        if (file_is_promised(list.files[i]) ||
            has_file(wanted, list.files[i])) {
            one.files = &list.files[i];
            all = flush_result_combine(all, flush_many(store, &one, how));
        }
    }
    file_list_release(list);
    return all;
}

struct flush_result flush_list(struct file_store *store,
                               struct file_list list,
                               enum flush_how how,
                               enum log_wait wait)
{
    struct flush_result result = flush_result_of(
        list.follows_other_shard ? session_order_flush(store->config.session)
                                 : 0);

    if (flush_rule_of(result.outcome).stops != STOPS_SHARD) {
        result = flush_many(store, &list, how);
    }
    /* This repeats only if programs change the order meanwhile. */
    while (result.outcome == FLUSH_POSTPONED) {
        result = flush_by_number(store, &list, how);
    }
    if (result.outcome == FLUSH_STALLED && wait == LOG_WAIT_FULL) {
        result = flush_result_of(0);
        for (size_t i = 0; i < list.n && result.outcome == FLUSH_OK; i++) {
            result = file_flush_waiting(list.files[i], list.last, how);
        }
    }
    file_list_release(list);
    return result;
}
