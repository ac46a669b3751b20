#include "fusefs/ops/append_order.h"

#include <pthread.h>

#include "common/clock.h"

#include "client/inode/inode_pages.h"

/* How long a request waits for an earlier one that no worker has begun yet: if
 * there very likely is one, and if there may be one. */
#define LIKELY_MS   1000
#define POSSIBLE_MS 100

/* A request that the kernel has filled is at least this large. */
#define FULL_REQUEST_SIZE (768u << 10)

static pthread_once_t once = PTHREAD_ONCE_INIT;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t ended;
static struct append_order *in_progress; /* borrowed; guarded by lock */

static void init(void)
{
    clock_cond_init(&ended);
}

static uint64_t known_size(const struct handle *handle)
{
    struct file_attr known = { .size = 0 };
    Gabion__Attr attr;

    if (inode_attr(handle->inode, &attr)) {
        ops_file_attr(&attr, &known);
    }
    file_overlay_attr(handle->file, &known);
    return known.size;
}

/* The first request of a call begins where the kernel takes the file to end.
 * That is the end of the previous append or of the file, unless another mount
 * has changed the size. */
static int64_t patience_ms(const struct handle *handle, uint64_t offset)
{
    uint64_t previous_end = inode_pages_append_end(handle->inode);
    uint64_t size = offset != previous_end ? known_size(handle) : offset;

    if (offset > size) {
        return LIKELY_MS;
    }
    return offset < size && offset >= previous_end + FULL_REQUEST_SIZE
               ? POSSIBLE_MS
               : 0;
}

static bool has_earlier_locked(const struct append_order *order)
{
    const struct append_order *other = in_progress;

    while (other != NULL &&
           (other->inode != order->inode || other->offset >= order->offset)) {
        other = other->next;
    }
    return other != NULL;
}

void append_order_begin(struct append_order *order,
                        const struct handle *handle,
                        uint64_t offset)
{
    int64_t until_ms = clock_mono_ms() + patience_ms(handle, offset);

    (void)pthread_once(&once, init);
    (void)pthread_mutex_lock(&lock);
    *order = (struct append_order){ in_progress, handle->inode, offset };
    in_progress = order;
    for (;;) {
        if (has_earlier_locked(order)) {
            (void)pthread_cond_wait(&ended, &lock);
        } else if (clock_mono_ms() < until_ms &&
                   inode_pages_append_end(order->inode) != offset) {
            (void)clock_cond_wait(&ended, &lock, until_ms);
        } else {
            break;
        }
    }
    (void)pthread_mutex_unlock(&lock);
}

void append_order_end(struct append_order *order, size_t size)
{
    struct append_order **link = &in_progress;

    inode_pages_appended(order->inode, order->offset + size);
    (void)pthread_mutex_lock(&lock);
    while (*link != order) {
        link = &(*link)->next;
    }
    *link = order->next;
    (void)pthread_cond_broadcast(&ended);
    (void)pthread_mutex_unlock(&lock);
}
