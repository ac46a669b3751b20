#include "client/file/file_list.h"

#include <stdlib.h>
#include <sys/param.h>

#include "client/file/file_impl.h"

/* `*n_due` counts those that are selected because of their age. */
static bool is_wanted_locked(const struct file *file,
                             const struct file_selection *wanted,
                             size_t *n_due)
{
    bool is_due =
        *n_due < wanted->max && file->dirty_since_ms <= wanted->before_ms;

    if (file == wanted->also) {
        return true;
    }
    if ((wanted->shard != UINT32_MAX && file_shard(file) != wanted->shard &&
         !(wanted->has_open_shard && file->order.hold != HOLD_NONE)) ||
        (wanted->omits_stuck && file_is_stuck(file))) {
        return false;
    }
    *n_due += is_due;
    return is_due || file->since < wanted->before ||
           (file->since < wanted->held_before &&
            file->order.hold != HOLD_NONE) ||
           file->dirty_number < wanted->below_number;
}

/* Between two ops, files are in the order of the promises that they follow. */
static bool is_later_locked(const struct file *a, const struct file *b)
{
    return a->since != b->since ? a->since > b->since
                                : a->order.follows > b->order.follows;
}

/* Stable sort, oldest first. The store's lock must be held. */
static void sort_locked(struct file **files, size_t n)
{
    /* Insertion sort: only files that were flushed before are out of order. */
    for (size_t i = 1; i < n; i++) {
        struct file *file = files[i];
        size_t at = i;

        for (; at > 0 && is_later_locked(files[at - 1], file); at--) {
            files[at] = files[at - 1];
        }
        files[at] = file;
    }
}

/* Add the files that the selected ones must follow. Returns the number of dirty
 * files. */
static size_t widen_locked(const struct file_store *store,
                           const struct session_order *order,
                           struct file_selection *wanted)
{
    struct file_selection old;
    size_t n;

    do {
        const struct file *file;
        size_t n_due = 0;

        old = *wanted;
        n = 0;
        TAILQ_FOREACH (file, &store->dirty, dirty_link) {
            n++;
            if (!is_wanted_locked(file, wanted, &n_due)) {
                continue;
            }
            if (file != wanted->also) {
                wanted->before = MAX(wanted->before, file->since);
            }
            if (file->order.follows >= order->first &&
                file_shard(file) == order->shard) {
                wanted->before = MAX(wanted->before, file->order.op_position);
                wanted->held_before =
                    MAX(wanted->held_before, file->order.op_position + 1);
            }
        }
    } while (wanted->before != old.before ||
             wanted->held_before != old.held_before);
    return n;
}

/* Take the store's lock, and get an order that no file is ahead of. The
 * session's lock must not be taken inside the store's. Without dirty files the
 * session may be closed already. */
static struct session_order lock_with_order(struct file_store *store)
{
    struct session_order order = { .shard = SESSION_NO_SHARD };

    (void)pthread_mutex_lock(&store->lock);
    if (TAILQ_EMPTY(&store->dirty)) {
        return order;
    }
    do {
        (void)pthread_mutex_unlock(&store->lock);
        order = session_order_get(store->config.session);
        (void)pthread_mutex_lock(&store->lock);
    } while (store->followed > order.last);
    return order;
}

struct file_list file_list_collect(struct file_store *store,
                                   struct file_selection wanted)
{
    const struct session_order order = lock_with_order(store);
    struct file_list list = { .last = order.last };
    struct file *file;
    size_t n_due = 0;

    wanted.has_open_shard = wanted.shard == order.shard;
    list.files =
        calloc(widen_locked(store, &order, &wanted) + 1, sizeof(struct file *));
    TAILQ_FOREACH (file, &store->dirty, dirty_link) {
        if (list.files != NULL && is_wanted_locked(file, &wanted, &n_due)) {
            file->refs++;
            file->order.is_frozen |= file->active_since != OP_POSITION_NONE;
            list.files[list.n++] = file;
            list.follows_other_shard |= file->order.follows >= order.first &&
                                        file->order.hold == HOLD_NONE &&
                                        file_shard(file) != order.shard;
        }
    }
    sort_locked(list.files, list.n);
    (void)pthread_mutex_unlock(&store->lock);
    return list;
}

void file_list_release(struct file_list list)
{
    for (size_t i = 0; list.files != NULL && i < list.n; i++) {
        file_put(list.files[i]);
    }
    free(list.files);
}
