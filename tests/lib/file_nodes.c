#include "tests/lib/file_nodes.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "common/checksum.h"
#include "common/clock.h"

#define N_BUCKETS 65536u

/* A block on a node. */
struct block {
    struct block *next;
    struct block_key key;
    uint32_t node;
    uint32_t length;
    bool is_synced;
    uint8_t data[];
};

struct queue {
    struct block_op *first;    /* linked by impl, newest first */
    struct queue *next;        /* of all queues */
    _Atomic int64_t waited_ms; /* see file_nodes_take_waited_ms() */
    int64_t due_ms;            /* when the replies arrive; 0: they have */
};

struct file_nodes {
    struct block_io io;   /* first */
    bool discard;         /* forget what is put */
    pthread_key_t key;    /* the thread's queue */
    pthread_mutex_t lock; /* guards all that follows */
    struct block *buckets[N_BUCKETS];
    struct queue *queues;
    enum file_fake_mode modes[FAKE_FILE_NODES + 1]; /* by node id */
    uint64_t n_restarts[FAKE_FILE_NODES + 1];       /* likewise */
    uint64_t n_puts, n_gets, n_block_syncs, got_size;
    int64_t delay_ms;
    uint64_t n_waiting, n_waiting_max; /* threads, for the delay */
    uint64_t n_errors; /* things that a good client does not do */
};

static struct block **bucket(struct file_nodes *nodes,
                             const struct block_key *key,
                             uint32_t node)
{
    uint64_t h = key->object.session * 7 + key->object.serial;

    h = (h * 131 + key->stripe) * 31 + key->index * 8 + node;
    h *= 0x9e3779b97f4a7c15u;
    return &nodes->buckets[(h >> 32) % N_BUCKETS];
}

static struct block **find_block(struct file_nodes *nodes,
                                 const struct block_key *key,
                                 uint32_t node)
{
    struct block **at = bucket(nodes, key, node);

    while (*at != NULL &&
           ((*at)->node != node || block_key_compare(&(*at)->key, key) != 0)) {
        at = &(*at)->next;
    }
    return at;
}

static int put_block(struct file_nodes *nodes, struct block_op *op)
{
    struct block **at = find_block(nodes, &op->key, op->node);
    struct block *block;

    nodes->n_puts++;
    if (nodes->modes[op->node] == FAKE_NOSPC) {
        return -ENOSPC;
    }
    if (nodes->discard) {
        return 0;
    }
    if (checksum_verify(op->buf->data + op->buf_offset, op->length,
                        op->checksums) >= 0) {
        nodes->n_errors++; /* the buffer changed under way */
        return -EBADMSG;
    }
    block = malloc(sizeof *block + op->length);
    assert(block != NULL);
    block->key = op->key;
    block->node = op->node;
    block->length = op->length;
    block->is_synced = false;
    memcpy(block->data, op->buf->data + op->buf_offset, op->length);
    if (*at != NULL) {
        block->next = (*at)->next;
        free(*at);
    } else {
        block->next = NULL;
    }
    *at = block;
    return 0;
}

static int get_block(struct file_nodes *nodes, struct block_op *op)
{
    struct block *block = *find_block(nodes, &op->key, op->node);

    nodes->got_size += op->length;
    if (nodes->discard) {
        op->result_length = op->length;
        return 0;
    }
    if (block == NULL) {
        return -ENOENT;
    }
    if (op->offset >= block->length) {
        return -EIO;
    }
    op->result_length = op->length < block->length - op->offset
                            ? op->length
                            : block->length - op->offset;
    op->result_block_size = block->length;
    memcpy(op->target, block->data + op->offset, op->result_length);
    return 0;
}

static void sync_node(struct file_nodes *nodes, uint32_t node)
{
    for (size_t i = 0; i < N_BUCKETS; i++) {
        for (struct block *b = nodes->buckets[i]; b != NULL; b = b->next) {
            b->is_synced = b->is_synced || b->node == node;
        }
    }
}

/* `id` NULL: all blocks that are not synced, on `node` unless that is 0. */
static void delete_locked(struct file_nodes *nodes,
                          const struct object_id *id,
                          uint32_t node)
{
    for (size_t i = 0; i < N_BUCKETS; i++) {
        struct block **at = &nodes->buckets[i];

        while (*at != NULL) {
            struct block *block = *at;

            if (id != NULL
                    ? object_id_compare(&block->key.object, id) == 0
                    : !block->is_synced && (node == 0 || block->node == node)) {
                *at = block->next;
                free(block);
            } else {
                at = &block->next;
            }
        }
    }
}

static void lose_power(struct file_nodes *nodes, uint32_t node)
{
    delete_locked(nodes, NULL, node);
    nodes->n_restarts[node]++;
    nodes->modes[node] = FAKE_OK;
}

static void start(struct block_io *io,
                  struct block_queue *block_queue,
                  struct block_op *op)
{
    struct file_nodes *nodes = (struct file_nodes *)io;
    struct queue *queue = (struct queue *)block_queue;

    (void)pthread_mutex_lock(&nodes->lock);
    if (nodes->modes[op->node] == FAKE_FORGETS && op->type == BLOCK_SYNC) {
        lose_power(nodes, op->node);
    } else if (nodes->modes[op->node] == FAKE_FORGETS_TWICE &&
               op->type == BLOCK_SYNC) {
        lose_power(nodes, op->node);
        nodes->modes[op->node] = FAKE_FORGETS;
    }
    op->result_instance = 1 + nodes->n_restarts[op->node];
    if (nodes->modes[op->node] == FAKE_GONE ||
        (nodes->modes[op->node] == FAKE_NOSYNC &&
         (op->type == BLOCK_SYNC || op->type == BLOCK_ROOM))) {
        op->rc = -EHOSTUNREACH;
    } else if (op->type == BLOCK_ROOM) {
        op->rc = nodes->modes[op->node] == FAKE_NOSPC ? -ENOSPC : 0;
    } else if (op->type == BLOCK_PUT) {
        op->rc = put_block(nodes, op);
    } else if (op->type == BLOCK_GET) {
        nodes->n_gets++;
        op->rc = get_block(nodes, op);
        for (size_t i = 0; i < op->n_more; i++) {
            op->more[i]->rc = get_block(nodes, op->more[i]);
        }
    } else {
        nodes->n_block_syncs++;
        sync_node(nodes, op->node);
        op->rc = 0;
    }
    if (nodes->delay_ms > 0) {
        queue->due_ms = clock_mono_ms() + nodes->delay_ms;
    }
    (void)pthread_mutex_unlock(&nodes->lock);
    op->impl = queue->first;
    queue->first = op;
}

static void sleep_until(int64_t until_ms)
{
    struct timespec pause = { 0, 1000000 };

    while (clock_mono_ms() < until_ms) {
        (void)nanosleep(&pause, NULL);
    }
}

static void wait_out_delay(struct file_nodes *nodes, struct queue *queue)
{
    (void)pthread_mutex_lock(&nodes->lock);
    if (++nodes->n_waiting > nodes->n_waiting_max) {
        nodes->n_waiting_max = nodes->n_waiting;
    }
    (void)pthread_mutex_unlock(&nodes->lock);
    sleep_until(queue->due_ms);
    queue->due_ms = 0;
    (void)pthread_mutex_lock(&nodes->lock);
    nodes->n_waiting--;
    (void)pthread_mutex_unlock(&nodes->lock);
}

static int wait_done(struct block_io *io,
                     struct block_queue *block_queue,
                     int64_t until)
{
    struct queue *queue = (struct queue *)block_queue;
    struct block_op *op = queue->first;

    if (op == NULL) {
        /* Nothing will come; the caller wants to pass the time. */
        queue->waited_ms += MAX(until - clock_mono_ms(), 0);
        sleep_until(until);
        return -ETIMEDOUT;
    }
    if (queue->due_ms != 0) {
        wait_out_delay((struct file_nodes *)io, queue);
    }
    queue->first = op->impl;
    op->done(op);
    return 0;
}

static void cancel(struct block_io *io, struct block_op *op)
{
    (void)io;
    (void)op;
}

static bool is_up(struct block_io *io, uint32_t node)
{
    struct file_nodes *nodes = (struct file_nodes *)io;
    bool up;

    (void)pthread_mutex_lock(&nodes->lock);
    up = nodes->modes[node] != FAKE_GONE;
    (void)pthread_mutex_unlock(&nodes->lock);
    return up;
}

static struct block_queue *get_queue(struct block_io *io)
{
    struct file_nodes *nodes = (struct file_nodes *)io;
    struct queue *queue = pthread_getspecific(nodes->key);

    if (queue == NULL) {
        queue = calloc(1, sizeof *queue);
        assert(queue != NULL);
        (void)pthread_mutex_lock(&nodes->lock);
        queue->next = nodes->queues;
        nodes->queues = queue;
        (void)pthread_mutex_unlock(&nodes->lock);
        (void)pthread_setspecific(nodes->key, queue);
    }
    return (struct block_queue *)queue;
}

int64_t file_nodes_take_waited_ms(struct file_nodes *nodes)
{
    int64_t most_ms = 0;

    (void)pthread_mutex_lock(&nodes->lock);
    for (struct queue *q = nodes->queues; q != NULL; q = q->next) {
        int64_t waited_ms = atomic_exchange(&q->waited_ms, 0);

        most_ms = MAX(most_ms, waited_ms);
    }
    (void)pthread_mutex_unlock(&nodes->lock);
    return most_ms;
}

void file_nodes_delete(struct file_nodes *nodes, const struct object_id *id)
{
    (void)pthread_mutex_lock(&nodes->lock);
    delete_locked(nodes, id, 0);
    (void)pthread_mutex_unlock(&nodes->lock);
}

void file_nodes_set(struct file_nodes *nodes,
                    uint32_t node,
                    enum file_fake_mode mode)
{
    (void)pthread_mutex_lock(&nodes->lock);
    nodes->modes[node] = mode;
    (void)pthread_mutex_unlock(&nodes->lock);
}

void file_nodes_set_delay(struct file_nodes *nodes, int64_t delay_ms)
{
    (void)pthread_mutex_lock(&nodes->lock);
    nodes->delay_ms = delay_ms;
    (void)pthread_mutex_unlock(&nodes->lock);
}

void file_nodes_restart(struct file_nodes *nodes, bool lose)
{
    (void)pthread_mutex_lock(&nodes->lock);
    if (lose) {
        delete_locked(nodes, NULL, 0);
    }
    for (uint32_t i = 1; i <= FAKE_FILE_NODES; i++) {
        nodes->n_restarts[i]++;
    }
    (void)pthread_mutex_unlock(&nodes->lock);
}

void file_nodes_count(struct file_nodes *nodes, struct file_fake_counts *counts)
{
    (void)pthread_mutex_lock(&nodes->lock);
    counts->n_puts += nodes->n_puts;
    counts->n_gets += nodes->n_gets;
    counts->got_size += nodes->got_size;
    counts->n_block_syncs += nodes->n_block_syncs;
    counts->n_waiting_max = nodes->n_waiting_max;
    counts->n_errors += nodes->n_errors;
    (void)pthread_mutex_unlock(&nodes->lock);
}

struct file_nodes *file_nodes_new(bool discard)
{
    struct file_nodes *nodes = calloc(1, sizeof *nodes);

    assert(nodes != NULL);
    nodes->discard = discard;
    nodes->io.start = start;
    nodes->io.wait = wait_done;
    nodes->io.cancel = cancel;
    nodes->io.is_up = is_up;
    nodes->io.queue = get_queue;
    (void)pthread_key_create(&nodes->key, NULL);
    (void)pthread_mutex_init(&nodes->lock, NULL);
    return nodes;
}

void file_nodes_free(struct file_nodes *nodes)
{
    for (size_t i = 0; i < N_BUCKETS; i++) {
        while (nodes->buckets[i] != NULL) {
            struct block *block = nodes->buckets[i];

            nodes->buckets[i] = block->next;
            free(block);
        }
    }
    while (nodes->queues != NULL) {
        struct queue *queue = nodes->queues;

        nodes->queues = queue->next;
        free(queue);
    }
    (void)pthread_key_delete(nodes->key);
    (void)pthread_mutex_destroy(&nodes->lock);
    free(nodes);
}

struct block_io *file_nodes_io(struct file_nodes *nodes)
{
    return &nodes->io;
}
