#include "storaged/block/reclaim_queue.h"

void reclaim_queue_init(struct reclaim_queue *queue)
{
    TAILQ_INIT(&queue->to_unlink);
    TAILQ_INIT(&queue->to_compact);
}

static struct segment_queue *list_of(struct reclaim_queue *queue,
                                     enum reclaim_kind kind)
{
    return kind == RECLAIM_UNLINK ? &queue->to_unlink : &queue->to_compact;
}

void reclaim_queue_set(struct reclaim_queue *queue,
                       struct segment *segment,
                       enum reclaim_kind kind)
{
    struct segment_queue *from = list_of(queue, segment->reclaim);
    struct segment_queue *to = list_of(queue, kind);

    if (segment->reclaim == kind) {
        return;
    }
    if (segment->reclaim != RECLAIM_NONE) {
        TAILQ_REMOVE(from, segment, reclaim_link);
    }
    if (kind != RECLAIM_NONE) {
        TAILQ_INSERT_TAIL(to, segment, reclaim_link);
    }
    segment->reclaim = (uint8_t)kind;
}
