#include "common/object/small_read.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/object/stripe_read.h"
#include "common/sorted.h"

/* The transfer for one read. */
struct get {
    struct block_op op;
    struct small_read *read; /* borrowed */
    uint32_t skip;           /* of the read's bytes in the op's */
};

/* The gets of one small_read_all() for one node. */
struct lane {
    struct get *gets; /* borrowed: those that have not finished */
    size_t n_gets;
    struct block_op *more[BLOCK_MORE_MAX]; /* borrowed, of gets[0] */
    uint8_t *data; /* owned: the targets of the RPC in flight; or NULL */
    bool has_reply;
};

/* Describe the transfer, except for its target. Returns small_read_suits(). */
static bool plan(struct objio *objio,
                 const struct small_read *read,
                 struct get *ret_get)
{
    const struct object_info *object = read->object;
    uint32_t capacity = object->k * object_unit(object);
    uint32_t stripe = (uint32_t)(read->offset / capacity);
    uint32_t start = (uint32_t)(read->offset % capacity);
    uint32_t block_size = stripe_block_size(
        stripe_length(object->size, object->k, object_unit(object), stripe),
        object->k);
    struct block_range wanted = { start % block_size, (uint32_t)read->length };
    struct block_range range;

    if (object_is_compressed(object) ||
        read->length > block_size - wanted.start) {
        return false;
    }
    range = block_range_widen(wanted, block_size);
    *ret_get =
        (struct get){ .op = { .type = BLOCK_GET,
                              .key = { object->id, stripe, start / block_size },
                              .offset = range.start,
                              .length = range.length },
                      .skip = wanted.start - range.start };
    return range.length <= BLOCK_MORE_LENGTH_MAX &&
           objio_assign_node(objio, &ret_get->op);
}

bool small_read_suits(struct objio *objio, const struct small_read *read)
{
    struct get get;

    return plan(objio, read, &get);
}

/* Copy the bytes of a finished transfer. Returns false if it has failed. */
static bool deliver(struct objio *objio,
                    const struct get *get,
                    const struct small_read *read)
{
    if (get->op.rc != 0 || get->op.result_length != get->op.length) {
        return false;
    }
    memcpy(read->target, get->op.target + get->skip, read->length);
    OBJIO_COUNT(objio, blocks_got);
    return true;
}

bool small_read_merged(struct objio *objio,
                       const struct small_read *read,
                       int64_t deadline_ms)
{
    uint8_t data[BLOCK_MORE_LENGTH_MAX];
    struct get get;

    if (!plan(objio, read, &get)) {
        return false;
    }
    get.op.target = data;
    get.op.deadline_ms = deadline_ms;
    return get_merger_run(objio->merger, &get.op) == 0 &&
           deliver(objio, &get, read);
}

/* ------------------------------------------------------ many reads at once */

DEFINE_ORDER(by_node,
             struct get,
             get,
             get->op.node,
             &get->read->object->id,
             get->read->offset);

static void note_reply(struct block_op *op)
{
    ((struct lane *)op->context)->has_reply = true;
}

/* Send the lane's next RPC. Returns false if it has none. */
static bool send_next(struct objio *objio,
                      struct block_queue *queue,
                      struct lane *lane)
{
    size_t n = MIN(lane->n_gets, 1 + BLOCK_MORE_MAX);
    int64_t now_ms = clock_mono_ms();
    struct block_op *first;
    size_t size = 0;

    for (size_t i = 0; i < n; i++) {
        size += lane->gets[i].op.length;
    }
    lane->has_reply = false;
    lane->data = size > 0 ? malloc(size) : nullptr;
    if (lane->data == nullptr) {
        return false;
    }
    first = &lane->gets->op;
    first->target = lane->data;
    for (size_t i = 1; i < n; i++) {
        const struct block_op *previous = &lane->gets[i - 1].op;

        lane->gets[i].op.target = previous->target + previous->length;
        lane->more[i - 1] = &lane->gets[i].op;
    }
    first->more = lane->more;
    first->n_more = n - 1;
    first->deadline_ms = earlier(stripe_read_slow_ms(objio, size, now_ms),
                                 now_ms + objio->config.timeout_ms);
    first->done = note_reply;
    first->context = lane;
    objio->config.io->start(objio->config.io, queue, first);
    return true;
}

static void take_reply(struct objio *objio, struct lane *lane)
{
    const struct block_op *first = &lane->gets->op;
    size_t n = 1 + first->n_more;

    for (size_t i = 0; i < n; i++) {
        const struct get *get = &lane->gets[i];

        get->read->is_done = deliver(objio, get, get->read);
    }
    free(lane->data);
    lane->gets += n;
    lane->n_gets = objio_is_transient(first->rc) ? 0 : lane->n_gets - n;
}

/* `lanes` is zeroed, and has room for `n`. */
static void run_gets(struct objio *objio,
                     struct get *gets,
                     size_t n,
                     struct lane *lanes)
{
    struct block_io *io = objio->config.io;
    struct block_queue *queue = io->queue(io);
    size_t n_running = 0;
    size_t n_lanes = 0;

    SORT(gets, n, by_node);
    for (size_t i = 0; queue != nullptr && i < n; i++) {
        if (i == 0 || gets[i].op.node != gets[i - 1].op.node) {
            lanes[n_lanes++].gets = &gets[i];
        }
        lanes[n_lanes - 1].n_gets++;
    }
    for (size_t i = 0; i < n_lanes; i++) {
        n_running += send_next(objio, queue, &lanes[i]);
    }
    while (n_running > 0) {
        (void)io->wait(io, queue, INT64_MAX);
        for (size_t i = 0; i < n_lanes; i++) {
            if (lanes[i].has_reply) {
                take_reply(objio, &lanes[i]);
                n_running -= !send_next(objio, queue, &lanes[i]);
            }
        }
    }
}

static int decrypt(struct objio *objio, const struct small_read *read)
{
    const struct object_info *object = read->object;
    struct cipher_key key;
    int rc;

    if (object_id_key(&object->id) == 0 || object->as_stored) {
        return 0;
    }
    rc = key_ring_get(objio->config.keys, &object->id,
                      object_key_version(object), &key);
    if (rc == 0) {
        rc = cipher_apply(&key, read->offset, read->target, read->length,
                          read->target);
        cipher_key_wipe(&key);
    }
    return rc;
}

void small_read_all(struct objio *objio, struct small_read *reads, size_t n)
{
    struct lane *lanes = calloc(n, sizeof *lanes);
    struct get *gets = calloc(n, sizeof *gets);
    size_t n_gets = 0;
    int rc = 0;

    for (size_t i = 0; i < n; i++) {
        reads[i].is_done = false;
        if (lanes != nullptr && gets != nullptr &&
            plan(objio, &reads[i], &gets[n_gets])) {
            gets[n_gets++].read = &reads[i];
        }
    }
    run_gets(objio, gets, n_gets, lanes);
    /* Each attempt to get a missing key may take long, so only one may fail. */
    for (size_t i = 0; i < n; i++) {
        rc = rc == 0 && reads[i].is_done ? decrypt(objio, &reads[i]) : rc;
        reads[i].is_done = reads[i].is_done && rc == 0;
    }
    free(gets);
    free(lanes);
}
