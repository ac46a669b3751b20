#include "transfer/apply/op_queue.h"

#include <stdlib.h>

#include "proto/ino.h"

#include "client/whole/whole_impl.h"

/* A message ends when it has this size. */
#define MESSAGE_SIZE (512u << 10)

/* Send one message with ops from `*next` on, and advance `*next`. */
static int submit_some(const struct op_queue *queue, size_t *next)
{
    struct whole_batch batch = { 0 };
    int rc;

    if (meta_client_is_interrupted(queue->client->meta)) {
        return -EINTR;
    }
    for (size_t i = *next; i < queue->n; i++) {
        *whole_batch_add(&batch) = *queue->ops[i];
    }
    rc = whole_batch_submit(queue->client,
                            (struct fs_effect){ .ino = queue->ino }, &batch);
    for (size_t i = 0; rc == 0 && i < batch.n_ops; i++, ++*next) {
        rc = -whole_batch_result(&batch, i)->error;
        if (rc == -EOPNOTSUPP &&
            queue->ops[*next]->body_case == GABION__OP__BODY_CLONE) {
            rc = -ETIME; /* its slot has moved, so it needs other loans */
        }
        if (rc != 0 && queue->failed != NULL) {
            rc = queue->failed(queue->context, queue->subjects[*next], rc);
        }
    }
    whole_batch_clear(&batch);
    return rc;
}

int op_queue_finish(struct op_queue *queue, int rc)
{
    size_t next = 0;

    while (rc == 0 && next < queue->n) {
        rc = submit_some(queue, &next);
    }
    while (queue->n > 0) {
        gabion__op__free_unpacked(queue->ops[--queue->n], NULL);
    }
    queue->size = 0;
    return rc;
}

/* The ops of a message are for one slot, so that they follow it together. */
int op_queue_add(struct op_queue *queue, uint64_t ino, const Gabion__Op *op)
{
    size_t size = gabion__op__get_packed_size(op);
    uint8_t *bytes = malloc(size);
    int rc = bytes != NULL ? 0 : -ENOMEM;

    if (queue->n == OP_QUEUE_MAX || queue->size + size > MESSAGE_SIZE ||
        ino_slot(ino) != ino_slot(queue->ino)) {
        rc = op_queue_finish(queue, rc);
    }
    if (rc == 0) {
        queue->ops[queue->n] =
            gabion__op__unpack(NULL, gabion__op__pack(op, bytes), bytes);
        rc = queue->ops[queue->n] != NULL ? 0 : -ENOMEM;
    }
    if (rc == 0) {
        queue->subjects[queue->n++] = queue->subject;
        queue->ino = ino;
        queue->size += size;
    }
    free(bytes);
    return rc;
}
