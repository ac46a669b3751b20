#include "client/file/file_list.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/array.h"

#include "client/file/file_order.h"
#include "client/file/file_state.h"

/* `*n_due` counts those that are selected because of their age. */
static bool is_wanted_locked(const struct file_order *order,
                             const struct file_selection *wanted,
                             size_t *n_due)
{
    bool is_due =
        *n_due < wanted->max && order->dirty_since_ms <= wanted->before_ms;

    if (order->file == wanted->also) {
        return true;
    }
    if ((wanted->shard != UINT32_MAX &&
         file_shard(order->file) != wanted->shard &&
         !(wanted->has_open_shard && order->hold != HOLD_NONE)) ||
        (wanted->omits_stuck && file_is_stuck(order->file))) {
        return false;
    }
    *n_due += is_due;
    return is_due || order->since < wanted->before ||
           (order->since < wanted->held_before && order->hold != HOLD_NONE) ||
           order->dirty_number < wanted->below_number;
}

/* Between two ops, files are in the order of the promises that they follow. */
static bool is_later_locked(const struct file_order *a,
                            const struct file_order *b)
{
    return a->since != b->since ? a->since > b->since : a->follows > b->follows;
}

/* Stable sort, oldest first. The store's lock must be held. */
static void sort_locked(struct file **files, size_t n)
{
    /* Insertion sort: only files that were flushed before are out of order. */
    for (size_t i = 1; i < n; i++) {
        struct file *file = files[i];
        size_t at = i;

        for (; at > 0 &&
               is_later_locked(file_order(files[at - 1]), file_order(file));
             at--) {
            files[at] = files[at - 1];
        }
        files[at] = file;
    }
}

/* Add the files that the selected ones must follow. Returns the number of dirty
 * files. */
static size_t widen_locked(const struct file_store *store,
                           const struct session_order *now,
                           struct file_selection *wanted)
{
    struct file_selection old;
    size_t n;

    do {
        const struct file_order *order;
        size_t n_due = 0;

        old = *wanted;
        n = 0;
        TAILQ_FOREACH (order, &store->dirty, dirty_link) {
            n++;
            if (!is_wanted_locked(order, wanted, &n_due)) {
                continue;
            }
            if (order->file != wanted->also) {
                wanted->before = MAX(wanted->before, order->since);
            }
            if (order->follows >= now->first &&
                file_shard(order->file) == now->shard) {
                wanted->before = MAX(wanted->before, order->op_position);
                wanted->held_before =
                    MAX(wanted->held_before, order->op_position + 1);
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
    struct session_order now = { .shard = SESSION_NO_SHARD };

    (void)pthread_mutex_lock(&store->lock);
    if (TAILQ_EMPTY(&store->dirty)) {
        return now;
    }
    do {
        (void)pthread_mutex_unlock(&store->lock);
        now = session_order_get(store->config.session);
        (void)pthread_mutex_lock(&store->lock);
    } while (store->followed > now.last);
    return now;
}

struct file_list file_list_collect(struct file_store *store,
                                   struct file_selection wanted)
{
    const struct session_order now = lock_with_order(store);
    struct file_list list = { .last = now.last };
    struct file_order *order;
    size_t n_due = 0;

    wanted.has_open_shard = wanted.shard == now.shard;
    list.files =
        calloc(widen_locked(store, &now, &wanted) + 1, sizeof(struct file *));
    TAILQ_FOREACH (order, &store->dirty, dirty_link) {
        if (list.files != nullptr && is_wanted_locked(order, &wanted, &n_due)) {
            order->is_frozen |= order->active_since != OP_POSITION_NONE;
            list.files[list.n++] = file_ref_locked(order->file);
            list.follows_other_shard |= order->follows >= now.first &&
                                        order->hold == HOLD_NONE &&
                                        file_shard(order->file) != now.shard;
        }
    }
    sort_locked(list.files, list.n);
    (void)pthread_mutex_unlock(&store->lock);
    return list;
}

struct file_list file_list_dirty(struct file_store *store)
{
    struct file_list list = { .n = 0 };
    const struct file_order *order;

    LOCK_GUARD(&store->lock);
    TAILQ_FOREACH (order, &store->dirty, dirty_link) {
        if (ARRAY_GROW(&list.files, list.n) != 0) {
            break;
        }
        list.files[list.n++] = file_ref_locked(order->file);
    }
    return list;
}

int file_list_written(struct file_store *store,
                      struct file_writer writer,
                      struct file_list *list)
{
    const struct file_order *order;

    LOCK_GUARD(&store->lock);
    TAILQ_FOREACH (order, &store->dirty, dirty_link) {
        if (!file_is_written_after(order->file, writer) &&
            order->unsure_number <= writer.after) {
            continue;
        }
        if (ARRAY_GROW(&list->files, list->n) != 0) {
            return -ENOMEM;
        }
        list->files[list->n++] = file_ref_locked(order->file);
    }
    return 0;
}

void file_list_release(struct file_list list)
{
    for (size_t i = 0; list.files != nullptr && i < list.n; i++) {
        file_put(list.files[i]);
    }
    free(list.files);
}
