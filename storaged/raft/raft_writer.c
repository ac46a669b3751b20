/* The log thread, and the batches of writes that are collected for it. */
#include <errno.h>
#include <stdlib.h>

#include "common/array.h"
#include "common/clock.h"
#include "storaged/raft/raft_node_internal.h"

/* Between two steps of shrinking the log, which delay commits. */
constexpr int SHRINK_PAUSE_MS = 100;

/* How long a turn may be in the redo log only. */
constexpr int FLUSH_DELAY_MS = 10000;

/* ------------------------------------------------------------------ gathering
 */

static void free_entries(struct log_item *item)
{
    for (size_t i = 0; i < item->write.n_entries; i++) {
        buf_unref(item->entries[i].data);
    }
    free(item->entries);
    free(item->pointer);
}

void log_batch_clear(struct log_batch *batch)
{
    for (size_t i = 0; i < batch->n_items; i++) {
        free_entries(&batch->items[i]);
    }
    batch->n_items = 0;
    batch->rc = 0;
}

void log_batch_free(struct log_batch *batch)
{
    log_batch_clear(batch);
    free(batch->items);
    *batch = (struct log_batch){ 0 };
}

static struct log_item *add_item(struct raft_node *node,
                                 enum log_item_kind kind,
                                 uint32_t group)
{
    struct log_batch *batch = &node->gathering;
    struct log_item *item;

    if (ARRAY_RESERVE(&batch->items, &batch->capacity, batch->n_items + 1) !=
        0) {
        return nullptr;
    }
    item = &batch->items[batch->n_items++];
    *item = (struct log_item){ .kind = kind, .group = group };
    return item;
}

/* Add the write's entries to those of the item. */
static int copy_entries(struct log_item *item, const struct raft_write *write)
{
    for (size_t i = 0; i < write->n_entries; i++) {
        struct log_entry *entry;

        if (ARRAY_RESERVE(&item->entries, &item->capacity,
                          item->write.n_entries + 1) != 0) {
            return -ENOMEM;
        }
        entry = &item->entries[item->write.n_entries++];
        *entry = write->entries[i];
        entry->data = buf_ref(entry->data);
    }
    return 0;
}

/* Whether the write only appends entries to those of the last item. */
static bool continues(const struct log_item *item,
                      const struct node_replica *replica,
                      const struct raft_write *write)
{
    return item->kind == LOG_ITEM_WRITE &&
           item->start_id == replica->start_id && item->pointer == nullptr &&
           !write->has_vote && write->from == 0 && write->snapshot == nullptr;
}

int writer_add(struct node_replica *replica, const struct raft_write *write)
{
    struct log_batch *batch = &replica->node->gathering;
    struct log_item *item;
    int rc;

    if (batch->n_items > 0 &&
        continues(&batch->items[batch->n_items - 1], replica, write)) {
        item = &batch->items[batch->n_items - 1];
    } else {
        item = add_item(replica->node, LOG_ITEM_WRITE, replica->group);
        if (item == nullptr) {
            return -ENOMEM;
        }
        item->start_id = replica->start_id;
        item->write = *write;
        item->write.n_entries = 0;
        item->write.entries = nullptr;
        item->write.snapshot = nullptr;
    }
    item->write.serial = write->serial;
    rc = copy_entries(item, write);
    if (rc == 0 && write->snapshot != nullptr) {
        item->pointer = malloc(sizeof *item->pointer);
        if (item->pointer == nullptr) {
            return -ENOMEM;
        }
        *item->pointer = *write->snapshot;
    }
    return rc;
}

int writer_add_job(struct raft_node *node,
                   enum log_item_kind kind,
                   struct node_job *job)
{
    struct log_item *item = add_item(node, kind, job->group);

    if (item == nullptr) {
        return -ENOMEM;
    }
    item->job = job;
    return 0;
}

void writer_purge(struct raft_node *node, uint64_t start_id)
{
    struct log_batch *batch = &node->gathering;
    size_t n = 0;

    for (size_t i = 0; i < batch->n_items; i++) {
        struct log_item *item = &batch->items[i];

        if (item->kind == LOG_ITEM_WRITE && item->start_id == start_id) {
            free_entries(item);
        } else {
            batch->items[n++] = *item;
        }
    }
    batch->n_items = n;
}

/* -------------------------------------------------------------------- thread
 */

static int write_item(struct raft_log *log, const struct log_item *item)
{
    struct raft_write write = item->write;

    if (item->kind == LOG_ITEM_FORGET) {
        return raft_log_remove(log, item->group);
    }
    write.entries = item->entries;
    write.snapshot = item->pointer;
    return raft_log_write(log, item->group, &write);
}

static bool has_writes(const struct log_batch *batch)
{
    for (size_t i = 0; i < batch->n_items; i++) {
        if (batch->items[i].kind != LOG_ITEM_NOTHING) {
            return true;
        }
    }
    return false;
}

static int write_turn(struct raft_log *log, const struct log_batch *batch)
{
    int rc;

    if (!has_writes(batch)) {
        return 0;
    }
    if (log == nullptr) {
        return -EIO;
    }
    rc = raft_log_begin(log);
    for (size_t i = 0; i < batch->n_items && rc == 0; i++) {
        if (batch->items[i].kind != LOG_ITEM_NOTHING) {
            rc = write_item(log, &batch->items[i]);
        }
    }
    return rc == 0 ? raft_log_commit(log) : rc;
}

const struct metric_calls *raft_node_syncs(const struct raft_node *node)
{
    return &node->writer.syncs;
}

/* Report the finished batch, in a turn on this thread if possible. */
static void report_batch(struct raft_node *node)
{
    bool has_turn = raft_node_claim_turn(node);

    (void)pthread_mutex_lock(&node->inbox.lock);
    node->inbox.input.has_batch = true;
    node_wake_locked(node);
    (void)pthread_mutex_unlock(&node->inbox.lock);
    if (has_turn) {
        raft_node_run_turn(node);
    }
}

static void do_turn(struct raft_node *node)
{
    struct log_writer *writer = &node->writer;
    int64_t begin_ns = clock_mono_ns();

    (void)pthread_mutex_lock(&node->log_lock);
    if (node->log != nullptr) {
        raft_log_allow_redo(node->log);
    }
    writer->batch.rc = write_turn(node->log, &writer->batch);
    (void)pthread_mutex_unlock(&node->log_lock);
    if (has_writes(&writer->batch)) {
        metric_calls_add(&writer->syncs, writer->batch.rc,
                         clock_mono_ns() - begin_ns);
    }

    (void)pthread_mutex_lock(&writer->lock);
    writer->has_batch = false;
    (void)pthread_cond_signal(&writer->idle);
    (void)pthread_mutex_unlock(&writer->lock);

    report_batch(node);

    (void)pthread_mutex_lock(&node->log_lock);
    if (node->log != nullptr) {
        raft_log_limit_wal(node->log, node->config.wal_limit);
    }
    if (node->log != nullptr && raft_log_checkpoint(node->log) != 0) {
        node_notify_log_failed(node);
    }
    (void)pthread_mutex_unlock(&node->log_lock);
}

/* Returns the delay until the next step, as a worker_step does. */
static int64_t shrink_log(struct raft_node *node)
{
    struct log_writer *writer = &node->writer;
    bool can_shrink;

    (void)pthread_mutex_lock(&node->log_lock);
    can_shrink = node->log != nullptr && raft_log_can_shrink(node->log);
    if (can_shrink && clock_mono_ms() >= writer->shrink_ms) {
        if (raft_log_shrink(node->log) != 0) {
            node_notify_log_failed(node);
        }
        writer->shrink_ms = clock_mono_ms() + SHRINK_PAUSE_MS;
    }
    (void)pthread_mutex_unlock(&node->log_lock);
    return can_shrink ? SHRINK_PAUSE_MS : WORKER_NO_TIMER;
}

int raft_node_purge(struct raft_node *node, const struct raft_purge *purge)
{
    int rc = -EIO;

    (void)pthread_mutex_lock(&node->log_lock);
    if (node->log != nullptr && !raft_log_has_failed(node->log)) {
        rc = raft_log_purge(node->log, purge);
        if (raft_log_has_failed(node->log)) {
            node_notify_log_failed(node);
        }
    }
    (void)pthread_mutex_unlock(&node->log_lock);
    return rc;
}

/* Returns the delay until the next flush, as a worker_step does. */
static int64_t flush_log(struct raft_node *node)
{
    struct log_writer *writer = &node->writer;
    int64_t now_ms = clock_mono_ms();

    (void)pthread_mutex_lock(&node->log_lock);
    if (node->log == nullptr || !raft_log_can_flush(node->log)) {
        writer->flush_ms = 0;
    } else if (writer->flush_ms == 0) {
        writer->flush_ms = now_ms + FLUSH_DELAY_MS;
    } else if (now_ms >= writer->flush_ms) {
        writer->flush_ms = 0;
        if (raft_log_flush(node->log) != 0 ||
            raft_log_checkpoint(node->log) != 0) {
            node_notify_log_failed(node);
        }
    }
    (void)pthread_mutex_unlock(&node->log_lock);
    return writer->flush_ms != 0 ? writer->flush_ms - now_ms : WORKER_NO_TIMER;
}

/* worker_step */
static int64_t write_pending_turn(void *context)
{
    struct raft_node *node = context;
    int64_t shrink_delay_ms;
    int64_t flush_delay_ms;
    bool has_batch;

    (void)pthread_mutex_lock(&node->writer.lock);
    has_batch = node->writer.has_batch;
    (void)pthread_mutex_unlock(&node->writer.lock);
    if (has_batch) {
        do_turn(node);
    }
    shrink_delay_ms = shrink_log(node);
    flush_delay_ms = flush_log(node);
    return shrink_delay_ms != WORKER_NO_TIMER ? shrink_delay_ms
                                              : flush_delay_ms;
}

void writer_submit(struct raft_node *node)
{
    struct log_writer *writer = &node->writer;
    struct log_batch empty;

    if (node->is_writing || node->gathering.n_items == 0) {
        return;
    }
    node->is_writing = true;
    node->n_batches++;
    (void)pthread_mutex_lock(&writer->lock);
    empty = writer->batch;
    writer->batch = node->gathering;
    writer->has_batch = true;
    (void)pthread_mutex_unlock(&writer->lock);
    worker_wake(&writer->worker);
    node->gathering = empty;
}

void writer_take(struct raft_node *node)
{
    struct log_writer *writer = &node->writer;

    (void)pthread_mutex_lock(&writer->lock);
    while (writer->has_batch) {
        (void)pthread_cond_wait(&writer->idle, &writer->lock);
    }
    (void)pthread_mutex_unlock(&writer->lock);
    node->is_writing = false;
}

int writer_start(struct raft_node *node)
{
    return worker_start(&node->writer.worker, "raft_log", write_pending_turn,
                        node, 0);
}
