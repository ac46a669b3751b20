#include "client/meta/inspect_queue.h"

#include <errno.h>

#include "cluster/validate/validate.h"
#include "common/clock.h"
#include "common/thread/lock_guard.h"

/* How long a query waits for the RPC ahead of it, which may be waiting for a
 * lease recall or a new leader. */
constexpr int WAIT_MS = 20;

enum waiter_state {
    WAITER_QUEUED,
    WAITER_SENT, /* some thread's RPC carries the query */
    WAITER_DONE
};

/* One call of inspect_queue_run(), on its thread's stack. */
struct inspect_waiter {
    TAILQ_ENTRY(inspect_waiter) link;
    Gabion__InodeQuery *query TRANSIENT; /* borrowed */
    pthread_cond_t wake;
    enum waiter_state state TRANSIENT;
    int rc TRANSIENT;
    Gabion__InodeInfo *info TRANSIENT; /* owned, if `rc` is 0 */
};

void inspect_queue_init(struct inspect_queue *queue, struct meta_client *meta)
{
    *queue = (struct inspect_queue){ .meta = meta,
                                     .lock = PTHREAD_MUTEX_INITIALIZER };
    for (size_t i = 0; i < SHARDS_MAX; i++) {
        TAILQ_INIT(&queue->shards[i].waiters);
    }
}

static void send_batch(struct meta_client *meta,
                       struct inspect_waiter *const *batch,
                       size_t n)
{
    Gabion__InodeQuery *queries[INSPECT_QUERIES_MAX];
    Gabion__InspectReply *reply = nullptr;
    int rc;

    for (size_t i = 0; i < n; i++) {
        queries[i] = batch[i]->query;
    }
    rc = meta_client_inspect(meta, queries, n, &reply);
    for (size_t i = 0; i < n; i++) {
        batch[i]->rc = rc != 0 ? rc : -reply->info[i]->error;
        if (batch[i]->rc == 0) {
            batch[i]->info = reply->info[i];
            reply->info[i] = nullptr; /* protobuf-c frees only the others */
        }
    }
    gabion__inspect_reply__free_unpacked(reply, nullptr);
}

/* Send the query of `own` and the others that are queued. Drops the lock while
 * the RPC is in flight. */
static void send_queued_locked(struct inspect_queue *queue,
                               struct inspect_shard *shard,
                               struct inspect_waiter *own)
{
    struct inspect_waiter *batch[INSPECT_QUERIES_MAX];
    struct inspect_waiter *next = own;
    size_t n = 0;

    do {
        TAILQ_REMOVE(&shard->waiters, next, link);
        next->state = WAITER_SENT;
        batch[n++] = next;
        next = TAILQ_FIRST(&shard->waiters);
    } while (next != nullptr && n < INSPECT_QUERIES_MAX);
    shard->n_in_flight++;
    (void)pthread_mutex_unlock(&queue->lock);

    send_batch(queue->meta, batch, n);

    (void)pthread_mutex_lock(&queue->lock);
    shard->n_in_flight--;
    for (size_t i = 0; i < n; i++) {
        batch[i]->state = WAITER_DONE;
        (void)pthread_cond_signal(&batch[i]->wake);
    }
    if (!TAILQ_EMPTY(&shard->waiters)) {
        (void)pthread_cond_signal(&TAILQ_FIRST(&shard->waiters)->wake);
    }
}

static void await_result(struct inspect_queue *queue,
                         struct inspect_shard *shard,
                         struct inspect_waiter *waiter)
{
    int64_t until_ms = clock_mono_ms() + WAIT_MS;

    LOCK_GUARD(&queue->lock);
    TAILQ_INSERT_TAIL(&shard->waiters, waiter, link);
    while (waiter->state != WAITER_DONE) {
        if (waiter->state == WAITER_SENT) {
            (void)pthread_cond_wait(&waiter->wake, &queue->lock);
        } else if (shard->n_in_flight == 0 || clock_mono_ms() >= until_ms) {
            send_queued_locked(queue, shard, waiter);
        } else {
            (void)clock_cond_wait(&waiter->wake, &queue->lock, until_ms);
        }
    }
}

int inspect_queue_run(struct inspect_queue *queue,
                      Gabion__InodeQuery *query,
                      Gabion__InodeInfo **ret_info)
{
    uint32_t shard = meta_client_shard(queue->meta, query->ino);
    struct inspect_waiter waiter = { .query = query, .state = WAITER_QUEUED };

    clock_cond_init(&waiter.wake);
    await_result(queue, &queue->shards[shard], &waiter);
    (void)pthread_cond_destroy(&waiter.wake);

    /* The batch is no longer of one shard; or the query would have delayed the
     * others, or overfilled the reply. */
    if (waiter.rc == -ERR_SLOT_MOVED || waiter.rc == -EAGAIN) {
        send_batch(queue->meta, &(struct inspect_waiter *){ &waiter }, 1);
    }
    *ret_info = waiter.info;
    return waiter.rc;
}
