/* Finishes a batch: data, then holes and sizes, then properties. The ranges of
 * a file do not overlap, so their order does not matter. Properties come last,
 * since the others change the mtime and the content version. */
#include <stdatomic.h>
#include <stdlib.h>

#include "transfer/receive/receive_impl.h"

struct finishing {
    const struct receiver *receiver;   /* borrowed */
    const struct receive_batch *batch; /* borrowed */
    struct errmsg *msg;                /* borrowed */
    atomic_flag has_failed;
};

/* An op_queue_failed_cb whose subject is the number of a node. */
static int fail(void *context, const void *subject, int rc)
{
    struct finishing *finishing = context;
    const struct receiver *receiver = finishing->receiver;

    if (!atomic_flag_test_and_set(&finishing->has_failed)) {
        errmsg_set(finishing->msg, "cannot change %s in %s: %s",
                   stream_plan_path(receiver->feed.plan,
                                    *(const uint32_t *)subject, STREAM_GOAL)
                       .text,
                   receiver->config->path, err_text(rc));
    }
    return rc;
}

static struct op_queue new_queue(struct finishing *finishing)
{
    return (struct op_queue){ .client = finishing->receiver->config->client,
                              .failed = fail,
                              .context = finishing };
}

/* Each file has its own report of data that was lost in the background. */
static int sync_data(struct finishing *finishing)
{
    const struct receive_batch *batch = finishing->batch;
    int rc = fs_sync(finishing->receiver->config->client);

    for (size_t i = 0; rc == 0 && i < batch->n_entries; i++) {
        const struct receive_entry *entry = &batch->entries[i];

        if (entry->file != nullptr && (rc = bulk_file_sync(entry->file)) != 0) {
            rc = fail(finishing, &entry->node, rc);
        }
    }
    return rc;
}

static int add_cut(struct op_queue *queue,
                   uint64_t ino,
                   const struct receive_cut *cut)
{
    queue->subject = &cut->node;
    if (cut->length == 0) {
        return properties_set_attr(
            queue, ino, &(struct stream_inode){ .size = cut->offset },
            FS_SET_SIZE);
    }
    return bulk_punch_hole(queue, ino, cut->offset, cut->length);
}

static int apply_cuts(void *context, size_t first, size_t n)
{
    struct finishing *finishing = context;
    const struct receive_cut *cuts = &finishing->batch->cuts[first];
    struct op_queue queue = new_queue(finishing);
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = add_cut(&queue, finishing->receiver->inodes[cuts[i].node].ino,
                     &cuts[i]);
    }
    return op_queue_finish(&queue, rc);
}

static int apply_properties(void *context, size_t first, size_t n)
{
    struct finishing *finishing = context;
    const struct receiver *receiver = finishing->receiver;
    const struct receive_entry *entries = &finishing->batch->entries[first];
    struct op_queue queue = new_queue(finishing);
    struct inspection live = { 0 };
    size_t n_used = 0;
    int rc;

    for (size_t i = 0; i < n; i++) {
        if (entries[i].must_inspect) {
            live.inos[live.n++] = receiver->inodes[entries[i].node].ino;
        }
    }
    rc = inspect_all(bulk_meta(queue.client), &live);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        const struct receive_entry *entry = &entries[i];
        const struct properties_target target = {
            .ino = receiver->inodes[entry->node].ino,
            .live = entry->must_inspect ? live.infos[n_used++] : nullptr,
            .is_new = receiver->feed.plan->nodes[entry->node].is_new,
            .keeps_token = entry->node == 0,
        };

        queue.subject = &entry->node;
        if (target.live != nullptr && target.live->error != 0) {
            rc = fail(finishing, &entry->node, -target.live->error);
        } else if (entry->is_pending) {
            rc = receive_properties(receiver, &queue, entry, target);
        }
        if (rc == 0 && entry->is_written) {
            rc = bulk_note_close(&queue, target.ino);
        }
    }
    inspect_clear(&live);
    return op_queue_finish(&queue, rc);
}

int receive_batch_finish(struct receiver *receiver,
                         const struct receive_batch *batch,
                         struct errmsg *msg)
{
    struct finishing finishing = { receiver, batch, msg, ATOMIC_FLAG_INIT };
    struct stream_token token = receiver->totals->token;
    int rc = sync_data(&finishing);

    if (rc == 0) {
        rc = parallel_for_chunks(PARALLEL_THREADS, batch->n_cuts, apply_cuts,
                                 &finishing);
    }
    rc = rc != 0 ? rc : receive_pin(receiver, batch);
    if (rc == 0) {
        rc = parallel_for_chunks(PARALLEL_THREADS, batch->n_entries,
                                 apply_properties, &finishing);
    }
    rc = rc != 0 ? rc : receive_pin(receiver, batch);
    token.next = batch->next;
    return rc == 0 && token.origin != 0 ? receive_store_token(receiver, token)
                                        : rc;
}

void receive_entry_clear(struct receive_entry *entry)
{
    bulk_file_close(entry->file);
    properties_clear(&entry->properties);
    *entry = (struct receive_entry){ 0 };
}

void receive_batch_clear(struct receive_batch *batch)
{
    for (size_t i = 0; i < batch->n_entries; i++) {
        receive_entry_clear(&batch->entries[i]);
    }
    free(batch->entries);
    free(batch->cuts);
    *batch = (struct receive_batch){ 0 };
}
