/* The calling thread passes the data of records to the client's file layer, and
 * collects all other work in a batch. A second thread meanwhile finishes the
 * previous batch. The attributes of an ordinary new file travel with the commit
 * of its data, which the file layer shares among many files. */
#include <semaphore.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/object/policy.h"
#include "common/thread/thread_pool.h"

#include "transfer/receive/receive_impl.h"

/* These limit the memory of a batch. */
constexpr unsigned BATCH_ITEMS_MAX = 4096;
constexpr size_t BATCH_PROPERTIES_MAX = (size_t)8 << 20;

/* These limit what must be sent again after a crash. The first batches are
 * smaller, so that a short transfer also resumes. */
constexpr uint64_t BATCH_DATA_STEP = UINT64_C(16) << 20;
constexpr uint64_t BATCH_DATA_SIZE = UINT64_C(64) << 20;
constexpr int BATCH_MS = 2000;

struct finisher {
    struct pool_job job;
    struct receiver *receiver; /* borrowed */
    struct thread_pool *pool;  /* owned */
    sem_t idle;                /* guards what follows */
    struct receive_batch batch;
    struct errmsg msg;
    int rc;
};

struct writing {
    struct receiver *receiver; /* borrowed */
    struct finisher finisher;
    struct meter meter;
    struct stream_position start; /* earlier records are skipped */
    struct stream_position next;
    struct receive_entry current; /* unless it is pending, there is none */

    struct receive_batch batch;
    uint32_t number;    /* of that batch, from 1 */
    uint32_t n_settled; /* batches that are known to be finished */
    size_t properties_size;
    uint64_t data_size;
    int64_t due_ms;
};

/* ----------------------------------------------------------------- batches */

static void run_finisher(struct pool_job *job)
{
    struct finisher *finisher = (struct finisher *)job;

    finisher->rc = receive_batch_finish(finisher->receiver, &finisher->batch,
                                        &finisher->msg);
    receive_batch_clear(&finisher->batch);
    (void)sem_post(&finisher->idle);
}

/* Wait until the finisher is idle, and return its result. */
static int await_finisher(struct writing *writing)
{
    struct finisher *finisher = &writing->finisher;

    while (sem_wait(&finisher->idle) != 0) {
    }
    (void)sem_post(&finisher->idle);
    writing->n_settled = writing->number - 1;
    if (finisher->rc != 0 && writing->receiver->msg->text[0] == '\0') {
        *writing->receiver->msg = finisher->msg;
    }
    return finisher->rc;
}

/* A file that continues in the next batch is synced with both. */
static int add_unfinished(struct writing *writing)
{
    struct receive_entry entry = { .node = writing->current.node };
    struct receive_batch *batch = &writing->batch;
    int rc = ARRAY_GROW(&batch->entries, batch->n_entries);

    if (rc == 0) {
        entry.file =
            bulk_file_reopen(writing->receiver->config->client,
                             writing->receiver->inodes[entry.node].ino);
        batch->entries[batch->n_entries++] = entry;
    }
    return rc;
}

static int hand_over(struct writing *writing)
{
    struct finisher *finisher = &writing->finisher;
    int rc = await_finisher(writing);

    if (rc == 0 && writing->current.file != nullptr) {
        rc = add_unfinished(writing);
    }
    if (rc != 0) {
        return rc;
    }
    (void)sem_trywait(&finisher->idle);
    finisher->batch = writing->batch;
    finisher->batch.next = writing->next;
    thread_pool_submit(finisher->pool, &finisher->job);
    writing->batch = (struct receive_batch){ 0 };
    writing->number++;
    writing->properties_size = 0;
    writing->data_size = 0;
    writing->due_ms = clock_mono_ms() + BATCH_MS;
    return 0;
}

static int drain(struct writing *writing)
{
    int rc = hand_over(writing);

    return rc != 0 ? rc : await_finisher(writing);
}

static bool is_batch_over(struct writing *writing)
{
    int n_idle = 0;

    if (writing->batch.n_entries + writing->batch.n_cuts >= BATCH_ITEMS_MAX ||
        writing->properties_size >= BATCH_PROPERTIES_MAX) {
        return true;
    }
    (void)sem_getvalue(&writing->finisher.idle, &n_idle);
    return n_idle > 0 &&
           (writing->data_size >=
                MIN(writing->number * BATCH_DATA_STEP, BATCH_DATA_SIZE) ||
            clock_mono_ms() >= writing->due_ms);
}

/* ------------------------------------------------------------------- nodes */

static bool is_file(const struct writing *writing, uint32_t node)
{
    return S_ISREG(writing->receiver->feed.plan->nodes[node].type);
}

/* Call before the first change of the current file's data or size. */
static int spare_program(struct writing *writing)
{
    struct receiver *receiver = writing->receiver;
    const uint32_t node = writing->current.node;
    const struct receive_inode *live = &receiver->inodes[node];
    int rc;

    if (writing->current.is_written) {
        return 0;
    }
    writing->current.is_written = true;
    if (live->is_retained ||
        !bulk_is_program(receiver->config->client, live->ino, live->mode,
                         live->size)) {
        return 0;
    }
    rc = drain(writing);
    return rc != 0 ? rc
                   : receive_replace_running(receiver, node, writing->next);
}

static int add_cut(struct writing *writing, uint64_t offset, uint64_t length)
{
    struct receive_batch *batch = &writing->batch;
    int rc = ARRAY_GROW(&batch->cuts, batch->n_cuts);

    if (rc == 0) {
        batch->cuts[batch->n_cuts++] =
            (struct receive_cut){ writing->current.node, offset, length };
    }
    return rc;
}

static bool defer_attr(struct file *file, const struct stream_inode *wanted)
{
    const struct bulk_attr set = {
        .valid =
            FS_SET_MODE | FS_SET_UID | FS_SET_GID | FS_SET_ATIME | FS_SET_MTIME,
        .mode = wanted->mode,
        .uid = wanted->uid,
        .gid = wanted->gid,
        .time_ns = wanted->mtime_ns,
        .birth_ns = wanted->birth_ns,
    };

    return file != nullptr && bulk_file_defer_attr(file, &set);
}

/* Whether the entry needs an op for its flags of chattr(1). */
static bool must_set_flags(const struct receiver *receiver,
                           const struct receive_entry *entry)
{
    uint32_t type = receiver->feed.plan->nodes[entry->node].type;
    bool is_wanted = entry->properties.inode.file_flags != 0;

    return (is_wanted || receiver->inodes[entry->node].has_flags) &&
           (S_ISREG(type) || S_ISDIR(type));
}

static int end_node(struct writing *writing)
{
    struct receive_entry *entry = &writing->current;
    struct receive_inode *live = &writing->receiver->inodes[entry->node];
    const struct stream_inode *wanted = &entry->properties.inode;
    struct receive_batch *batch = &writing->batch;
    int rc = ARRAY_GROW(&batch->entries, batch->n_entries);

    if (rc != 0 || !entry->is_pending) {
        return rc;
    }
    entry->sets_flags = must_set_flags(writing->receiver, entry);
    live->has_flags = entry->sets_flags;
    entry->must_inspect = live->has_extras || live->is_retained ||
                          wanted->annotation.len + wanted->carried.len > 0;
    live->has_extras = entry->must_inspect || wanted->n_xattrs > 0;
    entry->is_written |=
        is_file(writing, entry->node) &&
        (writing->receiver->feed.plan->nodes[entry->node].is_new ||
         (entry->node == writing->start.node && writing->start.offset > 0));
    if (is_file(writing, entry->node) && live->size != wanted->size) {
        rc = receive_unlock(writing->receiver, entry);
        rc = rc != 0 || entry->is_refused ? rc
                                          : add_cut(writing, wanted->size, 0);
    } else if (live->is_fresh && !live->has_extras && !entry->sets_flags) {
        entry->is_pending = !defer_attr(entry->file, wanted);
    }
    live->size = wanted->size;
    live->is_fresh = false;
    live->batch = writing->number;
    writing->next = (struct stream_position){ entry->node + 1, 0 };
    writing->properties_size += entry->properties.size;
    batch->entries[batch->n_entries++] = *entry;
    *entry = (struct receive_entry){ 0 };
    return rc;
}

static int begin_node(struct writing *writing,
                      const struct stream_record *record)
{
    struct receiver *receiver = writing->receiver;
    int rc = end_node(writing);

    if (rc == 0 && receiver->inodes[record->node].batch > writing->n_settled) {
        rc = drain(writing);
    }
    if (rc == 0 && record->node == 0) {
        rc = receive_root_carried(receiver, &record->inode);
    }
    if (rc == 0 && (record->inode.policy & POLICY_ENCRYPTED) != 0) {
        struct op_queue queue = { .client = receiver->config->client };

        rc = op_queue_finish(&queue,
                             receive_encrypt(receiver, &queue, record->node));
    }
    if (rc != 0) {
        return rc;
    }
    writing->current.node = record->node;
    writing->current.is_pending = true;
    rc = properties_copy(&record->inode, &writing->current.properties);
    return rc == 0 && is_file(writing, record->node) &&
                   receiver->inodes[record->node].size != record->inode.size
               ? spare_program(writing)
               : rc;
}

/* The old permissions of a file may not protect its new data. It is then
 * accessible only to its new owner until it gets its properties. */
static int protect(struct client *client,
                   const struct receive_inode *live,
                   struct stream_inode wanted)
{
    struct op_queue queue = { .client = client };

    if (((live->mode & (S_IRWXG | S_IRWXO)) == 0 && live->uid == 0) ||
        (live->mode == wanted.mode && live->uid == wanted.uid &&
         live->gid == wanted.gid)) {
        return 0;
    }
    wanted.mode &= S_IRWXU;
    return op_queue_finish(
        &queue, properties_set_attr(&queue, live->ino, &wanted,
                                    FS_SET_MODE | FS_SET_UID | FS_SET_GID));
}

static int open_file(struct writing *writing)
{
    struct client *client = writing->receiver->config->client;
    struct receive_entry *entry = &writing->current;
    const struct receive_inode *live = &writing->receiver->inodes[entry->node];
    int rc = protect(client, live, entry->properties.inode);

    if (rc != 0) {
        return rc;
    }
    return live->is_fresh
               ? bulk_file_open_new(client, live->ino, live->policy,
                                    entry->properties.inode.size, &entry->file)
               : bulk_file_open(client, live->ino, live->policy, &entry->file);
}

static int put_range(struct writing *writing,
                     const struct stream_record *record)
{
    struct receive_inode *live = &writing->receiver->inodes[record->node];
    uint64_t end = record->offset + record->length;
    int rc = spare_program(writing);

    writing->next = (struct stream_position){ record->node, end };
    rc = rc != 0 ? rc : receive_unlock(writing->receiver, &writing->current);
    if (rc != 0 || writing->current.is_refused) {
        return rc;
    }
    if (record->kind == STREAM_HOLE) {
        return record->offset < live->size
                   ? add_cut(writing, record->offset, record->length)
                   : 0;
    }
    live->size = MAX(live->size, end);
    writing->data_size += record->length;
    rc = writing->current.file == nullptr ? open_file(writing) : 0;
    return rc != 0 ? rc
                   : bulk_file_write(writing->current.file, record->offset,
                                     record->data, record->length);
}

/* ----------------------------------------------------------------- records */

/* The token must not pass a lost file before that has been replaced. */
static int replace_node(struct writing *writing, uint32_t node, uint32_t next)
{
    int rc = writing->current.node != node ? end_node(writing) : 0;

    if (rc == 0) {
        rc = drain(writing);
    }
    receive_entry_clear(&writing->current);
    writing->next = (struct stream_position){ next, 0 };
    return rc != 0 ? rc
                   : receive_replace(writing->receiver, node, writing->next);
}

static int lose_node(struct writing *writing, uint32_t node)
{
    const struct receiver *receiver = writing->receiver;
    const struct stream_plan *plan = receiver->feed.plan;
    bool is_regular = is_file(writing, node);

    if (receiver->name != nullptr &&
        (!is_regular || receiver->config->is_intermediate)) {
        receive_report_lost(receiver,
                            stream_plan_path(plan, node, STREAM_GOAL).text,
                            is_regular);
    }
    if (!is_regular) {
        return receive_mark_attributes(
            receiver, stream_plan_path(plan, node, STREAM_GOAL).text);
    }
    return node >= writing->start.node && !receiver->inodes[node].is_lost
               ? replace_node(writing, node, node + 1)
               : 0;
}

/* Only contents that owe nothing to the base can replace a placeholder. */
static int revive_node(struct writing *writing, uint32_t node)
{
    const struct stream_node *planned =
        &writing->receiver->feed.plan->nodes[node];

    return writing->receiver->inodes[node].is_lost && planned->is_whole &&
                   S_ISREG(planned->type)
               ? replace_node(writing, node, node)
               : 0;
}

static int put_record(struct writing *writing,
                      const struct stream_record *record)
{
    const struct stream_position *start = &writing->start;
    bool is_inode = record->kind == STREAM_INODE;
    int rc;

    meter_add(&writing->meter,
              (struct meter_amount){
                  record->kind == STREAM_DATA ? record->length : 0, is_inode });
    if (record->kind == STREAM_LOST) {
        return lose_node(writing, record->node);
    }
    if (record->node < start->node ||
        (record->node == start->node && !is_inode &&
         record->offset + record->length <= start->offset)) {
        return 0;
    }
    rc = is_inode ? revive_node(writing, record->node) : 0;
    if (rc != 0 || writing->receiver->inodes[record->node].is_lost) {
        return rc;
    }
    rc = is_inode ? begin_node(writing, record) : put_range(writing, record);
    return rc == 0 && is_batch_over(writing) ? hand_over(writing) : rc;
}

/* What has arrived before a failure of the feed is kept. */
static int put_records(struct writing *writing)
{
    const struct receive_feed *feed = &writing->receiver->feed;
    struct stream_record record = { 0 };
    int feed_rc = 0;
    int rc = 0;

    while (rc == 0 && record.kind != STREAM_END &&
           (feed_rc = feed->next(feed->context, &record)) == 0) {
        rc = record.kind != STREAM_END ? put_record(writing, &record)
                                       : end_node(writing);
    }
    if (rc == 0) {
        rc = drain(writing);
    }
    return feed_rc != 0 ? feed_rc : rc;
}

int receive_contents(struct receiver *receiver)
{
    const struct stream_plan *plan = receiver->feed.plan;
    struct meter_amount total = { .size = plan->data_size };
    struct writing writing = {
        .receiver = receiver,
        .finisher = { .job.run = run_finisher, .receiver = receiver },
        .start = receiver->totals->token.next,
        .next = receiver->totals->token.next,
        .number = 1,
        .due_ms = clock_mono_ms() + BATCH_MS,
    };
    int rc = thread_pool_new_shared("receive", 1, &writing.finisher.pool);

    if (rc != 0) {
        return rc;
    }
    for (size_t i = receiver->first.node; i < plan->n_nodes; i++) {
        total.n_files += plan->nodes[i].has_contents;
    }
    meter_init(&writing.meter, receiver->config->progress, total);
    (void)sem_init(&writing.finisher.idle, 0, 1);
    rc = put_records(&writing);
    thread_pool_free(writing.finisher.pool);
    (void)sem_destroy(&writing.finisher.idle);
    receive_entry_clear(&writing.current);
    receive_batch_clear(&writing.batch);
    receiver->totals->contents = writing.meter.done;
    return rc;
}
