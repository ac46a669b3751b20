/* The states of a stream:
 *
 *   FREE -> WATCHED -> QUEUED <-> AHEAD
 *                        |
 *                        +-> ENDED
 *
 * A stream that is not QUEUED becomes FREE when it is idle, or when its entry
 * is needed.
 *
 * Allocating pages is most of the processor time of a cold read, so blocks are
 * read directly into buffers that the replies refer to. They go through the
 * page cache instead if they were recently read from a slow disk, and so may
 * be read again, or if no direct buffer is free. */
#include "storaged/block/service/read_ahead.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/sorted.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"
#include "storaged/block/block_get.h"
#include "storaged/block/block_span.h"
#include "storaged/block/block_state.h"
#include "storaged/block/direct_io.h"

constexpr unsigned STREAMS_MAX = 256;
constexpr int IDLE_MS = 5000;

/* Gets of up to this many bytes belong to no stream. */
constexpr unsigned SMALL_SIZE = 16u << 10;

/* Concurrent gets arrive up to this many stripes out of order. Once a stream is
 * read ahead, they may lead by LEAD_MAX more. */
constexpr unsigned DISORDER = 3;
constexpr unsigned LEAD_MAX = 8;

/* Read-ahead begins once the gets have advanced this often, or only once from
 * the start of the object. */
constexpr unsigned ADVANCES_MIN = 3;

/* It begins with the first get of an object if that has this length: a whole
 * block, but one that is not worth a seek. */
constexpr unsigned UNIT_SIZE = 256u << 10;

/* A program that reads only the head of a file gets this many stripes, and its
 * turn reads no more than HEAD_SIZE. That limit is lifted for STREAMING_MS
 * after any stream has advanced, since a new object probably continues its
 * file. */
constexpr unsigned HEAD_STRIPES = 2;
constexpr unsigned HEAD_SIZE = 1u << 20;
constexpr int STREAMING_MS = 1000;

/* A turn reads GROWTH times what the client has read, up to TURN_SIZE_MAX. It
 * ends after TURN_SIZE_MIN if a get of another stream has waited for WAIT_MS,
 * because that client would soon read more from other nodes instead. */
constexpr unsigned GROWTH = 32;
constexpr unsigned TURN_SIZE_MIN = 2u << 20;
constexpr unsigned TURN_SIZE_MAX = 8u << 20;
constexpr unsigned TURN_ROWS_MAX = 256;
constexpr int WAIT_MS = 1000;

/* Size of the table of recently read blocks. */
constexpr unsigned RECENT_SLOTS = 16384;

enum stream_state {
    STREAM_FREE,
    STREAM_WATCHED, /* nothing was read ahead yet */
    STREAM_QUEUED,  /* waits for a turn, or has it */
    STREAM_AHEAD,   /* waits until the gets reach `refill` */
    STREAM_ENDED    /* there is nothing more to read */
};

/* Blocks that were read ahead. */
struct held_span {
    struct block_span span;
    uint64_t unread_size;
    LIST_ENTRY(held_span) link;
};

struct waiter {
    struct ahead_get get;
    int64_t since_ms;
    struct block_piece piece; /* its `buf` is NULL until it is served */
    STAILQ_ENTRY(waiter) link;
};

STAILQ_HEAD(waiter_list, waiter);

struct stream {
    enum stream_state state;
    struct block_key key; /* of the get with the highest stripe */
    uint32_t next;        /* first stripe that no finished turn has covered */
    uint32_t refill;      /* a get from this stripe on queues the next turn */
    uint32_t length_max;  /* of its gets */
    uint64_t n_bytes;     /* of its gets */
    unsigned n_advances;
    bool is_from_start; /* it includes stripe 0 */
    bool has_missed;    /* see read_ahead_note_miss() */
    int64_t used_ms;
    LIST_HEAD(, held_span) spans; /* owned */
    struct waiter_list waiters;   /* owned; only while it is QUEUED */
    TAILQ_ENTRY(stream) link;     /* while it is QUEUED */
};

struct read_ahead {
    struct block_store *store; /* borrowed */
    read_ahead_cb *done;
    void *context; /* borrowed */
    struct worker worker;
    uint32_t recent[RECENT_SLOTS]; /* hashes of keys; used by the worker */
    pthread_mutex_t lock; /* guards what follows; not held during I/O */
    struct stream streams[STREAMS_MAX];
    TAILQ_HEAD(, stream) queue;
    int64_t streaming_until_ms; /* see HEAD_STRIPES */
};

/* The work of one turn. */
struct turn {
    struct stream *stream; /* borrowed */
    struct block_key key;  /* of the first block that is not in `rows` */
    uint64_t size;         /* to read */
    uint64_t length_max;   /* of a block that is worth reading */
    bool is_last;
    struct index_row rows[TURN_ROWS_MAX];
    size_t n_rows;
};

/* ---------------------------------------------------------------- streams */

static void free_span(struct held_span *held)
{
    buf_unref(held->span.buf);
    free(held);
}

static void reset_locked(struct stream *stream)
{
    struct held_span *held = LIST_FIRST(&stream->spans);

    assert(STAILQ_EMPTY(&stream->waiters));
    while (held != nullptr) {
        struct held_span *next = LIST_NEXT(held, link);

        free_span(held);
        held = next;
    }
    *stream = (struct stream){ .state = STREAM_FREE };
    STAILQ_INIT(&stream->waiters);
}

/* Return the row of a stripe that the stream holds, or NULL. */
static const struct index_row *find_held(const struct stream *stream,
                                         uint32_t stripe,
                                         struct held_span **ret_held)
{
    for (struct held_span *held = LIST_FIRST(&stream->spans); held != nullptr;
         held = LIST_NEXT(held, link)) {
        for (size_t i = 0; i < held->span.n_rows; i++) {
            if (held->span.rows[i].key.stripe == stripe) {
                *ret_held = held;
                return &held->span.rows[i];
            }
        }
    }
    return nullptr;
}

static bool serve_locked(struct read_ahead *ahead,
                         struct stream *stream,
                         const struct ahead_get *get,
                         struct block_piece *ret_piece)
{
    struct held_span *held;
    const struct index_row *row = find_held(stream, get->key.stripe, &held);

    if (row == nullptr || block_span_get(&held->span, row, get->offset,
                                         get->length, ret_piece) != 0) {
        return false;
    }
    block_get_count(ahead->store, ret_piece);
    held->unread_size -= MIN(held->unread_size, ret_piece->length);
    if (held->unread_size == 0) {
        LIST_REMOVE(held, link);
        free_span(held);
    }
    return true;
}

static bool is_stream_of(const struct stream *stream,
                         const struct block_key *key)
{
    return stream->state != STREAM_FREE && stream->key.index == key->index &&
           object_id_compare(&stream->key.object, &key->object) == 0;
}

static bool continues(const struct stream *stream, uint64_t stripe)
{
    uint64_t low = stream->key.stripe;
    uint64_t high = MAX(stream->key.stripe, stream->next);
    struct held_span *held;

    if (stream->state == STREAM_QUEUED) {
        low = MIN(low, stream->next);
    }
    if (stream->state != STREAM_WATCHED) {
        high += LEAD_MAX;
    }
    return (stripe + DISORDER >= low && stripe <= high + DISORDER) ||
           find_held(stream, (uint32_t)stripe, &held) != nullptr;
}

/* Return the stream that a get continues, or a new one; NULL if all are queued.
 * An object has one WATCHED stream, or random gets would soon continue some. */
static struct stream *find_stream_locked(struct read_ahead *ahead,
                                         const struct block_key *key)
{
    struct stream *watched = nullptr;
    struct stream *oldest = nullptr;

    for (size_t i = 0; i < STREAMS_MAX; i++) {
        struct stream *stream = &ahead->streams[i];

        if (is_stream_of(stream, key)) {
            if (stream->state == STREAM_WATCHED) {
                watched = stream;
            } else if (continues(stream, key->stripe)) {
                return stream;
            }
        }
        if (stream->state != STREAM_QUEUED &&
            (oldest == nullptr || stream->used_ms < oldest->used_ms)) {
            oldest = stream;
        }
    }
    if (watched != nullptr && continues(watched, key->stripe)) {
        return watched;
    }
    watched = watched != nullptr ? watched : oldest;
    if (watched != nullptr) {
        reset_locked(watched);
        watched->state = STREAM_WATCHED;
        watched->key = *key;
    }
    return watched;
}

static void enqueue_locked(struct read_ahead *ahead, struct stream *stream)
{
    assert(stream->state == STREAM_WATCHED || stream->state == STREAM_AHEAD);
    stream->state = STREAM_QUEUED;
    TAILQ_INSERT_TAIL(&ahead->queue, stream, link);
    worker_wake(&ahead->worker);
}

static void record_get_locked(struct read_ahead *ahead,
                              struct stream *stream,
                              const struct ahead_get *get)
{
    uint32_t stripe = get->key.stripe;
    bool advances = stripe > stream->key.stripe;

    stream->n_advances += advances;
    stream->is_from_start |= stripe == 0;
    stream->key.stripe = MAX(stream->key.stripe, stripe);
    stream->length_max = MAX(stream->length_max, get->length);
    stream->n_bytes += get->length;
    stream->used_ms = clock_mono_ms();
    if (stream->n_advances >= ADVANCES_MIN) {
        ahead->streaming_until_ms = stream->used_ms + STREAMING_MS;
    }
    if (stream->state == STREAM_WATCHED && advances && stream->has_missed &&
        (stream->n_advances >= ADVANCES_MIN ||
         (stream->is_from_start &&
          stream->n_bytes > (uint64_t)stripe * get->length))) {
        stream->next = stripe;
        enqueue_locked(ahead, stream);
    } else if (stream->state == STREAM_AHEAD && stripe >= stream->refill) {
        enqueue_locked(ahead, stream);
    }
}

/* Returns -EINPROGRESS if a turn will complete the get, or else -ENOENT. */
static int wait_locked(struct stream *stream, const struct ahead_get *get)
{
    struct waiter *waiter;

    if (stream->state != STREAM_QUEUED || get->key.stripe < stream->next) {
        return -ENOENT;
    }
    waiter = calloc(1, sizeof *waiter);
    if (waiter == nullptr) {
        return -ENOENT;
    }
    waiter->get = *get;
    waiter->since_ms = stream->used_ms;
    STAILQ_INSERT_TAIL(&stream->waiters, waiter, link);
    return -EINPROGRESS;
}

int read_ahead_get(struct read_ahead *ahead,
                   const struct ahead_get *get,
                   struct block_piece *ret_piece)
{
    struct stream *stream;

    if (get->length <= SMALL_SIZE) {
        return -ENOENT;
    }
    LOCK_GUARD(&ahead->lock);
    stream = find_stream_locked(ahead, &get->key);
    if (stream == nullptr) {
        return -ENOENT;
    }
    record_get_locked(ahead, stream, get);
    if (serve_locked(ahead, stream, get, ret_piece)) {
        return 0;
    }
    return wait_locked(stream, get);
}

static bool may_begin_object(const struct ahead_get *get)
{
    return get->length >= UNIT_SIZE && get->key.stripe <= DISORDER;
}

bool read_ahead_would_overtake(struct read_ahead *ahead,
                               const struct ahead_get *get)
{
    struct index_row row;

    return may_begin_object(get) &&
           row_cache_find(&ahead->store->rows, &get->key, &row) &&
           row.length <= RECORD_PAYLOAD_MAX &&
           !block_span_is_cached(ahead->store, &row);
}

bool read_ahead_note_miss(struct read_ahead *ahead, const struct ahead_get *get)
{
    if (get->length <= SMALL_SIZE) {
        return false;
    }
    worker_wake_in(&ahead->worker, IDLE_MS); /* to free the stream */
    LOCK_GUARD(&ahead->lock);
    for (size_t i = 0; i < STREAMS_MAX; i++) {
        struct stream *stream = &ahead->streams[i];

        if (stream->state != STREAM_WATCHED ||
            !is_stream_of(stream, &get->key)) {
            continue;
        }
        stream->has_missed = true;
        if (may_begin_object(get) &&
            (stream->used_ms < ahead->streaming_until_ms ||
             ((stream->is_from_start || get->key.stripe < HEAD_STRIPES) &&
              get->length == UNIT_SIZE))) {
            enqueue_locked(ahead, stream);
            return wait_locked(stream, get) == -EINPROGRESS;
        }
    }
    return false;
}

/* ------------------------------------------------------------------ turns */

/* Move the gets that can be served, or that no turn will serve, to `ready`. */
static void take_ready_locked(struct read_ahead *ahead,
                              struct stream *stream,
                              struct waiter_list *ready)
{
    struct waiter_list rest = STAILQ_HEAD_INITIALIZER(rest);
    struct waiter *waiter;

    while ((waiter = STAILQ_FIRST(&stream->waiters)) != nullptr) {
        bool is_ready =
            serve_locked(ahead, stream, &waiter->get, &waiter->piece) ||
            stream->state != STREAM_QUEUED ||
            waiter->get.key.stripe < stream->next;
        struct waiter_list *list = is_ready ? ready : &rest;

        STAILQ_REMOVE_HEAD(&stream->waiters, link);
        STAILQ_INSERT_TAIL(list, waiter, link);
    }
    STAILQ_CONCAT(&stream->waiters, &rest);
}

static void complete_all(struct read_ahead *ahead, struct waiter_list *list)
{
    struct waiter *waiter;

    while ((waiter = STAILQ_FIRST(list)) != nullptr) {
        STAILQ_REMOVE_HEAD(list, link);
        ahead->done(ahead->context, waiter->get.request,
                    waiter->piece.buf != nullptr ? &waiter->piece : nullptr);
        free(waiter);
    }
}

/* Choose the first queued stream for which a get waits, or else the first.
 * Returns false if none is queued. */
static bool begin_turn(struct read_ahead *ahead, struct turn *turn)
{
    struct stream *stream;

    LOCK_GUARD(&ahead->lock);
    stream = TAILQ_FIRST(&ahead->queue);
    while (stream != nullptr && STAILQ_EMPTY(&stream->waiters)) {
        stream = TAILQ_NEXT(stream, link);
    }
    stream = stream != nullptr ? stream : TAILQ_FIRST(&ahead->queue);
    if (stream == nullptr) {
        return false;
    }
    *turn = (struct turn){
        .stream = stream,
        .key = { stream->key.object, stream->next, stream->key.index },
        .size = MIN(GROWTH * stream->n_bytes, TURN_SIZE_MAX),
        .length_max = 2 * (uint64_t)stream->length_max,
    };
    if (stream->key.stripe < HEAD_STRIPES && stream->length_max <= UNIT_SIZE &&
        stream->used_ms >= ahead->streaming_until_ms) {
        turn->size = MIN(turn->size, HEAD_SIZE);
    }
    return true;
}

/* List the turn's blocks in the order in which they are stored. */
static void find_rows(struct read_ahead *ahead, struct turn *turn)
{
    uint64_t size = 0;

    while (size < turn->size && turn->n_rows < TURN_ROWS_MAX) {
        struct index_row *row = &turn->rows[turn->n_rows];

        if (block_get_find_row(ahead->store, &turn->key, row) != 0 ||
            row->length > MIN(turn->length_max, RECORD_PAYLOAD_MAX)) {
            turn->is_last = true;
            break;
        }
        size += row->length;
        turn->n_rows++;
        turn->key.stripe++;
    }
    SORT(turn->rows, turn->n_rows, index_row_by_place);
}

/* Record that a block is read. Returns whether it was read recently. */
static bool note_recent(struct read_ahead *ahead, const struct block_key *key)
{
    uint64_t hash = index_key_hash(key);
    uint32_t *slot = &ahead->recent[(hash >> 32) % RECENT_SLOTS];
    bool is_recent = *slot == (uint32_t)hash;

    *slot = (uint32_t)hash;
    return is_recent;
}

/* Read a span from row `*at` on, and advance `*at` past it.
 * Errors: those of block_span_read() */
static int read_span(struct read_ahead *ahead, struct turn *turn, size_t *at)
{
    struct waiter_list ready = STAILQ_HEAD_INITIALIZER(ready);
    const struct index_row *rows = &turn->rows[*at];
    struct held_span *held = calloc(1, sizeof *held);
    bool is_direct = !note_recent(ahead, &rows[0].key) ||
                     direct_io_suits_get(ahead->store, rows[0].length);
    int rc = held == nullptr
                 ? -ENOMEM
                 : block_span_read(ahead->store, rows, turn->n_rows - *at,
                                   is_direct, &held->span);

    if (rc != 0) {
        free(held);
        return rc;
    }
    *at += held->span.n_rows;
    for (size_t i = 0; i < held->span.n_rows; i++) {
        (void)note_recent(ahead, &rows[i].key);
        held->unread_size += rows[i].length;
    }
    if (!held->span.is_pooled) {
        free_span(held);
        return 0;
    }
    (void)pthread_mutex_lock(&ahead->lock);
    LIST_INSERT_HEAD(&turn->stream->spans, held, link);
    take_ready_locked(ahead, turn->stream, &ready);
    (void)pthread_mutex_unlock(&ahead->lock);
    complete_all(ahead, &ready);
    return 0;
}

/* End the turn before row `at` if another stream has waited too long, and the
 * rows before it are exactly the first stripes. */
static void shorten_turn(struct read_ahead *ahead, struct turn *turn, size_t at)
{
    uint32_t end = turn->key.stripe - (uint32_t)(turn->n_rows - at);
    int64_t limit_ms = clock_mono_ms() - WAIT_MS;
    uint64_t size = 0;

    for (size_t i = 0; i < at; i++) {
        if (turn->rows[i].key.stripe >= end) {
            return;
        }
        size += turn->rows[i].length;
    }
    if (size < TURN_SIZE_MIN || at == turn->n_rows) {
        return;
    }
    LOCK_GUARD(&ahead->lock);
    for (const struct stream *stream = TAILQ_FIRST(&ahead->queue);
         stream != nullptr; stream = TAILQ_NEXT(stream, link)) {
        const struct waiter *waiter = STAILQ_FIRST(&stream->waiters);

        if (stream != turn->stream && waiter != nullptr &&
            waiter->since_ms <= limit_ms) {
            turn->n_rows = at;
            turn->key.stripe = end;
            turn->is_last = false;
            return;
        }
    }
}

static void end_turn(struct read_ahead *ahead, const struct turn *turn)
{
    struct waiter_list ready = STAILQ_HEAD_INITIALIZER(ready);
    struct stream *stream = turn->stream;

    (void)pthread_mutex_lock(&ahead->lock);
    assert(stream->state == STREAM_QUEUED);
    TAILQ_REMOVE(&ahead->queue, stream, link);
    stream->state = turn->is_last ? STREAM_ENDED : STREAM_AHEAD;
    stream->refill =
        MAX(stream->next + (uint32_t)turn->n_rows / 4, HEAD_STRIPES);
    stream->next = turn->key.stripe;
    stream->used_ms = clock_mono_ms();
    if (!turn->is_last && stream->key.stripe >= stream->refill) {
        enqueue_locked(ahead, stream);
    }
    take_ready_locked(ahead, stream, &ready);
    (void)pthread_mutex_unlock(&ahead->lock);
    complete_all(ahead, &ready);
}

/* Returns whether any streams remain. */
static bool free_idle(struct read_ahead *ahead)
{
    int64_t now_ms = clock_mono_ms();
    bool has_streams = false;

    LOCK_GUARD(&ahead->lock);
    for (size_t i = 0; i < STREAMS_MAX; i++) {
        struct stream *stream = &ahead->streams[i];

        if (stream->state != STREAM_FREE && stream->state != STREAM_QUEUED &&
            now_ms - stream->used_ms >= IDLE_MS) {
            reset_locked(stream);
        }
        has_streams |= stream->state != STREAM_FREE;
    }
    return has_streams;
}

/* worker_step */
static int64_t step(void *context)
{
    struct read_ahead *ahead = context;
    bool has_streams = free_idle(ahead);
    struct turn turn;

    if (!begin_turn(ahead, &turn)) {
        return has_streams ? IDLE_MS / 4 : WORKER_NO_TIMER;
    }
    find_rows(ahead, &turn);
    for (size_t at = 0; at < turn.n_rows;) {
        if (block_span_is_cached(ahead->store, &turn.rows[at])) {
            at++;
        } else if (read_span(ahead, &turn, &at) != 0) {
            turn.is_last = true;
            break;
        }
        shorten_turn(ahead, &turn, at);
    }
    end_turn(ahead, &turn);
    return 0;
}

int read_ahead_new(struct block_store *store,
                   read_ahead_cb *done,
                   void *context,
                   struct read_ahead **ret_ahead)
{
    struct read_ahead *ahead = calloc(1, sizeof *ahead);
    int rc;

    if (ahead == nullptr) {
        return -ENOMEM;
    }
    ahead->store = store;
    ahead->done = done;
    ahead->context = context;
    TAILQ_INIT(&ahead->queue);
    (void)pthread_mutex_init(&ahead->lock, nullptr);
    rc = worker_start_shared(&ahead->worker, "block-ahead", step, ahead, 0);
    if (rc != 0) {
        read_ahead_free(ahead);
        return rc;
    }
    *ret_ahead = ahead;
    return 0;
}

void read_ahead_free(struct read_ahead *ahead)
{
    if (ahead == nullptr) {
        return;
    }
    worker_stop(&ahead->worker);
    for (size_t i = 0; i < STREAMS_MAX; i++) {
        complete_all(ahead, &ahead->streams[i].waiters);
        reset_locked(&ahead->streams[i]);
    }
    (void)pthread_mutex_destroy(&ahead->lock);
    free(ahead);
}
