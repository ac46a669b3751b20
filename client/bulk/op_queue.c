#include "client/bulk/op_queue.h"

#include <assert.h>
#include <stdlib.h>

#include "cluster/meta/ino.h"

#include "client/bulk/op_queue_impl.h"
#include "client/whole/whole_impl.h"

/* A message ends when it has this size. */
constexpr unsigned MESSAGE_SIZE = 512u << 10;
constexpr unsigned GROUP_SIZE_MAX = 2u << 20;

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
            rc = -ERR_MUST_COPY; /* its slot has moved, so it needs other loans
                                  */
        }
        if (rc != 0 && queue->failed != nullptr) {
            rc = queue->failed(queue->context, queue->subjects[*next], rc);
        }
    }
    whole_batch_clear(&batch);
    return rc;
}

int op_queue_finish(struct op_queue *queue, int rc)
{
    size_t next = 0;

    assert(rc != 0 || !queue->is_group);
    if (queue->turn != nullptr) {
        (void)pthread_mutex_lock(queue->turn);
    }
    while (rc == 0 && next < queue->n) {
        rc = submit_some(queue, &next);
    }
    if (queue->turn != nullptr) {
        (void)pthread_mutex_unlock(queue->turn);
    }
    while (queue->n > 0) {
        gabion__op__free_unpacked(queue->ops[--queue->n], nullptr);
    }
    queue->size = 0;
    return rc;
}

/* The ops of a message are for one slot, so that they follow it together. */
static int make_room(struct op_queue *queue,
                     uint64_t ino,
                     size_t n,
                     size_t size)
{
    bool is_full =
        queue->n + n > OP_QUEUE_MAX ||
        queue->size + size > (queue->is_group ? GROUP_SIZE_MAX : MESSAGE_SIZE);

    if (queue->is_group) {
        return is_full ? -E2BIG : 0;
    }
    return is_full || ino_slot(ino) != ino_slot(queue->ino)
               ? op_queue_finish(queue, 0)
               : 0;
}

int op_queue_add_group(struct op_queue *queue, struct op_queue *group)
{
    int rc = make_room(queue, group->ino, group->n, group->size);

    if (rc != 0) {
        return op_queue_finish(group, rc);
    }
    for (size_t i = 0; i < group->n; i++) {
        group->ops[i]->group_size = i == 0 ? (uint32_t)group->n : 0;
        group->ops[i]->continues_group = i > 0;
        queue->ops[queue->n] = group->ops[i];
        queue->subjects[queue->n++] = queue->subject;
    }
    queue->ino = group->ino;
    queue->size += group->size;
    group->n = group->size = 0;
    return 0;
}

int op_queue_add(struct op_queue *queue, uint64_t ino, const Gabion__Op *op)
{
    size_t size = gabion__op__get_packed_size(op);
    uint8_t *bytes = malloc(size);
    int rc = bytes != nullptr ? make_room(queue, ino, 1, size) : -ENOMEM;

    if (rc == 0) {
        queue->ops[queue->n] =
            gabion__op__unpack(nullptr, gabion__op__pack(op, bytes), bytes);
        rc = queue->ops[queue->n] != nullptr ? 0 : -ENOMEM;
    }
    if (rc == 0) {
        queue->subjects[queue->n++] = queue->subject;
        queue->ino = ino;
        queue->size += size;
    }
    free(bytes);
    return rc;
}
